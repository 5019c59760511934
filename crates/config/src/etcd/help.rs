//! The output of `--help` and `--version`.

use std::fmt::Write;

use crate::ReportedVersion;

use crate::etcd::table::{NO_DISCOVERY, SETTINGS, Treatment};
use crate::etcd::values::Kind;

const INTRODUCTION: &str = "\
Run a member of a Raft cluster with etcd's settings and data directory.

USAGE:
    gryadka-etcd [--FLAG=VALUE]...
    gryadka-etcd --check [--FLAG=VALUE]...
    gryadka-etcd --rehearse [--FLAG=VALUE]...
    gryadka-etcd --check-return[=RELEASE] [--FLAG=VALUE]...
    gryadka-etcd snapshot save FILE [--FLAG=VALUE]...
    gryadka-etcd snapshot restore FILE [--drop-later-writes] [--FLAG=VALUE]...
    gryadka-etcd undo-conversion [--FLAG=VALUE]...

--check lists what would stop a switch from etcd or behave differently. It
changes nothing, and etcd may be running. --rehearse also converts a snapshot
of the running etcd in a scratch directory, verifies it, and predicts the
downtime. It logs in with etcdctl's variables. --check-return checks the way
back to a RELEASE of etcd such as 3.5, while this member serves. The default is
the release of the etcd in PATH or, without one, all from 3.5 to 3.7.

snapshot save writes what a stopped member holds, with as much history as fits
etcd's quota. snapshot restore turns a stopped member's directory into one that
etcd starts from. It refuses if the member has writes that FILE lacks, unless
all members get --drop-later-writes. undo-conversion gives etcd its files back
if the new cluster has never served. Give each command the member's usual flags.

Each flag is also a variable (--data-dir is ETCD_DATA_DIR) and a key of
--config-file, where TLS settings belong in client-transport-security and
peer-transport-security. Any flag may have the prefix experimental-. Lists are
separated by commas. If etcd lacks a flag, its variable may also begin with
GRYADKA_. See docs/etcd/settings.md.
";

const END: &str = "
EXAMPLES:
    gryadka-etcd
        runs a single member that serves clients at http://localhost:2379
    gryadka-etcd --config-file /etc/etcd/etcd.yaml
        runs in place of etcd, and converts its data at the first start

EXIT CODES:
    0   clean shutdown, or removed from the cluster
    1   failed to run, or a check found a problem
    2   invalid or unsupported settings
    69  self-repair has failed too often
    70  a consensus or storage invariant was violated
    74  disk failure";

/// The text of `--version`. Deployment tools read the first line to learn which API they get.
pub fn version(reported: ReportedVersion, own: &str) -> String {
    format!("etcd Version: {reported}\ngryadka Version: {own}")
}

pub fn help() -> String {
    let [mut honoured, mut needless, mut rejected] = [const { String::new() }; 3];
    for setting in SETTINGS {
        let (section, mut text) = match setting.treatment {
            Treatment::Honoured { default: "", help } => (&mut honoured, help.to_owned()),
            Treatment::Honoured { default, help } => {
                (&mut honoured, format!("{help} (default: {default})"))
            }
            Treatment::Needless(why) => (&mut needless, why.to_owned()),
            Treatment::Rejected { why, .. } => (&mut rejected, why.to_owned()),
            Treatment::Discovery => (&mut rejected, NO_DISCOVERY.to_owned()),
        };
        text.extend(setting.is_added.then_some("; etcd lacks this flag"));
        let value = match setting.kind {
            Kind::Bool => "",
            Kind::Count | Kind::Signed => " N",
            Kind::Time => " DURATION",
            Kind::Text => " VALUE",
        };
        writeln!(section, "    --{}{value}", setting.name).expect("it is a string");
        section.push_str(&wrapped(&text));
    }
    format!(
        "gryadka-etcd {}\n{INTRODUCTION}\nOPTIONS:\n{honoured}\nACCEPTED WITHOUT EFFECT:\n{needless}\n\
         REJECTED:\n{rejected}{END}",
        env!("CARGO_PKG_VERSION")
    )
}

fn wrapped(text: &str) -> String {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split(' ') {
        match lines.last_mut().filter(|line| line.len() + word.len() < 80) {
            Some(line) => line.extend([" ", word]),
            None => lines.push(format!("        {word}")),
        }
    }
    lines.join("\n") + "\n"
}
