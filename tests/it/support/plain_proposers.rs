//! Proposers without actors, for the tests and simulators that supply each command's response.

use std::sync::Arc;

use caspaxos::Leases;
use futures::FutureExt;
use futures::future::{LocalBoxFuture, ready};
use identity::{FeatureLevel, RestoreMark};
use kv::v2::{Error, Event, Indexed, Listing, Node, Page, PageRequest, Watch, Write};
use kv::{Consistency, Key, KeyListing, KeyResponse, RequestError, Scope, Submission};
use service::limits::admission::{Admission, Admitter};
use service::redis::registers::{Operation, Proposers};
use service::v2::keyspace::{Keyspace, Reply, TtlCounts};
use service::v2::subscription::Sink;
use service::{Backend, Service};

type Response<T> = LocalBoxFuture<'static, Result<T, RequestError>>;

/// The service of a CASPaxos cluster at feature level 1, whose listings are empty.
pub fn service(
    admitter: Arc<Admitter>,
    run: impl Fn(Key, Submission, Admission) -> Response<KeyResponse> + Send + Sync + 'static,
) -> Service {
    Service::new(Backend::Caspaxos(Arc::new(Plain(Box::new(run)))), admitter)
}

type Run = dyn Fn(Key, Submission, Admission) -> Response<KeyResponse> + Send + Sync;
struct Plain(Box<Run>);

impl Proposers for Plain {
    fn level_and_mark(&self) -> (FeatureLevel, RestoreMark) {
        Default::default()
    }

    fn unix_ms(&self) -> Option<i64> {
        None
    }

    fn index_floor(&self) -> u64 {
        0
    }

    fn catch_up(&self) -> Response<()> {
        ready(Ok(())).boxed_local()
    }

    fn run(
        &self,
        key: Key,
        operation: Operation,
        admission: Admission,
    ) -> Response<(KeyResponse, Leases)> {
        let Operation::Plain(submission) = operation else { needs_a_higher_level() };
        let response = self.0(key, submission, admission);
        response.map(|response| Ok((response?, Leases::default()))).boxed_local()
    }
}

impl Keyspace for Plain {
    fn is_enabled(&self) -> bool {
        false
    }

    fn restore_mark(&self) -> RestoreMark {
        RestoreMark::default()
    }

    fn ttl_counts(&self) -> TtlCounts {
        TtlCounts::default()
    }

    fn list_records(
        &self,
        _: String,
        _: Scope,
        _: Consistency,
        _: Admission,
    ) -> Response<KeyListing> {
        ready(Ok(KeyListing { records: Vec::new(), index: 1, position: None })).boxed_local()
    }

    fn page(&self, _: PageRequest, _: Consistency, _: Admission) -> Reply<'_, Page> {
        ready(Ok(Indexed::new(Page::default(), 1, None))).boxed_local()
    }

    fn write(&self, _: Write, _: Admission) -> Reply<'_, Event> {
        needs_a_higher_level()
    }

    fn load(&self, _: RestoreMark, _: Vec<Write>, _: Admission) -> Reply<'_, Vec<Option<Error>>> {
        needs_a_higher_level()
    }

    fn import(&self, _: RestoreMark, _: mvcc::Proposal, _: Admission) -> Reply<'_, u64> {
        needs_a_higher_level()
    }

    fn get(&self, _: Key, _: Consistency, _: Admission) -> Reply<'_, Option<Node>> {
        needs_a_higher_level()
    }

    fn list(&self, _: String, _: bool, _: Consistency, _: Admission) -> Reply<'_, Listing> {
        needs_a_higher_level()
    }

    fn watch(&self, _: Watch, _: Sink) -> Reply<'_, ()> {
        needs_a_higher_level()
    }
}

fn needs_a_higher_level() -> ! {
    panic!("the service let a request pass that needs a higher feature level")
}
