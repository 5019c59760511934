//! A listing of many pages takes its time; one whose acceptor is silent ends.

use std::assert_matches;
use std::time::{Duration, Instant};

use acceptor_store::{AcceptorStore, StoreError};
use actix::Arbiter;
use caspaxos::{AcceptorId, Call, Configuration, Epoch, MemoryAcceptor, Reply, Request, Settings};
use gryadka::actors::{Acceptor, LinkTo, Proposer, ProposerView};
use gryadka::operations::{AcceptorAdmin, ProposerKeyspace};
use kv::{Command, Consistency, Key, RequestError};
use net::chaos::Chaos;
use peer::{AcceptorDestination, AcceptorRoute};
use service::limits::admission::Admitter;
use service::{Backend, Service};

/// A store that takes its time for each page.
struct SlowStore {
    store: MemoryAcceptor,
    per_page: Duration,
}

impl AcceptorStore for SlowStore {
    fn serve(&mut self, calls: &[Call]) -> Result<Vec<Reply>, StoreError> {
        if calls.iter().any(|call| matches!(call.request, Request::List(_))) {
            std::thread::sleep(self.per_page);
        }
        AcceptorStore::serve(&mut self.store, calls)
    }
}

/// A proposer with one acceptor, of that store.
fn service(per_page: Duration) -> Service {
    let id = AcceptorId::from("a1");
    let store = SlowStore { store: MemoryAcceptor::default(), per_page };
    let (acceptor, _) = Acceptor::start_over(&id, Box::new(store), Default::default()).unwrap();
    let link_to: LinkTo = Box::new(move |id, _, proposer| {
        let destination = AcceptorDestination {
            context: Default::default(),
            acceptor: id.clone(),
            route: AcceptorRoute::Local(acceptor.clone().recipient()),
            reply_to: proposer.recipient(),
        };
        destination.link(Chaos::default())
    });
    let configuration = Configuration::uniform(Epoch(1), &[id], 1, 1);
    let view = ProposerView::new(None, configuration, Default::default());
    let (arbiter, id) = (Arbiter::current(), "p1".parse().unwrap());
    let proposer = Proposer::start_on(
        Default::default(),
        &arbiter,
        id,
        view.clone(),
        None,
        link_to,
        Settings::default(),
    );
    let admitter = Admitter::new(Default::default());
    let admin = AcceptorAdmin::new(id, vec![proposer], view, admitter.clone(), [].into());
    Service::new(
        Backend::Caspaxos(std::sync::Arc::new(ProposerKeyspace::start(admin, None))),
        admitter,
    )
}

async fn list(service: &Service) -> Result<usize, RequestError> {
    service.list("d/".into(), Consistency::Linearizable, |listed| listed.records.len()).await
}

#[actix::test]
async fn a_listing_goes_on_as_long_as_pages_come() {
    let service = service(Duration::from_millis(600));
    for i in 0..6 {
        let key = Key::try_from(format!("d/{i}").as_str()).unwrap();
        let value = vec![b'v'; 64 << 10].into();
        service.submit(key, Command::Set(value)).await.unwrap();
    }
    let started = Instant::now();
    assert_eq!(list(&service).await, Ok(6));
    assert!(started.elapsed() > Service::REQUEST_TIMEOUT, "{:?}", started.elapsed());
}

#[actix::test]
async fn a_listing_whose_acceptor_is_silent_ends() {
    let service = service(Duration::from_secs(6));
    // Were it waited for, the page would come.
    assert_matches!(list(&service).await, Err(RequestError::Failed(_)));
}
