//! What the HTTP APIs make of the responses of a protocol that answers from a script.

use std::time::Duration;

use actix_web::body::MessageBody;
use actix_web::dev::ServiceResponse;
use actix_web::http::Method;
use actix_web::web::{Bytes, Data};
use actix_web::{App, test};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use gryadka::http::{self, ClientState, Configurations, Protocol};
use identity::{ClusterId, OwnCluster};
use kv::{Command, Consistency, Key, KeyResponse, LogPosition, Record, RequestError, Submission};
use net::chaos::Chaos;
use serde_json::{Value, json};
use service::Service;
use service::limits::admission::{Admission, Admitter};

use crate::support::plain_proposers;

/// The key `absent` is absent, and every other one is present. A command on `waits` never ends.
async fn run(
    key: Key,
    submission: Submission,
    _admission: Admission,
) -> Result<KeyResponse, RequestError> {
    let before = match key.as_str() {
        "waits" => std::future::pending().await,
        "absent" => Record::default(),
        _ => Record { value: Some("agreed".into()), created_index: 11, modified_index: 12 },
    };
    let outcome = kv::apply(&before, &submission.command, 21);
    Ok(KeyResponse { outcome, index: 20, position: Some(LogPosition { index: 40, term: 7 }) })
}

struct Node {
    state: ClientState,
}

impl Node {
    fn new(protocol: Protocol) -> Node {
        let run = |key, submission, admission| run(key, submission, admission).boxed_local();
        let state = ClientState {
            cluster_id: OwnCluster::new(ClusterId::new(7)),
            service: plain_proposers::service(Admitter::new(Default::default()), run),
            node: "n1".into(),
            cluster: "test".into(),
            nodes: gryadka::operations::NodeList::fixed(Default::default()),
            configuration: Configurations::Fixed(json!({})),
            protocol,
            v2_reads: Consistency::Linearizable,
            chaos: Chaos::default(),
            chaos_nodes: Vec::new(),
            disk: None,
            metrics: gryadka::http::Metrics::new(None, Duration::from_secs(1)),
        };
        Node { state }
    }

    async fn ask(&self, method: Method, uri: &str, body: impl Into<Bytes>) -> Seen {
        self.ask_routes(http::CLIENT_ROUTES, method, uri, body.into()).await
    }

    async fn get(&self, uri: &str) -> Seen {
        self.ask(Method::GET, uri, "").await
    }

    async fn admin(&self, uri: &str) -> Seen {
        self.ask_routes(http::ADMIN_ROUTES, Method::GET, uri, Bytes::new()).await
    }

    async fn ask_routes(
        &self,
        routes: &[http::Route],
        method: Method,
        uri: &str,
        body: Bytes,
    ) -> Seen {
        let app = App::new().app_data(Data::new(self.state.clone()));
        let app = app.configure(|config| http::add_routes(routes, config));
        let app = test::init_service(app).await;
        let request = test::TestRequest::with_uri(uri).method(method).set_payload(body);
        Seen::of(test::call_service(&app, request.to_request()).await).await
    }
}

/// What a client sees.
#[derive(Debug)]
struct Seen {
    status: u16,
    headers: Vec<(String, String)>,
    body: Bytes,
}

impl Seen {
    async fn of(response: ServiceResponse<impl MessageBody>) -> Seen {
        let headers = response.headers().iter();
        let headers =
            headers.map(|(name, value)| (name.to_string(), value.to_str().unwrap().into()));
        let (status, headers) = (response.status().as_u16(), headers.collect());
        Seen { status, headers, body: test::read_body(response).await }
    }

    fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_else(|_| panic!("not JSON: {self:?}"))
    }

    fn header(&self, name: &str) -> Option<&str> {
        let found = self.headers.iter().find(|(given, _)| given.eq_ignore_ascii_case(name));
        found.map(|(_, value)| value.as_str())
    }

    /// X-Etcd-Index, X-Raft-Index, X-Raft-Term.
    fn indices(&self) -> [Option<&str>; 3] {
        ["X-Etcd-Index", "X-Raft-Index", "X-Raft-Term"].map(|name| self.header(name))
    }
}

const AGREED: [Option<&str>; 3] = [Some("20"), Some("40"), Some("7")];

#[actix::test]
async fn every_answer_says_where_the_log_stands() {
    let node = Node::new(Protocol::Raft);
    assert_eq!(node.ask(Method::PUT, "/k", "v").await.indices(), AGREED);
    assert_eq!(node.get("/absent").await.indices(), AGREED);
    assert_eq!(node.ask(Method::PUT, "/v2/keys/k", "").await.indices(), AGREED);
    let failed = node.get("/v2/keys/absent").await;
    assert_eq!((failed.status, failed.indices()), (404, AGREED));
    assert_eq!(failed.json()["index"], 20);
    assert_eq!(node.get("/version").await.json()["protocol"], "raft");
}

#[actix::test]
async fn a_protocol_with_fixed_members_and_no_local_reads_answers_as_ever() {
    let mut node = Node::new(Protocol::Caspaxos);
    node.state.v2_reads = Consistency::Stale;
    for (method, uri, status) in [
        (Method::POST, "/4", 405),
        (Method::DELETE, "/3", 405),
        (Method::GET, "/v2/members", 200),
        (Method::GET, "/v2/members/leader", 404),
    ] {
        assert_eq!(node.ask(method, uri, "").await.status, status, "{uri}");
    }
    assert_eq!(node.get("/k?consistency=stale").await.body, "agreed");
    assert_eq!(node.get("/v2/keys/k").await.json()["node"]["value"], "agreed");
    assert_eq!(node.get("/version").await.json()["protocol"], "caspaxos");
}

/// The original's clients know overload by 400 and the code, and no other status of it.
#[actix::test]
async fn the_originals_clients_are_told_of_overload_as_by_the_original() {
    let node = Node::new(Protocol::Raft);
    let app = App::new().app_data(Data::new(node.state.clone()));
    let app =
        test::init_service(app.configure(|config| http::add_routes(http::CLIENT_ROUTES, config)))
            .await;
    let change = async || {
        let request = test::TestRequest::post().uri("/change");
        let request = request.set_json(json!({ "name": "read", "key": "k" }));
        Seen::of(test::call_service(&app, request.to_request()).await).await
    };
    assert_eq!(change().await.status, 200);
    let waits = Key::try_from("waits").unwrap();
    let waiting =
        (0..Service::MAX_COMMANDS).map(|_| node.state.service.submit(waits.clone(), Command::Get));
    let mut waiting: FuturesUnordered<_> = waiting.collect();
    assert!(waiting.next().now_or_never().is_none(), "none of them is answered");
    let refused = change().await;
    assert_eq!((refused.status, &refused.json()["code"]), (400, &"ConcurrentRequestError".into()));
}

#[actix::test]
async fn ttls_directories_and_watches_wait_for_the_upgrade() {
    let node = Node::new(Protocol::Raft);
    for (method, uri) in [
        (Method::PUT, "/k?ttl=1"),
        (Method::PUT, "/v2/keys/k?ttl=1"),
        (Method::PUT, "/v2/keys/d?dir=true"),
        (Method::POST, "/v2/keys/d"),
        (Method::DELETE, "/v2/keys/d?recursive=true"),
        (Method::GET, "/v2/keys/k?wait=true"),
    ] {
        let response = node.ask(method, uri, "").await;
        assert_eq!(response.status, 409, "{uri}");
        assert!(response.json().to_string().contains("gryadkactl upgrade finish"), "{uri}");
    }
}

#[actix::test]
async fn a_service_that_is_closed_refuses_everything() {
    let node = Node::new(Protocol::Caspaxos);
    node.state.service.close();
    for uri in ["/k", "/k?consistency=stale", "/v2/keys/?quorum=false"] {
        assert_eq!(node.get(uri).await.status, 503, "{uri}");
    }
}

#[actix::test]
async fn the_admin_listener_of_a_proposer_shows_no_replica() {
    for uri in ["/raft", "/raft/hash"] {
        assert_eq!(Node::new(Protocol::Caspaxos).admin(uri).await.status, 404, "{uri}");
    }
}
