//! Checks whether etcd could run with a member's settings, for a rollback (the *way back*) from
//! `gryadka-etcd` to etcd. `gryadka-etcd --check-return` reports the findings.
//!
//! This server accepts settings that etcd rejects or ignores. A *source* is the flag, environment
//! variable or file key that gave a setting, and each release of etcd reads different sources.

use std::collections::BTreeMap;
use std::fs::File;

use crate::etcd::raw_settings::{RawSettings, invalid};
use crate::etcd::releases::{has_cipher_suite, has_gate, reads};
use crate::etcd::table::{Setting, Treatment};
use crate::etcd::values::duration;
use crate::parse_flag;

/// The database size at which etcd rejects writes. Unlike this server, etcd has a default: 2 GiB.
#[derive(Clone, Copy)]
pub struct Quota {
    pub bytes: u64,
}

impl Quota {
    pub fn of(given: &RawSettings) -> Quota {
        let bytes = match given.text("quota-backend-bytes").parse() {
            Ok(0) => 2 << 30,
            Ok(bytes) => bytes,
            // A negative number turns the quota off.
            Err(_) => u64::MAX,
        };
        Quota { bytes }
    }

    /// The largest snapshot that leaves etcd a tenth of the quota for new writes.
    pub fn max_snapshot_bytes(self) -> u64 {
        self.bytes / 10 * 9
    }

    /// Checks the size of a snapshot. The error says that `what` is too large, and names a quota
    /// that also leaves room for the data to grow until the next attempt.
    pub fn check(self, what: &str, size_bytes: u64) -> Result<(), String> {
        if size_bytes <= self.max_snapshot_bytes() {
            return Ok(());
        }
        Err(format!(
            "{what} takes {size_bytes} bytes, which leaves etcd too little of its quota of {} \
             bytes; set quota-backend-bytes to {} or more on every member",
            self.bytes,
            (size_bytes + size_bytes / 4).next_multiple_of(1 << 20)
        ))
    }
}

/// `Ok` is a note, and `Err` is a problem that blocks the rollback.
pub type Finding = Result<String, String>;

/// The settings as one release of etcd reads them.
pub struct Etcd<'a> {
    given: &'a RawSettings,
    /// The minor version, such as 6 for etcd 3.6.
    release: u8,
    /// The given settings that this release reads, by flag name.
    values: BTreeMap<&'static str, &'a str>,
}

impl<'a> Etcd<'a> {
    pub fn new(given: &'a RawSettings, release: u8) -> Etcd<'a> {
        let is_read =
            |name| given.all_sources.iter().any(|it| *it.1 == name && reads(release, it.0));
        let values = given.iter().map(|(it, value)| (it.name, value)).filter(|it| is_read(it.0));
        Etcd { given, release, values: values.collect() }
    }

    /// A setting's value, which is empty unless etcd reads it.
    pub fn value(&self, name: &str) -> &'a str {
        self.values.get(name).copied().unwrap_or_default()
    }

    /// Describes what etcd ignores, and each reason why it would not start, would change the
    /// membership, or would admit other clients.
    pub fn findings(&self) -> Vec<Finding> {
        let Etcd { given, release, .. } = *self;
        let lacking = given.flags.iter().filter(|it| !reads(release, &format!("--{it}")));
        let mut problems = Vec::from_iter(
            lacking
                .map(|it| invalid(it, "etcd lacks this flag; remove it, or use etcd's spelling")),
        );
        for (key, expected) in given.mistyped.iter().filter(|it| reads(release, it.0)) {
            problems.push(format!("the key {key}: etcd expects {expected}"));
        }
        let broken = self.value_rules().into_iter().chain(self.combination_rules());
        problems.extend(broken.filter(|it| it.1).map(|(name, _, why)| invalid(name, why)));
        for (name, urls) in self.values.iter().filter(|it| it.0.ends_with("-urls")) {
            if !urls.is_empty() && !urls.split(',').all(is_url) {
                problems.push(invalid(name, "etcd needs each URL as SCHEME://HOST:PORT"));
            }
        }
        let ignored = given.iter().filter_map(|(setting, value)| self.ignored(setting, value));
        problems.into_iter().map(Err).chain(ignored).collect()
    }

    /// Reports a setting that takes effect here, but whose variable or key etcd ignores. That is a
    /// problem if the setting decides who may connect (`admits`) and differs from its default.
    /// Flags are left out: etcd rejects a flag that it lacks, which `findings` reports itself.
    fn ignored(&self, setting: &Setting, value: &str) -> Option<Finding> {
        let (source, _) = self.given.all_sources.iter().find(|it| *it.1 == setting.name)?;
        let Treatment::Honoured { default, .. } = setting.treatment else { return None };
        let admits = setting.is_protection() || setting.name.starts_with("peer-skip-");
        if self.values.contains_key(setting.name) || source.starts_with("--") {
            None
        } else if admits && !["", default].contains(&value) {
            Some(Err(format!("etcd ignores {source}, so it would admit other clients or peers")))
        } else {
            Some(Ok(format!("etcd ignores {source}")))
        }
    }

    /// The rules for single values: a setting, whether its value breaks the rule, and the message.
    #[rustfmt::skip]
    fn value_rules(&self) -> [(&'static str, bool, &'static str); 13] {
        let (value, is_new) = (|name| self.value(name), self.release >= 6);
        let any = |name, is_bad: &dyn Fn(&str) -> bool| {
            !value(name).is_empty() && value(name).split(',').any(is_bad)
        };
        let is_not = |name, all: &[&str]| self.values.get(name).is_some_and(|it| !all.contains(it));
        let rule = |name, is_bad: &dyn Fn(&str) -> bool, why| (name, any(name, is_bad), why);
        let stages = ["write-only", "write-only-drop-data", "gone", if is_new { "write-only-skip-check" } else { "not-yet" }];
        // The rule for `v2-deprecation` applies only if no setting comes from a configuration file.
        // Of all sources, only the keys of a file start in lower case.
        let has_flags = self.given.all_sources.keys().all(|it| !it.starts_with(char::is_lowercase));
        [
            rule("force-new-cluster", &|it| it == "true", "etcd obeys it at every start, and removes all other members; remove it"),
            rule("auto-compaction-mode", &|it| it == "fit", "etcd lacks the mode fit; remove it, and set auto-compaction-retention unless a client compacts the history"),
            rule("auto-compaction-retention", &|it| it.parse::<i64>().is_err() && duration(it).is_none(), "etcd needs a number, or a duration in h, m and s"),
            rule("host-whitelist", &|it| it.trim() == "local", "etcd takes `local` for a host's name; list the names that clients use"),
            rule("cipher-suites", &|it| !has_cipher_suite(it), "etcd rejects unknown names, and spaces"),
            rule("feature-gates", &|it| !has_gate(self.release, it.split('=').next().unwrap_or(it).trim()), "etcd lacks one of these gates"),
            rule("compact-hash-check-time", &|it| it == "0", "etcd needs more than 0"),
            rule("max-concurrent-streams", &|it| it.parse::<u32>().is_err(), "etcd needs a number below 2^32"),
            rule("logger", &|it| it != "zap" && (self.release > 4 || it != "capnslog"), "etcd needs zap"),
            rule("discovery-fallback", &|it| it != "exit" && (is_new || it != "proxy"), "etcd needs exit"),
            rule("initial-cluster-state", &|it| !["new", "existing"].contains(&it), "etcd needs new or existing"),
            ("auto-compaction-mode", is_new && self.values.get("auto-compaction-mode") == Some(&""), "etcd rejects an empty value"),
            ("v2-deprecation", has_flags && is_not("v2-deprecation", &stages), "etcd lacks this stage; remove it"),
        ]
    }

    /// The rules for settings that depend on each other, in the form of `value_rules`.
    #[rustfmt::skip]
    fn combination_rules(&self) -> [(&'static str, bool, &'static str); 8] {
        let (has, is_on) = (|name| !self.value(name).is_empty(), |name| self.value(name) == "true");
        let option = |name, key: &str| {
            self.value(name).split(',').find_map(|it| it.trim().strip_prefix(key)?.strip_prefix('='))
        };
        let has_gate = |gate| option("feature-gates", gate).and_then(parse_flag) == Some(true);
        let bootstraps = ["initial-cluster", "discovery", "discovery-srv", "discovery-endpoints"];
        let outputs = Vec::from_iter(self.value("log-outputs").split(','));
        let files = outputs.iter().filter(|it| !["", "default", "stderr", "stdout"].contains(it));
        let mut keys = ["priv-key", "pub-key"].into_iter().filter_map(|it| option("auth-token", it));
        let is_unusable = option("auth-token", "sign-method").is_none() || keys.any(|it| File::open(it).is_err());
        let persists = is_on("enable-lease-checkpoint-persist") || has_gate("LeaseCheckpointPersist");
        [
            ("initial-cluster", bootstraps.into_iter().filter(|it| has(it)).count() > 1, "etcd takes either this or one kind of discovery"),
            ("discovery-token", has("discovery-token") != has("discovery-endpoints"), "etcd needs it together with discovery-endpoints"),
            ("cipher-suites", has("cipher-suites") && self.value("tls-min-version") == "TLS1.3", "etcd rejects it if only TLS 1.3 is on"),
            ("enable-v2", is_on("enable-v2") && !["", "not-yet"].contains(&self.value("v2-deprecation")), "etcd rejects it with this v2-deprecation"),
            ("log-outputs", outputs.len() > 1 && outputs.contains(&"default"), "etcd takes `default` only alone"),
            ("enable-log-rotation", is_on("enable-log-rotation") && files.count() != 1, "etcd needs exactly one file in log-outputs"),
            ("auth-token", self.value("auth-token").starts_with("jwt") && is_unusable, "etcd needs a sign-method, and key files that it can read"),
            ("enable-lease-checkpoint-persist", persists && !is_on("enable-lease-checkpoint") && !has_gate("LeaseCheckpoint"), "etcd needs lease checkpoints for it, and for its gate"),
        ]
    }
}

/// Whether etcd accepts a URL that this server accepts. etcd needs a port, and rejects any path,
/// even `/`.
fn is_url(url: &str) -> bool {
    let port = url.trim().rsplit_once(':').and_then(|(_, port)| port.parse::<u16>().ok());
    port.is_some() || url.trim().starts_with("unix")
}
