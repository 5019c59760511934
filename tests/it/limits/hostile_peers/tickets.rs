//! A batch with a ticket is served at most once.

use peer::{BATCH_CONTENT_TYPE, BATCH_PATH, Batch, BatchCalls, encode};

use crate::support::{Cluster, Protocol, request_with};

const SESSION: &str = "gryadka-session";

#[test]
fn a_copy_gets_the_first_response_without_being_served() {
    let cluster = Cluster::start(Protocol::Caspaxos, 1);
    // Serving a batch for another cluster yields 409, which tells it from a repeated response.
    let post = |ticket: &str, name: &str| {
        let calls = BatchCalls::Acceptor { to: "a1".into(), calls: Vec::new() };
        let batch = Batch { cluster: name.into(), sender: "x".into(), timeout_ms: 10_000, calls };
        let url = format!("http://{}:8101{BATCH_PATH}{ticket}", cluster.address);
        let body = Some((BATCH_CONTENT_TYPE, &encode(&batch)[..]));
        request_with("POST", &url, &[(SESSION, "new")], body).unwrap()
    };
    let session = post("", "test").header(SESSION).unwrap().to_owned();
    for (ticket, name, status) in [
        (format!("/{session}/1"), "test", 200),
        (format!("/{session}/1"), "other", 200),
        (format!("/{session}/2"), "other", 409),
        (format!("/{session}/1"), "test", 404),
        (format!("/{session}"), "test", 404),
        ("/7/1".into(), "test", 404),
    ] {
        let response = post(&ticket, name);
        assert_eq!(response.status, status, "{ticket} for {name}");
        assert_eq!(response.header("gryadka-wrong-node").is_some(), status == 409);
    }
}
