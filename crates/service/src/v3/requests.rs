//! One method of `V3` per etcd request. A `_reserved` variant also returns the memory reservation
//! of its response, which the caller holds until the response is sent.

use std::time::Duration;

use etcd_proto::{
    Code, CompactionRequest, CompactionResponse, DeleteRangeRequest, DeleteRangeResponse, Error,
    HashKvResponse, LeaseGrantRequest, LeaseGrantResponse, LeaseRevokeRequest, LeaseRevokeResponse,
    PutRequest, PutResponse, RangeRequest, RangeResponse, ResponseHeader, TxnRequest, TxnResponse,
};
use mvcc::{Command, Output, Reader};
use tokio::time::{sleep, timeout};

use super::metrics::COUNTERS;
use super::{V3, v3_error};
use crate::memory::Reserved;

/// How long a physical compaction waits for its versions to be removed, and how often it polls.
const RECLAIM_TIMEOUT: Duration = Duration::from_secs(600);
const RECLAIM_POLL: Duration = Duration::from_millis(10);

impl V3 {
    /// Runs etcd's Range request, which reads one key or a range of keys.
    pub async fn range(&self, range: RangeRequest) -> Result<RangeResponse, Error> {
        Ok(self.range_reserved(range).await?.value)
    }

    /// Runs a transaction. One that cannot write does not enter the Raft log.
    pub async fn txn(&self, txn: TxnRequest) -> Result<TxnResponse, Error> {
        Ok(self.txn_reserved(txn).await?.value)
    }

    pub async fn range_reserved(
        &self,
        range: RangeRequest,
    ) -> Result<Reserved<RangeResponse>, Error> {
        mvcc::check_range(&range)?;
        let permit = self.prepare_read_at(range.serializable, range.revision).await?;
        COUNTERS.ranges.inc();
        let read = move |v3: &V3, reader: &Reader| {
            v3.rights(reader.auth())?.check_read(&range.key, &range.range_end)?;
            reader.range(&range)
        };
        let mut read = self.read(permit, &self.context().memory().read_responses, read).await?;
        read.value.header = self.complete(read.value.header);
        Ok(read)
    }

    pub async fn put_reserved(&self, put: PutRequest) -> Result<Reserved<PutResponse>, Error> {
        if !put.prev_kv {
            let revision = self.execute(Command::Put(put)).await?.revision;
            let value = PutResponse { header: Some(self.header(revision)), prev_kv: None };
            let memory = self.context().memory().write_responses.nothing();
            return Ok(Reserved { value, memory });
        }
        self.check_renders(put.prev_kv)?;
        let mut response = self.write(put, Command::Put, Reader::put_response).await?;
        response.value.header = self.complete(response.value.header);
        Ok(response)
    }

    pub async fn delete_range_reserved(
        &self,
        delete: DeleteRangeRequest,
    ) -> Result<Reserved<DeleteRangeResponse>, Error> {
        self.check_renders(delete.prev_kv)?;
        let mut response =
            self.write(delete, Command::DeleteRange, Reader::delete_response).await?;
        response.value.header = self.complete(response.value.header);
        Ok(response)
    }

    pub async fn txn_reserved(&self, txn: TxnRequest) -> Result<Reserved<TxnResponse>, Error> {
        let mut response = if mvcc::is_read_only(&txn) {
            self.request_limits().check_txn(&txn)?;
            let revision = mvcc::highest_revision(&txn);
            let permit = self.prepare_read_at(mvcc::is_serializable(&txn), revision).await?;
            COUNTERS.ranges.inc();
            let read = move |v3: &V3, reader: &Reader| {
                v3.rights(reader.auth())?.check_txn(&txn, &mut Vec::new())?;
                reader.txn(&txn)
            };
            self.read(permit, &self.context().memory().read_responses, read).await?
        } else {
            self.write(txn, Command::Txn, Reader::txn_response).await?
        };
        response.value.header = self.complete(response.value.header);
        Ok(response)
    }

    /// Discards the history before a revision.
    pub async fn compact(&self, request: CompactionRequest) -> Result<CompactionResponse, Error> {
        let revision = self.execute(Command::Compact(request.revision)).await?.revision;
        if request.physical {
            self.reclaimed(request.revision).await?;
        }
        Ok(CompactionResponse { header: Some(self.header(revision)) })
    }

    /// Waits until this replica has removed the history before a compacted revision.
    pub async fn reclaimed(&self, revision: i64) -> Result<(), Error> {
        let reclaimed = async {
            while self.status().reclaimed < revision {
                sleep(RECLAIM_POLL).await;
            }
        };
        timeout(RECLAIM_TIMEOUT, reclaimed).await.map_err(|_| Error::Timeout)
    }

    /// Creates a lease, with a random ID unless the request has one.
    pub async fn lease_grant(&self, grant: LeaseGrantRequest) -> Result<LeaseGrantResponse, Error> {
        let draw = || (i64::from_le_bytes(self.context().random()) & i64::MAX).max(1);
        let id = if grant.id == 0 { draw() } else { grant.id };
        let output = self.execute(Command::Grant(LeaseGrantRequest { id, ..grant })).await?;
        let header = Some(self.header(output.revision));
        Ok(LeaseGrantResponse { header, id, ttl: output.ttl, error: String::new() })
    }

    /// Ends a lease and deletes its keys.
    pub async fn lease_revoke(
        &self,
        revoke: LeaseRevokeRequest,
    ) -> Result<LeaseRevokeResponse, Error> {
        let revision = self.execute(Command::Revoke(revoke.id)).await?.revision;
        Ok(LeaseRevokeResponse { header: Some(self.header(revision)) })
    }

    /// Hashes this replica's history up to a revision; 0 means its current one.
    pub async fn hash_kv(&self, revision: i64) -> Result<HashKvResponse, Error> {
        // A serializable read (`true`), because the hash describes this replica's own data.
        let _admitted = self.prepare_read(true).await?;
        let turn = self.member.admitter.admit_large_read().await.map_err(v3_error)?;
        let order = raft::feature_levels::hash_order(self.replica().state().feature_level());
        let response = self.read_blocking(turn, move |it| it.hash_kv(revision, order)).await?;
        Ok(HashKvResponse { header: self.complete(response.header), ..response })
    }

    /// Fails if the response needs previous values (`has_values`) and this member is *left behind*:
    /// it forwards writes but cannot store entries, so it could not read those values.
    fn check_renders(&self, has_values: bool) -> Result<(), Error> {
        let lacks_values = has_values && self.replica().is_left_behind();
        if lacks_values { Err(super::try_another_member()) } else { Ok(()) }
    }

    /// Runs a request as a command, then renders its response from this replica's history.
    async fn write<Request: Clone + Send + Sync + 'static, Response: Send + 'static>(
        &self,
        request: Request,
        command: fn(Request) -> Command,
        render: fn(&Reader, &Request, &Output) -> Result<Response, Error>,
    ) -> Result<Reserved<Response>, Error> {
        let proposal = self.prepare(&command(request.clone()))?;
        let in_flight = self.await_admission(&proposal).await?;
        // Keep compaction from freeing the history that the response is rendered from.
        let _history = self.replica().state().pin_v3();
        let (output, permit) = self.propose_admitted(proposal, in_flight).await?;
        let revision = output.revision;
        let render = move |_: &V3, reader: &Reader| render(reader, &request, &output);
        let response = self.read(permit, &self.context().memory().write_responses, render).await;
        // The write was applied, so replace the error, which clients would take for a failed write.
        response.map_err(|error| {
            let message =
                format!("applied at revision {revision}, but the response is unavailable: {error}");
            Error::new(Code::Unknown, message)
        })
    }

    /// Fills in the cluster ID, member ID and Raft term of a header that has only a revision.
    fn complete(&self, header: Option<ResponseHeader>) -> Option<ResponseHeader> {
        header.map(|header| self.header(header.revision))
    }
}
