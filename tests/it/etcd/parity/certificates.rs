//! A matrix of generated certificates, presented to etcd and to `gryadka-etcd`.

use std::process::Command;

use serde_json::{Value, json};

use super::{Site, wait_until_ready};
use crate::support::{get, program, start, wait_for_metric, wait_until};

/// `issue NAME ISSUER KEY EXTENSIONS [OPTION...]` writes NAME.key, and NAME.pem with the
/// intermediates. Its issuer may be itself. Without extensions it is of version 1.
const ISSUE: &str = include_str!("certificates/issue.sh");

#[derive(Clone, Copy, PartialEq, Debug)]
enum Verdict {
    Admitted,
    Rejected,
    /// docs/reference/security.md names these. Some releases of etcd reject them too.
    OnlyEtcd,
}
use Verdict::{Admitted, OnlyEtcd, Rejected};

use crate::support::require;

/// Each command makes the client certificate `@`, and may make its issuers `@-ca` and `via@`.
const CASES: &[(Verdict, &str)] = &[
    (Admitted, "issue @ ca P-256 $CLIENT"),
    (Admitted, "issue @ ca P-384 $CLIENT"),
    (Admitted, "issue @ ca P-521 $CLIENT"),
    (Admitted, "issue @ ca ED25519 $CLIENT"),
    (Admitted, "issue @ ca 2100 $CLIENT"),
    (Admitted, "issue @ ca P-256 $CLIENT -sha512"),
    (Admitted, "trust @-ca P-384 $CA; issue @ @-ca P-256 $CLIENT -sha512"),
    (Admitted, "trust @-ca P-521 $CA; issue @ @-ca P-256 $CLIENT -sha256"),
    (Admitted, "trust @-ca P-521 $CA; issue @ @-ca P-256 $CLIENT -sha512"),
    (
        Admitted,
        "trust @-ca 2048 $CA; issue @ @-ca P-256 $CLIENT -sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:digest",
    ),
    (Admitted, "issue @ ca P-256 ''"),
    (Admitted, "trust @-ca P-256 ''; issue @ @-ca P-256 $CLIENT"),
    (Admitted, "issue @ ca P-256 extendedKeyUsage=anyExtendedKeyUsage"),
    (Admitted, "issue @ ca P-256 certificatePolicies=critical,1.2.3.4"),
    (
        Admitted,
        "issue via@ ca P-256 \"$CA certificatePolicies=critical,1.2.3.4\"; issue @ via@ P-256 $CLIENT",
    ),
    (Admitted, "issue @ ca P-256 $CA,pathlen:0"),
    (Admitted, "issue @ ca P-256 $CLIENT; backdate @ ca 00010101000000Z client"),
    (Admitted, "issue @ ca P-256 $CLIENT; backdate @ ca 690101000000Z client"),
    (
        Admitted,
        "issue via@ ca P-256 $CA; backdate via@ ca 00010101000000Z issuer; issue @ via@ P-256 $CLIENT",
    ),
    (Admitted, "trust @ P-256 $CA"),
    (Admitted, "trust @ P-256 basicConstraints=CA:FALSE"),
    (Admitted, "issue @ ca P-256 1.2.3.4=ASN1:NULL"),
    (Admitted, "trust @-ca P-256 $CA,pathlen:0; issue @ @-ca P-256 $CLIENT"),
    (
        Admitted,
        "trust @-ca P-256 \"$CA nameConstraints=critical,permitted;DNS:a.test\"; issue @ @-ca P-256 subjectAltName=DNS:b.a.test",
    ),
    (
        Rejected,
        "trust @-ca P-256 \"$CA nameConstraints=critical,permitted;DNS:a.test\"; issue @ @-ca P-256 subjectAltName=DNS:b.test",
    ),
    (Rejected, "trust @-ca P-256 basicConstraints=CA:FALSE; issue @ @-ca P-256 $CLIENT"),
    (Rejected, "trust @-ca P-256 $CLIENT; issue @ @-ca P-256 $CLIENT"),
    (Rejected, "trust @-ca P-256 \"$CA keyUsage=digitalSignature\"; issue @ @-ca P-256 $CLIENT"),
    (Rejected, "trust @-ca P-256 $CA -days 0; issue @ @-ca P-256 $CLIENT"),
    (Rejected, "trust @-ca P-256 \"$CA extendedKeyUsage=serverAuth\"; issue @ @-ca P-256 $CLIENT"),
    (Rejected, "trust @-ca P-256 \"$CA 1.2.3.4=critical,ASN1:NULL\"; issue @ @-ca P-256 $CLIENT"),
    (
        Rejected,
        "trust @-ca P-256 $CA,pathlen:0; issue via@ @-ca P-256 $CA; issue @ via@ P-256 $CLIENT",
    ),
    (Rejected, "issue via@ ca P-256 \"$CA keyUsage=digitalSignature\"; issue @ via@ P-256 $CLIENT"),
    (
        Rejected,
        "issue via@ ca P-256 \"$CA extendedKeyUsage=serverAuth\"; issue @ via@ P-256 $CLIENT",
    ),
    (Rejected, "issue via@ ca P-256 ''; issue @ via@ P-256 $CLIENT"),
    (Rejected, "issue via@ ca P-256 $CA -days 0; issue @ via@ P-256 $CLIENT"),
    (Rejected, "trust @ P-256 extendedKeyUsage=serverAuth"),
    (Rejected, "trust @ P-256 $CLIENT -days 0"),
    (Rejected, "issue @ ca P-256 $CLIENT -days 0"),
    (Rejected, "issue @ ca P-256 extendedKeyUsage=serverAuth"),
    (Rejected, "issue @ ca P-256 1.2.3.4=critical,ASN1:NULL"),
    (Rejected, "issue @ ca P-256 subjectAltName=critical,RID:1.2.3.4"),
    (Rejected, "issue @ ca P-256 subjectAltName=DER:30058703010203"),
    (Rejected, "issue @ @ P-256 $CA"),
    // A stranger with the name of the CA signs each kind that webpki reads as a copy.
    (Rejected, "issue @ forged/ca P-256 ''"),
    (Rejected, "issue @ forged/ca P-256 $CA"),
    (Rejected, "issue @ forged/ca P-256 certificatePolicies=critical,1.2.3.4"),
    (Rejected, "issue @ forged/ca P-256 $CLIENT -sha512"),
    (Rejected, "issue @ ca P-256 $CLIENT; backdate @ forged/ca 00010101000000Z client"),
    (OnlyEtcd, "issue @ ca P-256 $CLIENT -sha1"),
    (OnlyEtcd, "issue @ ca 1024 $CLIENT"),
    (OnlyEtcd, "trust @-ca P-224 $CA; issue @ @-ca P-256 $CLIENT"),
];

const TLS: &str = "--cert-file=server.pem --key-file=server.key --trusted-ca-file=trusted.pem";
const CURL: &str = "env OPENSSL_CONF=lax.cnf curl -sS -m 100 --cacert ca.pem";

fn https(member: u8) -> String {
    let url = format!("https://HOST:1{member}379");
    format!("{TLS} --listen-client-urls={url} --advertise-client-urls={url}")
}

#[test]
fn clients_are_admitted_as_by_etcd() {
    let site = Site::new();
    let cases = CASES.iter().enumerate().map(|(at, case)| case.1.replace('@', &format!("c{at}")));
    let script = format!(
        "{ISSUE} trust ca P-256 $CA; issue server ca P-256 subjectAltName=IP:HOST
         (mkdir forged; cd forged; issue ca ca P-256 $CA)
         {}
         # Once this one has expired, so have all that are valid for 0 days.
        issue last ca P-256 $CLIENT -days 0
        end=$(date -d \"$(openssl x509 -in last.pem -noout -enddate | cut -d= -f2)\" +%s)
        until ((EPOCHSECONDS > end)); do sleep 0.1; done",
        Vec::from_iter(cases).join("\n")
    );
    site.shell(&script).unwrap();
    let ours = site.start(1, &https(1));
    let _etcd = site.launch(2, site.command(&require("etcd"), 2, &https(2)));
    let admits = |member: u8, case: usize, options: &str| {
        let own = format!("--cert c{case}.pem --key c{case}.key {options}");
        let version = site.shell(&format!("{CURL} {own} https://HOST:1{member}379/version"));
        version.is_ok_and(|it| it.contains("etcdserver"))
    };
    wait_until_ready(&ours);
    wait_until("etcd serves", || admits(2, 0, ""));
    let mut wrong = Vec::new();
    for (case, (verdict, command)) in CASES.iter().enumerate() {
        let found = [admits(1, case, ""), admits(1, case, "--tls-max 1.2"), admits(2, case, "")];
        let expected = *verdict == Admitted;
        if found != [expected, expected, expected || *verdict == OnlyEtcd && found[2]] {
            wrong.push(format!("{verdict:?}, but TLS 1.3, 1.2 and etcd give {found:?}: {command}"));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn a_common_name_of_any_string_type_names_the_user() {
    let site = Site::new();
    let certificates =
        include_str!("certificates/a_common_name_of_any_string_type_names_the_user.sh");
    site.shell(&format!("{ISSUE} {certificates}")).unwrap();
    let member = site.start(1, &format!("{} --client-cert-auth --bcrypt-cost=4", https(1)));
    wait_until_ready(&member);
    let etcdctl = |mask: u16, words: &str| {
        let options = "--dial-timeout 100s --command-timeout 100s --endpoints https://HOST:11379";
        let tls = format!("--cacert ca.pem --cert {mask}.pem --key {mask}.pem");
        site.shell(&format!("etcdctl {options} {tls} {words}")).unwrap();
    };
    for words in ["user add root:secret", "user grant-role root root", "auth enable", "put a b"] {
        etcdctl(4, words);
    }
    etcdctl(2048, "put a b");
}

#[test]
fn the_issuers_and_expiries_of_connected_clients_are_shown() {
    let site = Site::new();
    let certificates = include_str!("certificates/issuers_and_expiries.sh");
    site.shell(&format!("{ISSUE} {certificates}")).unwrap();
    let flags = "--client-cert-auth --listen-metrics-urls=http://HOST:11381";
    let member = site.start(1, &format!("{} {flags}", https(1)));
    wait_until_ready(&member);
    let tls = |name: &str| {
        format!("--endpoints https://HOST:11379 --cacert ca.pem --cert {name}.pem --key {name}.key")
    };
    let start_watch = |name: &str| {
        let mut watch = Command::new(require("etcdctl"));
        watch.args(["watch", "k", "--dial-timeout=100s"]).current_dir(&site.dir);
        watch.args(tls(name).replace("HOST", &site.host).split(' ')).env("ETCDCTL_API", "3");
        start(watch, &site.path(&format!("{name}.log")))
    };
    let [_renewed, odd] = ["renewed", "odd"].map(start_watch);
    let output = |line: String| site.shell(&line).unwrap().trim().to_owned();
    let end = |name: &str, format: &str| {
        let date = format!("openssl x509 -in {name}.pem -noout -enddate | cut -d= -f2");
        output(format!(r#"date -u -d "$({date})" +{format}"#))
    };
    let expected = [
        ("operator", "ca", "operator", "CN=ca"),
        ("via", "via", "odd", "CN=a\"b\\c\u{1b}[2J\nd"),
        ("renewed", "new/ca", "renewed", "CN=ca"),
    ];
    let expected = expected.map(|(first_to_end, ca, name, issuer)| {
        let key =
            output(format!("openssl x509 -in {ca}.pem -noout -ext subjectKeyIdentifier | tail -1"));
        let (expires, subject) = (end(first_to_end, "%FT%TZ"), format!("CN={name}"));
        json!({ "expires": expires, "subject": subject, "issuer": issuer, "issuerKey": key })
    });
    let command = format!("{} clients {}", program("gryadkactl").display(), tls("operator"));
    wait_until("all certificates are listed", || {
        let report: Value =
            site.shell(&format!("{command} -w json")).map_or(Value::Null, |it| it.parse().unwrap());
        let clients = report["clients"].as_array().into_iter().flatten();
        let shown = Vec::from_iter(clients.flat_map(|it| it["certificates"].as_array().unwrap()));
        println!("{shown:?}");
        expected.iter().all(|it| shown.contains(&it))
    });
    let table = output(format!("{command} --limit 1"));
    println!("{table}");
    assert!(table.contains(r#"CN=a"b\c\u001b[2J\nd"#), "{table}");
    for certificate in &expected {
        let [expires, key] = ["expires", "issuerKey"].map(|it| certificate[it].as_str().unwrap());
        assert!(
            table.lines().any(|it| it.starts_with(expires) && it.ends_with(&key[..11])),
            "{table}"
        );
    }

    let (url, name) =
        (format!("http://{}:11381", site.host), "gryadka_client_certificate_end_timestamp_seconds");
    let odd_sample =
        format!("{name}{{issuer=\"CN=a\\\"b\\\\c\u{1b}[2J\\nd\"}} {}", end("via", "%s"));
    wait_for_metric(&url, &odd_sample);
    // The operator's certificate expires earlier, but is no longer connected.
    wait_for_metric(&url, &format!("{name}{{issuer=\"CN=ca\"}} {}", end("renewed", "%s")));
    let _operator = start_watch("operator");
    wait_for_metric(&url, &format!("{name}{{issuer=\"CN=ca\"}} {}", end("operator", "%s")));
    drop(odd);
    wait_until("the sample goes", || !get(&format!("{url}/metrics")).text().contains(&odd_sample));
}

#[test]
fn a_page_behind_a_forwarded_port_may_write_over_http2() {
    let site = Site::new();
    let member = site.start(1, "--auto-tls --listen-client-urls=https://HOST:11379");
    wait_until_ready(&member);
    for (origin, expected) in [("localhost:8443", "200 2"), ("localhost:8444", "403 2")] {
        let curl = format!(
            "curl -sk -o /dev/null -w '%{{http_code}} %{{http_version}}' --json '{{\"key\":\"aw==\"}}' \
             --connect-to ::HOST:11379 -H 'Origin: https://{origin}' https://localhost:8443/v3/kv/put"
        );
        assert_eq!(site.shell(&curl).unwrap(), expected);
    }
}

#[test]
fn the_log_explains_certificates_that_only_etcd_admits() {
    let site = Site::new();
    let certificates = r#"trust ca P-256 $CA; issue server ca P-256 subjectAltName=IP:HOST
        issue weak ca 1024 $CLIENT; issue old ca P-256 $CLIENT -sha1
        trust narrow P-256 "$CA nameConstraints=critical,permitted;DNS:etcd"
        issue wild narrow P-256 'subjectAltName=DNS:*.etcd'"#;
    site.shell(&format!("{ISSUE} {certificates}")).unwrap();
    let member = site.start(1, &https(1));
    wait_until_ready(&member);
    for (name, why) in
        [("weak", "RSA key below 2,048 bits"), ("old", "such as SHA-1"), ("wild", "a wildcard")]
    {
        let call = format!("{CURL} --cert {name}.pem --key {name}.key https://HOST:11379/version");
        // The log takes one rejection a second.
        wait_until(why, || {
            assert!(site.shell(&call).is_err(), "{name} is admitted");
            member.log().contains(why)
        });
    }
}

#[test]
fn a_client_that_offers_both_protocols_gets_every_api_over_http_2() {
    let site = Site::new();
    let certificates = "trust ca P-256 $CA; issue server ca P-521 subjectAltName=IP:HOST";
    site.shell(&format!("{ISSUE} {certificates}; issue root ca P-256 $CLIENT")).unwrap();
    let member = site.start(1, &format!("{} --client-cert-auth --enable-v2", https(1)));
    wait_until_ready(&member);
    let curl =
        format!("{CURL} --http2 --cert root.pem --key root.key -w ' HTTP/%{{http_version}}'");
    let ask = |before: &str, rest: &str| {
        let rest = rest.replace("URL", "https://HOST:11379");
        let response = site.shell(&format!("{before} {curl} {rest}")).unwrap();
        assert!(response.ends_with(" HTTP/2"), "{rest}: {response:.200}");
        response
    };
    let grpc = "-D- -H content-type:application/grpc --data-binary @- URL/etcdserverpb.KV/Range";
    // Some releases of curl drop a response that arrives before they have sent the whole request.
    wait_until("gRPC is served", || {
        ask(r"printf '\0\0\0\0\3\12\1a' |", grpc).contains("grpc-status: 0")
    });
    assert!(ask("", "-I URL/version").starts_with("HTTP/2 "));

    // Larger than all windows, with a length and without.
    let value = "A".repeat(900_000);
    std::fs::write(site.dir.path().join("put"), format!(r#"{{"key":"aw==","value":"{value}"}}"#))
        .unwrap();
    assert!(ask("", "-d @put URL/v3/kv/put").contains(r#""revision":"2""#));
    assert!(ask("cat put |", "-X POST -T - URL/v3/kv/put").contains(r#""revision":"3""#));
    assert!(ask("", r#"-d '{"key":"aw=="}' URL/v3/kv/range"#).contains(&value));
    let from = |origin| ask("", &format!("-H Origin:{origin} -X PUT -d value=1 URL/v2/keys/k"));
    assert!(from("URL").contains(r#""action":"set""#));
    assert!(!from("https://other.test").contains("action"));
    // These are rejected before their bodies are read.
    for (request, status) in [
        ("-H Origin:https://other.test -X PUT URL/v2/keys/k", "HTTP/2 403"),
        ("URL/nothing", "HTTP/2 404"),
    ] {
        for _ in 0..10 {
            let response = ask("", &format!("-D- -d @put {request}"));
            assert!(response.starts_with(status), "{request}: {response}");
        }
    }
    let watch = r#"-N -d '{"create_request":{"key":"dw=="}}' https://HOST:11379/v3/watch"#;
    let put = r#"-o /dev/null -d '{"key":"dw=="}' https://HOST:11379/v3/kv/put"#;
    let script = format!(
        "exec < <(exec {curl} {watch} 2>&1); read -r created; {curl} {put}; read -r event
         kill $!; echo \"$created $event\""
    );
    let seen = site.shell(&script).unwrap();
    assert!(seen.contains(r#""created":true"#) && seen.contains("events"), "{seen}");

    // The certificate names the user of a relayed request too.
    ask("", r#"-d '{"name":"root","options":{"no_password":true}}' URL/v3/auth/user/add"#);
    ask("", r#"-d '{"user":"root","role":"root"}' URL/v3/auth/user/grant"#);
    assert!(ask("", "-d {} URL/v3/auth/enable").contains("header"));
    assert!(ask("", "URL/v2/keys/k").contains(r#""value":"1""#));
}
