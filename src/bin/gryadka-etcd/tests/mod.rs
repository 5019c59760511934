//! Settings in, a plan or an error out.

mod tls;
mod way_back;

use std::assert_matches;
use std::ffi::OsString;
use std::time::Duration;

use config::AutoCompaction;
use config::Serves;
use config::etcd::raw_settings::RawSettings;
use config::etcd::sources;
use config::etcd::sources::Request;
use config::etcd::table::{SETTINGS, Treatment};
use config::etcd::values::Kind;

use crate::initial_cluster::Bootstrap;
use crate::plan::Plan;

const HTTPS: &str = "--listen-client-urls https://[::]:1 --advertise-client-urls https://h:1";

/// A shell's line: variables, then flags. Any configuration file holds `file`.
fn given(line: &str, file: &str) -> Result<RawSettings, String> {
    let (variables, flags): (Vec<_>, Vec<_>) = line
        .split_whitespace()
        .partition(|word| word.starts_with("ETCD_") || word.starts_with("GRYADKA_"));
    let variables = variables.iter().flat_map(|it| it.split_once('='));
    let variables = variables.map(|(name, value)| (name.into(), value.into()));
    match sources::read(flags.iter().map(OsString::from), variables, |_| Ok(file.into()))? {
        Request::Serve(given) => Ok(*given),
        Request::Help => Err("help".into()),
        Request::Version(_) => Err("version".into()),
    }
}

fn plan(line: &str) -> Plan {
    Plan::new(&given(line, "").unwrap()).unwrap()
}

fn error(line: &str, file: &str) -> String {
    let plan = given(line, file).and_then(|given| Plan::new(&given));
    plan.and_then(|plan| plan.bootstrap).expect_err(line)
}

fn notes(plan: &Plan) -> Vec<&str> {
    plan.notes.iter().map(|(_, line)| line.as_str()).collect()
}

#[test]
fn the_defaults_are_etcds() {
    let plan = plan("");
    let endpoints =
        plan.node.listeners.endpoints.iter().map(|it| (it.serves, it.address.to_string()));
    let expected =
        [(Serves::Peers, "127.0.0.1:2380".into()), (Serves::Clients, "127.0.0.1:2379".into())];
    assert_eq!(endpoints.collect::<Vec<_>>(), expected);
    assert_eq!(plan.member.layout.own().to_str(), Some("default.etcd/member/gryadka"));
    assert_eq!((plan.member.raft.heartbeat_ms, plan.member.raft.election_ms.max), (100, 1000));
    assert!(
        plan.node.api.etcd_probes
            && !plan.node.api.serves_v2
            && plan.node.api.quota_bytes.is_none()
    );
    assert!(plan.notes.is_empty() && plan.client_tls.is_none() && plan.peer_tls.is_none());
    // The ID in etcd's own documentation.
    assert_matches!(plan.bootstrap, Ok(Bootstrap::New(it)) if it.own == 0x8e9e05c52164694d);
}

#[test]
fn every_honoured_setting_is_read_and_every_needless_one_is_logged_once() {
    let all = given(&format!("{HTTPS} --auto-tls"), "").unwrap();
    Plan::new(&all).unwrap();
    for setting in SETTINGS {
        assert_eq!(SETTINGS.iter().filter(|it| it.name == setting.name).count(), 1);
        match setting.treatment {
            Treatment::Honoured { default, .. } => {
                assert!(all.read.borrow().contains(setting.name), "{}", setting.name);
                let read = match setting.kind {
                    Kind::Time => {
                        all.duration(setting.name).unwrap_or_default().as_nanos().to_string()
                    }
                    _ => default.to_owned(),
                };
                assert_eq!(setting.kind.normalize(default), Ok(read));
            }
            Treatment::Needless(why) => {
                let plan = plan(&format!("--experimental-{}=0", setting.name));
                assert_eq!(notes(&plan), [format!("--{} has no effect: {why}", setting.name)]);
            }
            Treatment::Rejected { .. } | Treatment::Discovery => {
                assert!(error(&format!("--{}=1", setting.name), "").contains(setting.name));
            }
        }
    }
}

#[test]
fn a_gate_turns_on_the_check_after_compactions() {
    for (gates, is_on) in [
        ("InitialCorruptCheck=true,CompactHashCheck=true", true),
        ("AllAlpha=true", true),
        ("CompactHashCheck=false,AllAlpha=true", false),
        ("CompactHashCheck=true,CompactHashCheck=false", false),
        ("AllBeta=true", false),
        ("NonBlockingDefrag=true", false),
        ("AllAlpha=false --compact-hash-check-enabled", true),
    ] {
        let plan = plan(&format!("--feature-gates={gates}"));
        assert_eq!(plan.node.api.compaction_check_interval.is_some(), is_on, "{gates}");
    }
    let plan = plan("--feature-gates=CompactHashCheck=true,LeaseCheckpoint=true");
    assert_matches!(notes(&plan)[..], [note] if note.contains("LeaseCheckpoint has no effect"));
}

#[test]
fn the_reported_version_comes_from_the_flag_then_the_file() {
    for (line, expected) in [
        ("ETCD_REPORTED_VERSION=v3.4.31", "3.4.31"),
        ("--config-file f", "3.5.30"),
        ("--config-file f --reported-version 3.7", etcd_proto::SERVER_VERSION),
    ] {
        let plan = Plan::new(&given(line, "reported-version: 3.5").unwrap()).unwrap();
        assert_eq!(plan.node.api.reported_version.unwrap().to_string(), expected);
        assert!(plan.notes.iter().all(|it| it.1.contains(" overrides ")), "{line}");
    }
}

#[test]
fn threads_come_from_the_flag_then_the_variable_then_the_file() {
    for (line, expected) in [
        ("", None),
        ("GRYADKA_THREADS=3", Some(3)),
        ("GRYADKA_THREADS=x --threads 2", Some(2)),
        ("GRYADKA_THREADS=3 ETCD_THREADS=5", Some(5)),
        ("--config-file f", Some(4)),
        ("GRYADKA_THREADS=3 --config-file f", Some(3)),
        ("GRYADKA_THREADS=3 --config-file f --threads 2", Some(2)),
    ] {
        let plan = Plan::new(&given(line, "threads: 4").unwrap()).unwrap();
        assert_eq!(plan.member.threads.map(|it| it.get()), expected, "{line}");
        assert!(plan.notes.iter().all(|it| it.1.contains(" overrides ")), "{line}");
    }
    assert!(error("--threads 0", "").starts_with("--threads: 0 is not valid"));
    assert!(error("GRYADKA_THREADS=x", "").starts_with("GRYADKA_THREADS: x is not valid"));
}

#[test]
fn a_setting_that_etcd_lacks_takes_both_prefixes() {
    for setting in SETTINGS.iter().filter(|it| it.is_added) {
        let suffix = setting.name.to_uppercase().replace('-', "_");
        for line in [
            "ETCD_*=1 GRYADKA_*=",
            "ETCD_*= GRYADKA_*=1",
            "ETCD_*=1 GRYADKA_*=1",
            "GRYADKA_*=1 --config-file=f",
        ] {
            let given = given(&line.replace('*', &suffix), "name: a").unwrap();
            assert_eq!(
                given.text(setting.name),
                setting.kind.normalize("1").unwrap(),
                "{suffix}: {line}"
            );
            assert!(given.notes.is_empty(), "{suffix}: {line}");
        }
    }
}

#[test]
fn a_source_that_loses_causes_a_warning() {
    for (name, line, in_file, expected) in [
        ("audit-log", "GRYADKA_*=a ETCD_*=b", None, "b"),
        ("audit-log", "GRYADKA_*=a --audit-log=b", None, "b"),
        ("audit-log", "GRYADKA_*=a", Some("b"), "b"),
        ("audit-log", "--audit-log=a", Some("b"), "a"),
        ("audit-log", "GRYADKA_*=a ETCD_*=b", Some(""), "a"),
        ("threads", "GRYADKA_*=2", Some("3"), "2"),
        ("root-password-file", "ETCD_*=a", Some("b"), "a"),
        ("root-password-file", "ETCD_*=a --root-password-file=b", Some(""), "a"),
        ("root-password-file", "GRYADKA_*=a", Some("b"), "b"),
        ("self-repair", "GRYADKA_*=true ETCD_*=false", None, "false"),
        ("self-repair", "GRYADKA_*=false ETCD_*=true", None, "true"),
        ("self-repair", "GRYADKA_*=true --self-repair=false", None, "false"),
        ("self-repair", "GRYADKA_*=true", Some("false"), "false"),
        ("self-repair", "--self-repair=false", Some("true"), "false"),
        ("self-repair", "ETCD_*=false", Some("true"), "false"),
        ("leader-priority", "ETCD_*=2", Some("3"), "3"),
        ("await-restore", "--await-restore=false", Some("true"), "true"),
        ("listen-dashboard-urls", "--listen-dashboard-urls=a", Some("b"), "b"),
    ] {
        let mut line = line.replace('*', &name.to_uppercase().replace('-', "_"));
        line.extend(in_file.and(Some(" --config-file=f")));
        let given = given(&line, &format!("{name}: {}", in_file.unwrap_or_default())).unwrap();
        assert_eq!((given.text(name), given.notes.len()), (expected, 1), "{line}");
    }
}

#[test]
fn an_empty_value_does_not_open_a_protected_member() {
    for (line, file) in [
        ("GRYADKA_ROOT_PASSWORD_FILE=p --root-password-file=", ""),
        ("ETCD_ROOT_PASSWORD_FILE=p --config-file=f", "root-password-file: ''"),
        ("--root-password-file= --config-file=f", "root-password-file: p"),
    ] {
        assert_eq!(given(line, file).unwrap().text("root-password-file"), "p", "{line}");
    }
}

#[test]
fn a_variable_without_effect_causes_a_warning_unless_it_is_for_the_tools() {
    for (variables, expected) in [
        ("GRYADKA_TOKEN=secret GRYADKA_ENDPOINTS=h:1 GRYADKA_TYPO=", ""),
        ("GRYADKA_STAY_DOWN=1", ""),
        ("GRYADKA_ROOT_PASSWORD=secret", "ignoring the unknown variable \"GRYADKA_ROOT_PASSWORD\""),
        ("GRYADKA_PORT=tcp://h:1", "ignoring the unknown variable \"GRYADKA_PORT\""),
        ("ETCD_TOKEN=secret", "ignoring the unknown variable \"ETCD_TOKEN\""),
        ("GRYADKA_NAME=a", "ignoring GRYADKA_NAME; etcd's setting is ETCD_NAME"),
        ("GRYADKA_SKIP_V2_KEYS=1 ETCD_SKIP_V2_KEYS=true", ""),
        (
            "GRYADKA_SKIP_V2_KEYS=1 ETCD_SKIP_V2_KEYS=0",
            "GRYADKA_SKIP_V2_KEYS overrides ETCD_SKIP_V2_KEYS",
        ),
        (
            "GRYADKA_SKIP_V2_KEYS=no",
            "ignoring GRYADKA_SKIP_V2_KEYS: invalid value \"no\"; expected true or false",
        ),
    ] {
        for flags in ["", "--config-file=f"] {
            let given = given(&format!("{variables} {flags}"), "name: default").unwrap();
            let plan = Plan::new(&given).unwrap();
            assert_eq!(notes(&plan).concat(), expected);
            assert_eq!(plan.member.name, "default");
        }
    }
}

#[test]
fn the_priority_flag_also_overrides_a_file() {
    for (line, expected) in [
        ("", 1),
        ("ETCD_LEADER_PRIORITY=0", 0),
        ("--config-file f", 4),
        ("--config-file f --leader-priority 2", 2),
    ] {
        let plan = Plan::new(&given(line, "leader-priority: 4").unwrap()).unwrap();
        assert_eq!(plan.member.raft.priority, Some(expected), "{line}");
    }
    assert!(error("--leader-priority 4294967296", "").contains("at most 4294967295"));
}

#[test]
fn the_step_after_a_power_cut_works_beside_a_file() {
    for (line, expected) in [
        ("--config-file f", true),
        ("--config-file f --self-repair=false", false),
        ("ETCD_SELF_REPAIR=false --config-file f", false),
    ] {
        for file in ["name: default", "self-repair: true"] {
            let plan = Plan::new(&given(line, file).unwrap()).unwrap();
            assert_eq!(plan.member.self_repair, expected, "{line}");
        }
    }
}

#[test]
fn a_file_does_not_replace_the_flag_that_awaits_a_restore() {
    for (line, expected) in [("--config-file f", false), ("--config-file f --await-restore", true)]
    {
        let plan = Plan::new(&given(line, "name: default").unwrap()).unwrap();
        assert_eq!(plan.member.await_restore, expected, "{line}");
    }
}

#[test]
fn flags_variables_and_files_say_the_same() {
    let file = "name: a/b\nenable-v2: yes\nquota-backend-bytes: 8.589934592e+09\nproxy: off\n\
                experimental-watch-progress-notify-interval: 5000000000\ncors:\n\
                auto-compaction-retention: 0.5h\nlog-outputs: [stdout, default]\n---\n";
    let flags = "-name a/b --enable-v2 -quota-backend-bytes=0x200000000 --proxy off --cors= \
                 --watch-progress-notify-interval 5s --auto-compaction-retention=30m \
                 --log-outputs=stderr,stdout";
    let variables = "ETCD_NAME=a/b ETCD_ENABLE_V2=True ETCD_QUOTA_BACKEND_BYTES=8589934592 \
                     ETCD_EXPERIMENTAL_WATCH_PROGRESS_NOTIFY_INTERVAL=5000ms ETCD_DATA_DIR= \
                     ETCD_AUTO_COMPACTION_RETENTION=1800s ETCD_LOG_OUTPUTS=stdout,stderr";
    for line in ["--config-file f", "ETCD_CONFIG_FILE=f", flags, variables] {
        let plan = Plan::new(&given(line, file).unwrap()).unwrap();
        assert_eq!(plan.member.layout.data_dir.to_str(), Some("a/b.etcd"), "{line}");
        assert_eq!((plan.node.api.serves_v2, plan.node.api.quota_bytes), (true, Some(8 << 30)));
        assert_eq!(plan.node.api.watch_progress_interval, Some(Duration::from_secs(5)));
        assert_eq!(
            plan.member.raft.auto_compaction,
            Some(AutoCompaction::Periodic(Duration::from_secs(1800)))
        );
        assert_eq!(plan.logging.outputs, ["stderr", "stdout"]);
        assert_eq!(notes(&plan), [""; 0]);
    }
}

#[test]
fn what_is_ignored_is_logged_without_its_value() {
    let file = given("ETCD_NAME=x --config-file=f --enable-v2", "colour: red").unwrap();
    let file = Plan::new(&file).unwrap();
    assert_eq!((file.member.name.as_str(), file.node.api.serves_v2), ("default", false));
    let expected = [
        "ignoring the unknown key \"colour\"",
        "the configuration file replaces --enable-v2, ETCD_NAME",
    ];
    assert_eq!(notes(&file), expected);
    let unknown = plan("ETCD_ROOT_PASSWORD=secret");
    assert_eq!(notes(&unknown), ["ignoring the unknown variable \"ETCD_ROOT_PASSWORD\""]);
}

#[test]
fn a_protection_from_an_ignored_source_prevents_the_start() {
    let file = "peer-transport-security: {allowed-cn: a, client-cert-auth: false}\n\
                listen-peer-urls: http://localhost:1";
    for source in [
        "GRYADKA_CLIENT_CERT_AUTH=true",
        "GRYADKA_CLIENT_CERT_AUTH=yes",
        "GRYADKA_TRUSTED_CA_FILE=ca",
        "GRYADKA_PEER_CRL_FILE=r",
        "GRYADKA_HOST_WHITELIST=local",
        "GRYADKA_TLS_MIN_VERSION=TLS1.3",
        "ETCD_PEER_CLIENT_CERT_AUTH=true --config-file=f",
        "--trusted-ca-file=ca --config-file=f",
    ] {
        let expected = format!("{} has no effect, so", source.split('=').next().unwrap());
        assert!(error(source, file).starts_with(&expected), "{source}");
    }
    for harmless in [
        "GRYADKA_CLIENT_CERT_AUTH=false GRYADKA_HOST_WHITELIST=* GRYADKA_AUTH_TOKEN=simple",
        "GRYADKA_CERT=c GRYADKA_KEY=k GRYADKA_CACERT=ca GRYADKA_CLIENT_CERT_FILE=c",
        "GRYADKA_TLS_MIN_VERSION=TLS1.3 ETCD_TLS_MIN_VERSION=TLS1.3",
        "--peer-cert-allowed-cn=a --config-file=f",
        "GRYADKA_PEER_CLIENT_CERT_AUTH=true --peer-trusted-ca-file=ca \
         --listen-peer-urls=http://localhost:1",
    ] {
        Plan::new(&given(harmless, file).unwrap()).expect(harmless);
    }
}

#[test]
fn a_file_that_relies_on_discovery_does_not_start_a_cluster_of_one() {
    for section in ["{discovery-endpoints: [h]}", "{token: t, client: {endpoints: [h]}}"] {
        let found = error("--config-file f", &format!("discovery-config: {section}"));
        assert!(found.contains("discovery is not supported"), "{section}: {found}");
    }
}

#[test]
fn bad_flags_name_the_setting_and_the_reason() {
    for (line, expected) in [
        ("--name a -h", "help"),
        ("-version", "version"),
        ("--frob", "unknown flag \"--frob\""),
        ("--name", "--name: needs a value"),
        ("--client-cert-auth true", "write a boolean as --FLAG=true"),
        ("grpc-proxy start", "keep using etcd's"),
        ("ETCD_NAME=a --name=a", "ETCD_NAME conflicts with --name"),
        ("ETCD_AUTO_TLS=yes", "ETCD_AUTO_TLS: invalid value \"yes\""),
        ("--name \u{1b}[0m", "control characters"),
        ("--election-timeout 499", "five heartbeat intervals"),
        ("--heartbeat-interval 18446744073709551615", "five heartbeat intervals"),
        ("--listen-client-urls http://127.0.0.1:1", "--advertise-client-urls: is required"),
        ("--listen-peer-urls http://host:1", "must have an IP address"),
        ("--initial-advertise-peer-urls unix:///socket", "Unix sockets"),
        ("--listen-peer-urls http://:0", "\"http://:0\" is not"),
        ("--initial-advertise-peer-urls ,", "lists no URL"),
        ("--listen-metrics-urls http://127.0.0.1:2379", "give each its own port"),
        ("--reported-version 3.8", "is not a release of etcd 3.4 to 3.7"),
        ("--reported-version 3.5.x", "is not a release"),
        ("GRYADKA_REPORTED_VERSION=3 --version", "GRYADKA_REPORTED_VERSION: \"3\" is not"),
        ("--feature-gates CompactHashCheck", "is not NAME=true"),
        ("--feature-gates Encrypt=true", "unknown gate \"Encrypt\""),
        ("--auth-token jwt,pub-key=k", "another issuer"),
        ("--bcrypt-cost 17", "4 to 16"),
        ("--initial-cluster a=http://h:1", "lacks --name \"default\""),
        ("--initial-cluster default=http://h:1", "--initial-advertise-peer-urls lacks"),
        ("--initial-cluster a=http://h:1,b=http://h:1", "twice"),
        ("--initial-cluster http://h:1", "is not NAME=URL"),
        ("--initial-cluster-state existing", "no other member"),
    ] {
        let found = error(line, "");
        assert!(found.contains(expected), "{line}: {found}");
    }
}

#[test]
fn bad_files_name_the_key_or_the_line() {
    let doubled = (1..40).map(|it| format!("a{it}: &a{it} {{client: *a{0}, x: *a{0}}}\n", it - 1));
    let (deep, aliases) = ("[".repeat(99), format!("a0: &a0 {{}}\n{}", String::from_iter(doubled)));
    for (file, expected) in [
        ("name: [", "invalid YAML"),
        ("- a", "KEY: VALUE"),
        ("name: {a: b}", "name: expected a value"),
        ("election-timeout: 1.5", "election-timeout: invalid value"),
        ("peer-transport-security: on", "indented lines"),
        (
            "peer-transport-security: {ca-file: c}",
            "unknown key \"peer-transport-security.ca-file\"",
        ),
        ("<<: text", "needs a map"),
        ("client-transport-security: {peer-auto-tls: true}", "unknown key"),
        ("a: &a [*a]", "line 1"),
        (&format!("{deep}{}", deep.replace('[', "]")), "nested too deeply"),
        (&aliases, "too large"),
    ] {
        let found = error("--config-file f", file);
        assert!(found.starts_with("f: ") && found.contains(expected), "{file}: {found}");
    }
}

#[test]
fn files_are_read_as_leniently_as_etcd_reads_them() {
    let file = "a: &a {name: first, data-dir: d}\nb: &b {name: second}\n<<: [*a, *b]\n\
                data-dir: 'own'# a comment\nlog-level: WARN\nlog-outputs: [\nstdout\n]\ncors: |";
    let plan = Plan::new(&given("--config-file f", file).unwrap()).unwrap();
    assert_eq!(plan.member.name, "first");
    assert_eq!(plan.member.layout.data_dir.to_str(), Some("own"));
    assert_eq!((plan.logging.level, &*plan.logging.outputs[0]), (log::LevelFilter::Warn, "stdout"));
}

#[test]
fn history_is_kept_as_far_as_it_fits_unless_a_mode_or_a_retention_is_set() {
    use AutoCompaction::{Fit, Off};
    for (line, file, expected) in [
        ("", "", Fit),
        ("--quota-backend-bytes=1000 ETCD_AUTO_COMPACTION_RETENTION=", "", Fit),
        ("--config-file=f", "name: a", Fit),
        ("--config-file=f", "auto-compaction-mode: ''\nauto-compaction-retention: ''", Fit),
        ("--auto-compaction-retention=0", "", Off),
        ("ETCD_AUTO_COMPACTION_RETENTION=0s", "", Off),
        ("--config-file=f", "auto-compaction-retention: 0", Off),
        ("--config-file=f", "auto-compaction-retention: '0'", Off),
        ("--auto-compaction-mode=periodic", "", Off),
        ("ETCD_AUTO_COMPACTION_MODE=revision", "", Off),
    ] {
        let plan = Plan::new(&given(line, file).unwrap()).unwrap();
        assert_eq!(plan.member.raft.auto_compaction, Some(expected), "{line} {file}");
    }
}

#[test]
fn odd_values_that_etcd_accepts_do_not_stop_the_start() {
    let compaction = |line| plan(line).member.raft.auto_compaction.unwrap();
    let by_revision = compaction("--auto-compaction-mode=revision --auto-compaction-retention=5m");
    assert_eq!(by_revision, AutoCompaction::Revision(300_000_000_000));
    let often = compaction("--auto-compaction-retention=10ms");
    assert_eq!(often, AutoCompaction::Periodic(Duration::from_secs(1)));
    let lenient = plan("ETCD_SNAPSHOT=/backup/etcd.db --v=5 --metrics=all --test.outputdir=out");
    assert!(notes(&lenient).iter().any(|it| it.contains("one of basic, extensive")));
    let file =
        "initial-cluster-token: \"a \\\nb\"\npeer-transport-security: {debug: False, x: off}";
    assert_eq!(given("--config-file f", file).unwrap().text("initial-cluster-token"), "a b");
}

#[test]
fn the_check_names_the_whitelist_if_a_listener_would_reject_a_foreign_host() {
    let tls = "--listen-client-urls=https://localhost:0 --advertise-client-urls=https://h:1 \
               --listen-peer-urls=https://localhost:0 --auto-tls --peer-auto-tls";
    let wildcard = tls.replace("client-urls=https://localhost", "client-urls=http://0.0.0.0");
    for (line, expected) in
        [("", true), (&wildcard, true), ("--host-whitelist=*", false), (tls, false)]
    {
        let (report, _) = crate::check::check(given(line, "").unwrap(), false);
        assert_eq!(report.contains("--host-whitelist"), expected, "{line}: {report}");
    }
}

#[test]
fn members_agree_on_their_ids_exactly_when_their_tokens_do() {
    let members = |rest: &str| match plan(rest).bootstrap.unwrap() {
        Bootstrap::New(it) => (it.urls[&it.own][0].to_string(), it.urls),
        other => panic!("{other:?}"),
    };
    let a = "--name a --initial-advertise-peer-urls http://a:1 --initial-cluster a=http://a:1,b=http://b:1";
    let b = "--name b --initial-advertise-peer-urls http://10.0.0.2:1 --initial-cluster b=http://b:1,a=http://a:1";
    assert_eq!((members(a).0.as_str(), members(b).0.as_str()), ("http://a:1", "http://b:1"));
    assert_eq!(members(a).1, members(b).1);
    assert_ne!(members(a).1, members(&format!("{b} --initial-cluster-token other")).1);

    let joins = plan(&format!("{a} --name renamed --initial-cluster-state existing")).bootstrap;
    let (own, others) = (vec!["http://a:1".parse().unwrap()], vec!["http://b:1".parse().unwrap()]);
    assert_eq!(joins, Ok(Bootstrap::Existing { own, others }));
}
