//! Lists the differences that clients will notice after the *switch*, when this server replaces a
//! running etcd. `gryadka-etcd --rehearse` probes that etcd with `open_calls`, and adds the lines
//! from `changes` to its report.

use client::Security;
use client::v3::{Client, Status, etcd_error};
use etcd_proto::{
    Error, LeaseKeepAliveRequest, LeaseLeasesRequest, LeaseTimeToLiveRequest, StatusRequest,
};

/// What a rehearsal has found out about the running etcd.
pub struct Observed {
    /// Such as `3.5.16`.
    pub version: String,
    pub requires_logins: bool,
    /// The calls that it serves without a valid login, although it requires logins.
    pub open_calls: Vec<&'static str>,
}

/// Finds the calls that etcd serves without a valid login. That varies between its patch releases,
/// so it is tried with an invalid token, which overrides a certificate. Only reads are tried.
pub async fn open_calls(url: &str, security: &Security) -> Result<Vec<&'static str>, Status> {
    let client = Client::connect_with(url, &Security { token: None, ..security.clone() }).await?;
    let client = client.with_metadata("token", "invalid");
    // No lease has the ID 0.
    let renewal = async { client.open(LeaseKeepAliveRequest { id: 0 }).await?.next().await };
    let errors = [
        (renewal.await.err(), "renewing a lease"),
        (client.call(LeaseTimeToLiveRequest::default()).await.err(), "reading a lease's TTL"),
        // etcd began to require a login for all these calls in the same releases, so one call
        // stands for all.
        (
            client.call(LeaseLeasesRequest {}).await.err(),
            "granting, revoking and listing leases, compacting, listing alarms",
        ),
        (client.call(StatusRequest {}).await.err(), "reading a member's status"),
    ];
    let mut open = Vec::new();
    for (error, calls) in errors {
        match error {
            None => open.push(calls),
            Some(status) if etcd_error(&status) == Error::InvalidAuthToken => {}
            Some(status) => return Err(status),
        }
    }
    Ok(open)
}

/// Describes each change. `reported` is the version that the member will report.
pub fn changes(
    Observed { version, requires_logins, open_calls }: &Observed,
    reported: &str,
) -> Vec<String> {
    // A release is a version without its patch number, such as `3.5`.
    let release = |version: &str| version.rsplit_once('.').map(|(release, _)| release.to_owned());
    let theirs = release(version).unwrap_or_default();
    let all = [
        (true, "the cluster ID and the results of `etcdctl endpoint hashkv` will change".into()),
        (
            release(reported) != release(version),
            format!(
                "clients will see version {reported} instead of {version}; if one needs the old \
                 release, set GRYADKA_REPORTED_VERSION={theirs}"
            ),
        ),
        (
            theirs == "3.7",
            format!(
                "a range with keys_only will show each key's lease, which etcd {version} omits"
            ),
        ),
        (
            *requires_logins,
            "etcd's tokens will become invalid, so clients with a password must log in again"
                .into(),
        ),
        (
            !open_calls.is_empty(),
            format!(
                "these calls will need a valid login, which etcd {version} does not ask for: {}",
                open_calls.join(", ")
            ),
        ),
    ];
    all.into_iter().filter_map(|(applies, line)| applies.then_some(line)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_changes_of_this_etcd_are_named() {
        let named = |version: &str, requires_logins, open_calls: &[&'static str]| {
            let observed = Observed {
                version: version.into(),
                requires_logins,
                open_calls: open_calls.into(),
            };
            let text = changes(&observed, "3.7.4").join("\n");
            ["REPORTED_VERSION=3.5", "keys_only", "tokens", "valid login"]
                .map(|it| text.contains(it))
        };
        assert_eq!(named("3.5.16", false, &[]), [true, false, false, false]);
        assert_eq!(named("3.5.16", true, &["renewing a lease"]), [true, false, true, true]);
        assert_eq!(named("3.7.1", true, &[]), [false, true, true, false]);
    }
}
