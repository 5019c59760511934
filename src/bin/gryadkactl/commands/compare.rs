//! `gryadkactl compare`: lists the differences between two clusters or snapshots.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;
use cli::{Operand, Timeouts, boxed, is_stream, output_failure};
use client::Security;
use config::EXIT_BAD_CONFIG;
use gryadka::process::{fail, parse_duration};
use structopt::StructOpt;

use super::keys::duration_variable;
use super::v3_options::bytes;
use crate::connection::address::Address;
use crate::connection::credentials::Credentials;
use crate::connection::nodes::Nodes;
use crate::connection::variables::Effect;
use crate::runtime;

/// List the keys, leases, users and roles in which two clusters or snapshots differ
///
/// A cluster is read at the revision of the file that it is compared with. Two files, or two
/// different clusters, are each read at their latest. Leases, users and roles have no history, so
/// those that may have changed since then are listed apart, and do not count as differences.
/// v2 and Redis keys are read as they are now, and each change of one counts.
#[derive(StructOpt)]
#[structopt(after_help = "EXAMPLES:
    gryadkactl compare before.db 127.0.0.1:2379
    gryadkactl compare before.db back.db --rev 1042
    gryadkactl compare https://etcd-1:2379 https://m1:2379 --prefix /registry/

EXIT CODES:
    0  there are no differences
    1  there are differences
    2  a side cannot be read, its revision has been compacted, or an argument
       is invalid")]
pub struct Arguments {
    /// A snapshot or backup file, or comma-separated client addresses of etcd or gryadka
    #[structopt(name = "A", parse(from_os_str))]
    a: OsString,
    /// The other side, in the same form
    #[structopt(name = "B", parse(from_os_str))]
    b: OsString,
    /// Compare only the keys that start with PREFIX, and their leases
    #[structopt(long, value_name = "PREFIX", parse(from_os_str = bytes))]
    prefix: Option<Bytes>,
    /// Read both sides at revision N; with 0, read each at its latest
    #[structopt(long, value_name = "N")]
    rev: Option<u64>,
    /// Leave out the v2 and Redis keys, which a snapshot does not have
    #[structopt(long)]
    v3_only: bool,
    #[structopt(flatten)]
    credentials: Credentials,
    /// The CA certificate for B, if it differs
    #[structopt(long, value_name = "FILE", parse(from_os_str))]
    b_cacert: Option<PathBuf>,
    /// The client certificate for B, if it differs
    #[structopt(long, value_name = "FILE", parse(from_os_str), requires = "b-key")]
    b_cert: Option<PathBuf>,
    /// The private key of that certificate
    #[structopt(long, value_name = "FILE", parse(from_os_str), requires = "b-cert")]
    b_key: Option<PathBuf>,
    /// The login for B, if it differs
    #[structopt(long, value_name = "NAME[:PASSWORD]")]
    b_user: Option<String>,
    /// How long a member may take to respond (default: ETCDCTL_COMMAND_TIMEOUT, or 5s)
    #[structopt(long, alias = "timeout", value_name = "TIME", parse(try_from_str = parse_duration))]
    command_timeout: Option<Duration>,
}

/// Opens one side of the comparison. An existing file takes precedence over an address with the
/// same spelling. `request` is the request timeout.
async fn operand(word: OsString, credentials: Credentials, request: Duration) -> Operand {
    let path = Path::new(&word);
    if is_stream(path) || path.exists() {
        return Operand::File(word.into());
    }
    let text = word.to_string_lossy();
    let addresses = text.split(',').map(str::parse).collect::<Result<Vec<Address>, _>>();
    let Ok(addresses) = addresses else {
        fail(EXIT_BAD_CONFIG, format!("{text:?} is neither an existing file nor HOST:PORT"))
    };
    let timeouts = Timeouts { dial: Timeouts::default().dial.min(request), request };
    let settings = Nodes::at(addresses, credentials).settings_with(Effect::Reads, timeouts);
    let cluster = settings.open().await.unwrap_or_else(|error| fail(EXIT_BAD_CONFIG, error));
    // Use the process's certificates, because `open` installs some if it finds that TLS is needed.
    Operand::member_of(&cluster, Security { tls: Security::tls_of_process(), ..settings.security })
}

/// Compares, and exits as diff does.
pub fn run(arguments: Arguments) -> ! {
    let Arguments { a, b, prefix, rev, credentials, b_cacert, b_cert, b_key, b_user, .. } =
        arguments;
    let timeout =
        arguments.command_timeout.or_else(|| duration_variable("ETCDCTL_COMMAND_TIMEOUT"));
    let timeout = timeout.unwrap_or(Operand::REQUEST_TIMEOUT);
    let of_b = credentials.clone().replaced_by(b_cacert, b_cert.zip(b_key), b_user);
    let done = async {
        let operands = [operand(a, credentials, timeout).await, operand(b, of_b, timeout).await];
        let revision = rev.map(|it| it.try_into().unwrap_or(i64::MAX));
        let prefix = prefix.unwrap_or_default();
        let is_same = boxed::compare(operands, prefix, revision, arguments.v3_only).await?;
        match output_failure() {
            Some(error) => Err(format!("the output cannot be written: {error}")),
            None if is_same => Ok(()),
            None => std::process::exit(1),
        }
    };
    runtime::run(done, |_| EXIT_BAD_CONFIG, "interrupted")
}
