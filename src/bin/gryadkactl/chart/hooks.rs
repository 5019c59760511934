//! The Helm hooks, which are jobs. `prepare` runs before a change: it rejects an unsafe one, and
//! removes members whose pods the change would delete. `apply` runs after it, and makes the members
//! match the Helm values. Both act through a `Reconciler`, on the decisions of [`helm_rollout`].
//!
//! A `Release` is the Helm release, but in `finished_release`, the word means a version of gryadka.
//! A release's *identity* is its protocol and whether it has TLS, and `values` is a digest of its
//! Helm values. `replicas` is the count in those values. `rendered_replicas` is the count in the
//! new manifest, which is higher if the scale-down is left to `apply`.

use std::time::Duration;

use cli::helm_rollout::{
    AttemptedSteps, Change, DesiredState, Facts, GRACE_PERIOD, Ordinal, Step, Verdict,
};
use cli::{check_release, helm_rollout, say};
use client::Operator;
use futures::future::join_all;
use structopt::StructOpt;
use tokio::time::{Instant, sleep};

use super::attempts::{POLL, Result, within};
use super::caspaxos_users;
use super::reconciler::Reconciler;
use super::release::{MAX_REPLICAS, REQUEST_TIMEOUT, Release, requires_login};

/// Reject a change that the cluster cannot make. It has the installed release's settings
#[derive(StructOpt)]
pub struct Prepare {
    /// The installed release's protocol and TLS, its volumes, and whether it has users
    installed_identity: String,
    installed_storage: String,
    #[structopt(parse(try_from_str))]
    had_users: bool,
    /// The new release's arguments
    rendered_replicas: Ordinal,
    wait_seconds: u64,
    identity: String,
    _image: String,
    storage: String,
    replicas: Ordinal,
    values: String,
    /// The digest of all values but replicas, from a tool that cannot see the running StatefulSet
    other_values: Option<String>,
}

/// Make the members match the values
#[derive(StructOpt)]
pub struct Apply {
    replicas: Ordinal,
    wait_seconds: u64,
    min_ready_seconds: u64,
    finished_release: String,
    /// The digest of the values
    values: String,
}

pub async fn prepare(release: &Release, arguments: Prepare) -> Result {
    let Prepare { rendered_replicas, had_users, replicas, .. } = arguments;
    let service = Operator::new(&release.service());
    if let Ok(version) = service.get("/version", REQUEST_TIMEOUT).await {
        check_release(service.url(), &version)?;
    }
    let mut reconciler = Reconciler::new(release, replicas, arguments.wait_seconds);
    // Check root's password only if the Secret has files. A missing optional Secret mounts empty.
    if release
        .passwords()
        .read_dir()
        .is_ok_and(|mut it| it.any(|it| it.is_ok_and(|it| it.path().is_file())))
    {
        release.password("root")?;
    }
    // Give up field ownership of `replicas`, which would block Helm's next apply.
    let disown = async || match reconciler.kubernetes.stateful_set().await? {
        Some(set) if set.owns_replicas() => {
            reconciler.kubernetes.disown_replicas(&set).await.map(|()| Some(set))
        }
        set => Ok(set),
    };
    let set = within(GRACE_PERIOD, disown).await?;
    if set.as_ref().is_some_and(|set| set.has_values(&arguments.values)) {
        // The new values are applied already, so there is nothing to prepare. That happens with
        // `kubectl apply`, which runs this hook after the change, alongside the `apply` hook.
        return Ok(());
    }
    let mut change = Change {
        identity: (arguments.installed_identity, arguments.identity),
        changes_storage: set.is_some() && arguments.installed_storage != arguments.storage,
        had_users,
        requires_login: None,
        rendered_replicas,
        changes_more: set
            .as_ref()
            .zip(arguments.other_values)
            .is_some_and(|(set, it)| !set.has_other_values(&it)),
    };
    // `check_change` rejects a change of protocol, TLS or storage, and the removal of users that
    // are in effect, which `requires_login` probes. A scale-down needs a quorum and healthy
    // remaining members, so only it needs `facts`. If applying it would delete members' pods, it is
    // rejected when other values change too (`changes_more`), as these could fail after the members
    // have left. A pod may just be restarting, so `RejectUnlessMended` is retried for a while.
    let deadline = Instant::now() + reconciler.wait.min(GRACE_PERIOD);
    loop {
        if !reconciler.wanted.kind.has_users {
            change.requires_login = requires_login(&service).await;
        }
        let facts = match set.as_ref().is_some_and(|it| replicas < it.replicas()) {
            true => reconciler.survey_with_retry().await?.facts,
            false => Facts::default(),
        };
        match helm_rollout::check_change(&reconciler.wanted, &change, &facts) {
            Verdict::Accept => return Ok(()),
            Verdict::RemoveFirst => break,
            Verdict::RejectUnlessMended(_) if Instant::now() < deadline => sleep(POLL).await,
            Verdict::Reject(why) | Verdict::RejectUnlessMended(why) => return Err(why),
        }
    }
    // The change would delete members' pods, so remove those members from the cluster now. Then
    // wait for a quorum, and on CASPaxos re-replicate the keys (a *rescan*).
    let decide = |wanted: &DesiredState, facts: &Facts, tried: &AttemptedSteps| {
        let unfinished = match facts.members.are_confirmed {
            true => facts.members.needs_rescan.then_some(Step::Rescan),
            false => Some(Step::Wait("the cluster has no quorum".into())),
        };
        helm_rollout::next_removal(wanted, rendered_replicas, facts, tried)
            .or(unfinished)
            .unwrap_or(Step::Done)
    };
    reconciler.run(None, decide).await.map(drop)
}

pub async fn apply(release: &Release, arguments: Apply) -> Result {
    let mut reconciler = Reconciler::new(release, arguments.replicas, arguments.wait_seconds);
    reconciler.wanted.min_ready = Duration::from_secs(arguments.min_ready_seconds);
    reconciler.wanted.finished_release = arguments.finished_release;
    if reconciler.wanted.kind.has_users {
        // Validate the users first. A CASPaxos node ignores invalid ones, but could not restart.
        release.password("root")?;
        release.users()?.iter().try_for_each(|user| release.password(&user.name).map(drop))?;
        if !release.is_raft() {
            caspaxos_users::write(release)?;
        }
    }
    let is_applied = async || match reconciler.kubernetes.stateful_set().await? {
        Some(set) if set.has_values(&arguments.values) => Ok(()),
        _ => Err("the StatefulSet does not have these values, so no member was changed".into()),
    };
    within(reconciler.wait.min(GRACE_PERIOD), is_applied).await?;
    if reconciler.wanted.kind.has_users && !release.is_raft() {
        // Reading the members may need root's new password, so have the pods refresh their Secrets.
        // A failure here only delays the refresh.
        join_all((0..MAX_REPLICAS).map(|n| reconciler.kubernetes.refresh_mounts(n))).await;
    }
    let facts = reconciler.run(Some(&arguments.values), helm_rollout::next_step).await?;
    let (releases, finished) = (
        Vec::from_iter(facts.versions().iter().map(|it| &*it.0)),
        &reconciler.wanted.finished_release,
    );
    if !finished.is_empty() && releases.iter().any(|it| it != finished) {
        let releases = releases.join(" and ");
        say(&format!(
            "the feature level stays: finishUpgrade is {finished}, and the members run {releases}"
        ));
    }
    say(&format!("all {} members are healthy", arguments.replicas));
    Ok(())
}
