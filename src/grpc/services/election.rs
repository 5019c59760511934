//! The Election service. As in etcd, errors have the code `Unknown`, and their texts are etcd's.
//!
//! An election is a lock whose holder publishes a value. Each candidate puts the key `NAME/LEASE`,
//! and the oldest key leads. `queue::first` is the range request for that key, and
//! `queue::if_created_at` guards a write against the key having been deleted meanwhile.

use bytes::Bytes;
use etcd_proto::event::EventType;
use etcd_proto::request_op::Request;
use etcd_proto::watch_request::RequestUnion;
use etcd_proto::{
    CampaignRequest, CampaignResponse, Code, Error, Event, KeyValue, LeaderKey, LeaderRequest,
    LeaderResponse, ProclaimRequest, ProclaimResponse, PutRequest, RangeRequest, ResignRequest,
    ResignResponse, WatchCreateRequest,
};
use futures::StreamExt;
use futures::stream::try_unfold;
use service::v3::WatchStream;
use service::v3::locks::queue;

use super::{kv, lock};
use crate::grpc::call::{Call, Messages};
use crate::grpc::error::Result;

pub async fn campaign(call: Call, request: CampaignRequest) -> Result<CampaignResponse> {
    let CampaignRequest { name, lease, value } = request;
    let (entry, header) = lock::acquire(call, &name, lease, value).await?;
    let leader = LeaderKey { name, key: entry.key, rev: entry.create_revision, lease: entry.lease };
    Ok(CampaignResponse { header: Some(header), leader: Some(leader) })
}

pub async fn proclaim(call: Call, request: ProclaimRequest) -> Result<ProclaimResponse> {
    let (LeaderKey { key, rev, .. }, value) = (required(request.leader)?, request.value);
    let put = PutRequest { key: key.clone(), value, ignore_lease: true, ..PutRequest::default() };
    let response = kv::txn(call, queue::if_created_at(key, rev, Request::RequestPut(put))).await?;
    match response.succeeded {
        true => Ok(ProclaimResponse { header: response.header }),
        false => Err(Error::new(Code::Unknown, "election: not leader")),
    }
}

pub async fn resign(call: Call, request: ResignRequest) -> Result<ResignResponse> {
    let LeaderKey { key, rev, .. } = required(request.leader)?;
    let resign = queue::if_created_at(key.clone(), rev, queue::delete(key));
    Ok(ResignResponse { header: kv::txn(call, resign).await?.header })
}

fn required(leader: Option<LeaderKey>) -> Result<LeaderKey> {
    leader.ok_or_else(|| Error::new(Code::Unknown, r#""leader" field must be provided"#))
}

pub async fn leader(call: Call, request: LeaderRequest) -> Result<LeaderResponse> {
    let mut first = kv::range(call, queue::first(&request.name)).await?;
    let kv = first.kvs.pop().ok_or_else(|| Error::new(Code::Unknown, "election: no leader"))?;
    Ok(LeaderResponse { header: first.header, kv: Some(kv) })
}

pub async fn observe(call: Call, request: LeaderRequest) -> Result<Messages<LeaderResponse>> {
    let observer = Observer::start(call, request.name).await?;
    let next = async |mut observer: Observer| Ok(Some((observer.next().await?, observer)));
    Ok(try_unfold(observer, next).boxed_local())
}

/// Follows the values that an election's leader publishes, and starts over when its key is deleted.
struct Observer {
    call: Call,
    name: Bytes,
    stream: WatchStream,
    events: std::vec::IntoIter<Event>,
    leader: Option<KeyValue>,
    /// The revision to report `leader` with. `None` once it has been reported.
    unreported: Option<i64>,
}

impl Observer {
    async fn start(call: Call, name: Bytes) -> Result<Self> {
        let mut first = kv::range(call.clone(), queue::first(&name)).await?;
        let (leader, revision) = (first.kvs.pop(), first.header.unwrap_or_default().revision);
        let (RangeRequest { key, range_end, .. }, start_revision) =
            (queue::first(&name), revision + 1);
        let create = WatchCreateRequest { key, range_end, start_revision, ..Default::default() };
        let (stream, events) = (call.v3().open_watch(), Vec::new().into_iter());
        stream.request(RequestUnion::CreateRequest(create)).await?;
        Ok(Observer { call, name, stream, events, leader, unreported: Some(revision) })
    }

    async fn next(&mut self) -> Result<LeaderResponse> {
        loop {
            if let (Some(revision), Some(leader)) = (self.unreported.take(), &self.leader) {
                let RangeRequest { key, range_end, .. } = queue::first(&self.name);
                self.call.v3().check_read(&key, &range_end)?;
                let header = Some(self.call.v3().header(revision));
                return Ok(LeaderResponse { header, kv: Some(leader.clone()) });
            }
            match self.next_proclamation().await? {
                Some(kv) => (self.unreported, self.leader) = (Some(kv.mod_revision), Some(kv)),
                None => *self = Observer::start(self.call.clone(), self.name.clone()).await?,
            }
        }
    }

    /// Waits for the leader's next value. `None` if its key was deleted or the events compacted.
    async fn next_proclamation(&mut self) -> Result<Option<KeyValue>> {
        loop {
            for event in self.events.by_ref() {
                let (kind, kv) = (event.r#type(), event.kv.unwrap_or_default());
                if self.leader.as_ref().is_none_or(|leader| leader.key == kv.key) {
                    return Ok((kind == EventType::Put).then_some(kv));
                }
            }
            let Some(events) = queue::next_events(&mut self.stream).await? else { return Ok(None) };
            self.events = events.into_iter();
        }
    }
}
