//! Forms, queries and conditional headers, through the real routes of the client listener.
//!
//! The input is `METHOD TARGET`, one header and a body, on three lines. A rejected request
//! writes nothing, and an accepted form stores what an independent decoder finds in it.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use actix_web::http::header::{ContentType, TryIntoHeaderPair};
use actix_web::http::{Method, Uri};
use actix_web::test::{TestRequest, call_service, init_service};
use actix_web::{App, web};
use futures::FutureExt;
use futures::future::ready;
use gryadka::http::{CLIENT_ROUTES, ClientState, Configurations, Metrics, Protocol, add_routes};
use kv::{Key, KeyResponse, Record, Submission, apply_once};
use service::limits::admission::Admitter;

use super::{Target, plain_proposers};

const SEEDS: [&str; 7] = [
    "PUT /v2/keys/a/b?prevExist=true\nidempotency-key:c:1\nvalue=a+b%21%ff%0D%0A&ttl=",
    "PUT /v2/keys/%C3%A9/../k?prevIndex=1&value=q\nif-match:*\nprevValue=old&refresh=false",
    "DELETE /v2/keys/k?prevValue=old&dir=false&noValueOnSuccess=1\nif-match:\"1\"\n",
    "GET /v2/keys/?recursive=true&sorted=t&quorum=1&hidden=0&limit=5\naccept:*/*\n",
    "GET /v2/keys/k?wait=false&waitIndex=1&stream=false&consistency=stale\naccept:*/*\n",
    "PUT /k?prevValue=old&prevIndex=1\nif-match:\"1\"\nraw",
    "POST /change\naccept:*/*\n{\"name\":\"write\",\"key\":\"k\",\"params\":{\"ver\":0,\"val\":[1]}}",
];

pub fn target() -> Target {
    let (system, store) = (actix::System::new(), Store::default());
    let app = system.block_on(async {
        let app = App::new().app_data(web::Data::new(state(store.clone())));
        init_service(app.configure(|config| add_routes(CLIENT_ROUTES, config))).await
    });
    let run = move |input: &[u8]| {
        let Some((request, uri, body)) = parse(input) else { return false };
        let status = system.block_on(call_service(&app, request.to_request())).status();
        let written = store.written.lock().unwrap().take();
        assert_ne!(status, 500);
        assert!(status.is_success() || written.is_none(), "{status}, but it wrote {written:?}");
        if let Some(value) = written.and_then(|record| record.value)
            && uri.path().starts_with("/v2/keys/")
        {
            let query = uri.query().unwrap_or_default().as_bytes();
            let mut pairs = form_urlencoded::parse(body).chain(form_urlencoded::parse(query));
            let (_, expected) = pairs.find(|(name, _)| name == "value").unwrap_or_default();
            assert_eq!(String::from_utf8_lossy(&value), expected);
        }
        status.is_success()
    };
    Target { seeds: SEEDS.map(Vec::from).into(), run: Box::new(run) }
}

fn parse(input: &[u8]) -> Option<(TestRequest, Uri, &[u8])> {
    let mut lines = input.splitn(3, |byte| *byte == b'\n');
    let (method, target) = str::from_utf8(lines.next()?).ok()?.split_once(' ')?;
    let header = str::from_utf8(lines.next()?).ok()?.split_once(':')?.try_into_pair().ok()?;
    let (uri, body) = (target.parse().ok()?, lines.next()?);
    let request = TestRequest::with_uri(target)
        .method(method.parse::<Method>().ok()?)
        .insert_header(ContentType::form_url_encoded())
        .insert_header(header);
    Some((request.set_payload(body.to_vec()), uri, body))
}

fn state(store: Store) -> ClientState {
    let run = move |key, submission, _| ready(Ok(store.apply(&key, &submission))).boxed_local();
    ClientState {
        service: plain_proposers::service(Admitter::new(Default::default()), run),
        node: "p1".into(),
        cluster: "demo".into(),
        cluster_id: Default::default(),
        nodes: tokio::sync::watch::channel(Default::default()).1,
        configuration: Configurations::Fixed(Default::default()),
        protocol: Protocol::Raft,
        v2_reads: Default::default(),
        chaos: Default::default(),
        chaos_nodes: Vec::new(),
        disk: None,
        metrics: Metrics::new(None, Duration::MAX),
    }
}

/// Applies every command to the same record, so that an input always behaves the same.
#[derive(Clone, Default)]
struct Store {
    written: Arc<Mutex<Option<Record>>>,
}

impl Store {
    fn apply(&self, key: &Key, submission: &Submission) -> KeyResponse {
        let value = (!key.is_reserved()).then(|| "old".into());
        let record = Record { value, created_index: 1, modified_index: 1 };
        let outcome = apply_once(&record, &mut Default::default(), submission, 2).outcome;
        if outcome.after != record {
            *self.written.lock().unwrap() = Some(outcome.after.clone());
        }
        KeyResponse { outcome, index: 2, position: None }
    }
}
