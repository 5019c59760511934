//! Clients in one process with different credentials.

use std::assert_matches;

use client::{Connection, ErrorKind, Operator, OperatorError, Security, Tls, TlsFiles};
use serde_json::json;

use super::{curl, operate};
use crate::support::{Cluster, Protocol, TIMEOUT, file_at, own_address, wait_until};

#[test]
fn each_connection_has_its_own_credentials() {
    let address = own_address();
    let mut file = file_at(&address, Protocol::Raft, 1);
    (file["tls"], file["users"]) = (json!({ "directory": "certs" }), "users.json".into());
    let mut cluster = Cluster::prepare(Protocol::Raft, &file, address);
    let (directory, url) = (cluster.dir.path().to_owned(), cluster.url(0));
    operate(&directory, "certs cluster.json", &[]);
    let tls = Tls::load(TlsFiles { authorities: directory.join("certs/ca.pem"), own: None });
    let anonymous = Security { tls: Some(tls.unwrap()), token: None };
    let [admin, reader] = ["admin", "read"].map(|role| {
        let token = operate(&directory, &format!("user {role} users.json --role {role}"), &[]);
        Security { token: Some(token), ..anonymous.clone() }
    });
    cluster.launch(0);
    let health = format!("{url}/health");
    wait_until("it serves", || curl(&directory, "--cacert certs/ca.pem", &health).0 == "200");

    actix::System::new().block_on(async {
        let connect = |security| Connection::new(&url, TIMEOUT).with_security(security);
        let (mut writing, reading) = (connect(&admin), connect(&reader));
        let mut lock = writing.lock("lock", "admin", TIMEOUT);
        lock.acquire().await.unwrap();
        assert!(lock.release().await.unwrap());
        writing.set("k", "1").await.unwrap();
        let mut watcher = reading.watch("k").await.unwrap();
        for (security, expected) in [(&reader, 403), (&anonymous, 401)] {
            let kind = connect(security).set("k", "denied").await.unwrap_err().kind;
            assert_matches!(kind, ErrorKind::Status { status, .. } if status == expected,
                "{kind}");
        }
        writing.set("k", "2").await.unwrap();
        assert_eq!(watcher.next().await.unwrap().entry.value, "2");

        let operator = |security| Operator::new(&url).with_security(security);
        operator(&admin).get("/v2/admin/upgrade", TIMEOUT).await.unwrap();
        let rejected = operator(&anonymous).get("/v2/admin/upgrade", TIMEOUT).await;
        assert_matches!(rejected, Err(OperatorError::Refused { status: 401, .. }));
    });
}
