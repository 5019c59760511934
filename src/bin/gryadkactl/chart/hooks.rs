//! The Helm hooks, which are jobs. `prepare` runs before a change: it rejects an unsafe one, and
//! removes members whose pods the change would delete. `apply` runs after it, and makes the members
//! match the Helm values. Both use `Hook::run`, a loop that reads the cluster's state (a *survey*)
//! and executes the step that [`helm_rollout`] chooses. A `Release` is the Helm release. In
//! `finished_release` and in a pod's `version`, the word means a version of gryadka.

use std::collections::BTreeMap;
use std::time::Duration;

use cli::helm_rollout::{
    AttemptedSteps, Change, DesiredState, Facts, GRACE_PERIOD, Ordinal, Reason, Step, Verdict,
};
use cli::{check_release, helm_rollout, say};
use client::Operator;
use futures::future::join_all;
use serde_json::Value;
use structopt::StructOpt;
use tokio::time::{Instant, sleep};

use super::attempts::{POLL, Result, within};
use super::kubernetes::{self, Kubernetes, StatefulSet};
use super::members::{self, View};
use super::release::{MAX_REPLICAS, Release, TIMEOUT, is_ready, requires_login};
use super::{caspaxos_users, users};

/// How long a Service may take to stop sending connections to a pod.
const SERVICE_DELAY: Duration = Duration::from_secs(3);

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

struct Hook<'a> {
    release: &'a Release,
    kubernetes: Kubernetes<'a>,
    wanted: DesiredState,
    /// How long the hook waits for progress before it fails.
    wait: Duration,
    /// For each pod: its `kubernetes::incarnation` and health, and when this pair was first seen.
    seen: BTreeMap<Ordinal, ((String, bool), Instant)>,
}

/// One reading of the StatefulSet, its pods and the membership, with the `facts` derived from them.
struct Survey {
    facts: Facts,
    set: StatefulSet,
    pods: Vec<Value>,
    view: Result<View>,
}

pub async fn prepare(release: &Release, arguments: Prepare) -> Result {
    let Prepare { rendered_replicas, had_users, replicas, .. } = arguments;
    let service = Operator::new(&release.service());
    if let Ok(version) = service.get("/version", TIMEOUT).await {
        check_release(service.url(), &version)?;
    }
    let mut hook = Hook::new(release, replicas, arguments.wait_seconds);
    // Check root's password only if the Secret has files. A missing optional Secret mounts empty.
    if release
        .passwords()
        .read_dir()
        .is_ok_and(|mut it| it.any(|it| it.is_ok_and(|it| it.path().is_file())))
    {
        release.password("root")?;
    }
    // Give up field ownership of `replicas`, which would block Helm's next apply.
    let disown = async || match hook.kubernetes.stateful_set().await? {
        Some(set) if set.owns_replicas() => {
            hook.kubernetes.disown_replicas(&set).await.map(|()| Some(set))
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
    // Judge the change. Some reasons for a rejection may pass, so retry those until the deadline.
    let deadline = Instant::now() + hook.wait.min(GRACE_PERIOD);
    loop {
        if !hook.wanted.kind.has_users {
            change.requires_login = requires_login(&service).await;
        }
        let facts = match set.as_ref().is_some_and(|it| replicas < it.replicas()) {
            true => hook.survey_with_retry().await?.facts,
            false => Facts::default(),
        };
        match helm_rollout::check_change(&hook.wanted, &change, &facts) {
            Verdict::Accept => return Ok(()),
            Verdict::RemoveFirst => break,
            Verdict::RejectUnlessMended(_) if Instant::now() < deadline => sleep(POLL).await,
            Verdict::Reject(why) | Verdict::RejectUnlessMended(why) => return Err(why),
        }
    }
    // The change would delete members' pods, so remove those members from the cluster now.
    let decide = |wanted: &DesiredState, facts: &Facts, tried: &AttemptedSteps| {
        let unfinished = match facts.members.are_confirmed {
            true => facts.members.needs_rescan.then_some(Step::Rescan),
            false => Some(Step::Wait("the cluster has no quorum".into())),
        };
        helm_rollout::next_removal(wanted, rendered_replicas, facts, tried)
            .or(unfinished)
            .unwrap_or(Step::Done)
    };
    hook.run(None, decide).await.map(drop)
}

pub async fn apply(release: &Release, arguments: Apply) -> Result {
    let mut hook = Hook::new(release, arguments.replicas, arguments.wait_seconds);
    hook.wanted.min_ready = Duration::from_secs(arguments.min_ready_seconds);
    hook.wanted.finished_release = arguments.finished_release;
    if hook.wanted.kind.has_users {
        // Validate the users first. A CASPaxos node ignores invalid ones, but could not restart.
        release.password("root")?;
        release.users()?.iter().try_for_each(|user| release.password(&user.name).map(drop))?;
        if !release.is_raft() {
            caspaxos_users::write(release)?;
        }
    }
    let is_applied = async || match hook.kubernetes.stateful_set().await? {
        Some(set) if set.has_values(&arguments.values) => Ok(()),
        _ => Err("the StatefulSet does not have these values, so no member was changed".into()),
    };
    within(hook.wait.min(GRACE_PERIOD), is_applied).await?;
    if hook.wanted.kind.has_users && !release.is_raft() {
        // Reading the members may need root's new password, so have the pods refresh their Secrets.
        // A failure here only delays the refresh.
        join_all((0..MAX_REPLICAS).map(|n| hook.kubernetes.refresh_mounts(n))).await;
    }
    let facts = hook.run(Some(&arguments.values), helm_rollout::next_step).await?;
    let (releases, finished) =
        (Vec::from_iter(facts.versions().iter().map(|it| &*it.0)), &hook.wanted.finished_release);
    if !finished.is_empty() && releases.iter().any(|it| it != finished) {
        let releases = releases.join(" and ");
        say(&format!(
            "the feature level stays: finishUpgrade is {finished}, and the members run {releases}"
        ));
    }
    say(&format!("all {} members are healthy", arguments.replicas));
    Ok(())
}

impl<'a> Hook<'a> {
    fn new(release: &'a Release, replicas: Ordinal, wait_seconds: u64) -> Self {
        let wanted = DesiredState {
            name: release.name.clone(),
            kind: release.kind(),
            replicas,
            ..DesiredState::default()
        };
        let (kubernetes, wait) = (Kubernetes(release), Duration::from_secs(wait_seconds));
        Hook { release, kubernetes, wanted, wait, seen: BTreeMap::new() }
    }

    /// Executes the steps that `decide` chooses, until it is done or no new step has succeeded for
    /// `wait`. Fails if the StatefulSet stops having `values`, the digest of the Helm values.
    async fn run(
        &mut self,
        values: Option<&str>,
        decide: impl Fn(&DesiredState, &Facts, &AttemptedSteps) -> Step,
    ) -> Result<Facts> {
        let id = format!("{:016x}", rand::random::<u64>());
        within(GRACE_PERIOD, async || self.kubernetes.claim(&id).await).await?;
        let (mut tried, mut deadline) = (AttemptedSteps::new(), Instant::now() + self.wait);
        loop {
            let survey = self.survey_with_retry().await?;
            // Stop if a later upgrade has begun, because a hook outlives Helm's wait for it.
            if !survey.set.is_claimed_by(&id) || values.is_some_and(|it| !survey.set.has_values(it))
            {
                return Err("a later upgrade has taken over".into());
            }
            let problem = match decide(&self.wanted, &survey.facts, &tried) {
                Step::Done => return Ok(survey.facts),
                Step::Fail(why) => return Err(why),
                Step::Wait(why) => match &survey.view {
                    Err(cause) => format!("{why}: {cause}"),
                    Ok(_) => why,
                },
                step => {
                    // Only a step's first success counts as progress, and extends the deadline.
                    let result = self.execute(&step, &survey, !tried.contains_key(&step)).await;
                    if tried.insert(step, result.is_ok()) != Some(true) && result.is_ok() {
                        deadline = Instant::now() + self.wait;
                        continue;
                    }
                    result
                        .err()
                        .unwrap_or_else(|| "a step had to be repeated again and again".into())
                }
            };
            if Instant::now() >= deadline {
                survey.pods.iter().filter_map(kubernetes::describe).for_each(|line| say(&line));
                if self.release.restores && !survey.facts.members.are_confirmed {
                    say("if the cluster still waits for its restore, see the restore's job");
                }
                return Err(problem);
            }
            sleep(POLL).await;
        }
    }

    /// Surveys the cluster, and fills in how long each pod has had its current process and health.
    async fn survey_with_retry(&mut self) -> Result<Survey> {
        let mut survey = within(self.wait, async || self.survey().await).await?;
        for ((n, pod), json) in (0..).zip(&mut survey.facts.pods).zip(&survey.pods) {
            let state = (kubernetes::incarnation(json), pod.is_healthy);
            let before = self.seen.get(&n).filter(|(before, _)| *before == state);
            let began = before.map_or_else(Instant::now, |(_, began)| *began);
            pod.since = began.elapsed();
            self.seen.insert(n, (state, began));
        }
        Ok(survey)
    }

    async fn survey(&self) -> Result<Survey> {
        let (release, kubernetes) = (self.release, &self.kubernetes);
        let set = kubernetes.stateful_set().await?.ok_or("the StatefulSet does not exist")?;
        let revision = set.revision().ok_or("Kubernetes has not processed the StatefulSet")?;
        let read_pod = async |n| {
            let json = if n < set.replicas() { kubernetes.pod(n).await? } else { Value::Null };
            let mut pod = kubernetes::parse_pod(&json, Some(revision));
            if pod.is_running {
                pod.is_healthy = is_ready(&release.url(n)).await;
                let version = Operator::new(&release.url(n))
                    .get("/version", TIMEOUT)
                    .await
                    .unwrap_or_default();
                pod.cluster = version["clusterId"].as_str().map(String::from);
                pod.version =
                    version["gryadka"].as_str().map(String::from).zip(version["wire"].as_u64());
            }
            Result::Ok((json, pod))
        };
        let found = join_all((0..MAX_REPLICAS).map(read_pod)).await.into_iter();
        let (pods, mut parsed): (Vec<_>, Vec<_>) = found.collect::<Result<_>>()?;
        // Read the members from the lowest pod possible: it is the last to leave, so changes are
        // sent to it too. Prefer a list that a quorum confirms, and fall back to a pod's own.
        let mut view = Err("no pod is running".into());
        for are_confirmed in [true, false] {
            for (n, pod) in (0..).zip(&parsed) {
                if view.is_err() && pod.version.is_some() && (pod.is_healthy || !are_confirmed) {
                    view = members::read(release, n, are_confirmed).await;
                }
            }
        }
        let mut members = view.as_ref().map(|it| it.members.clone()).unwrap_or_default();
        members.all.retain(|n| *n < MAX_REPLICAS);
        // Volume sizes matter only if a member is still to be added.
        if members.are_confirmed && (0..self.wanted.replicas).any(|n| !members.all.contains(&n)) {
            for (n, pod) in (0..set.replicas()).zip(&mut parsed) {
                pod.claim_bytes =
                    kubernetes::bytes(&kubernetes.claimed_size(n).await.unwrap_or_default());
            }
        }
        let replicas = set.replicas().min(MAX_REPLICAS);
        let facts = Facts { replicas, owns_replicas: set.owns_replicas(), pods: parsed, members };
        Ok(Survey { facts, set, pods, view })
    }

    /// Executes one step. It is announced only if `is_new`, so that retries are not printed.
    async fn execute(&self, step: &Step, survey: &Survey, is_new: bool) -> Result {
        let (release, kubernetes) = (self.release, &self.kubernetes);
        let view = survey.view.as_ref().map_err(Clone::clone);
        let announce = |line: String| is_new.then(|| say(&line));
        match *step {
            Step::Scale(replicas) => {
                announce(format!("scaling the StatefulSet to {replicas} pods"));
                kubernetes.scale(replicas).await
            }
            Step::DisownReplicas => kubernetes.disown_replicas(&survey.set).await,
            Step::Serve(n, serves) => {
                kubernetes.set_serving(n, serves).await?;
                sleep(if serves { Duration::ZERO } else { SERVICE_DELAY }).await;
                Ok(())
            }
            Step::Replace(n, reason) => {
                announce(format!("replacing {}, {}", release.pod(n), explain(reason)));
                let replaced = self.replace(n, &survey.pods[n as usize], reason).await;
                replaced.map_err(|why| format!("{} was not replaced: {why}", release.pod(n)))
            }
            Step::Enlarge(n, like) => {
                let size = kubernetes.claimed_size(like).await?;
                announce(format!("enlarging the volume of {} to {size}", release.pod(n)));
                kubernetes
                    .claim_size(n, size)
                    .await
                    .inspect_err(|why| say(&format!("warning: {why}")))
            }
            Step::ApplyUsers => {
                let applied = users::apply(release, &view?.url).await;
                applied.map_err(|why| format!("the users were not updated: {why}"))
            }
            Step::ConfirmUsers(n) => {
                let version = survey.facts.pods[n as usize].version.as_ref();
                let has_hooks_tools = kubernetes::copies_tools(&survey.pods[n as usize])
                    || version.is_none_or(|(release, _)| release == env!("CARGO_PKG_VERSION"));
                caspaxos_users::confirm(release, n, has_hooks_tools).await
            }
            Step::Add(n) => {
                announce(format!("adding {} to the members", release.pod(n)));
                let added = members::add(release, view?, n).await;
                added.map_err(|why| format!("{} was not added: {why}", release.pod(n)))
            }
            Step::Remove(n) => {
                announce(format!("removing {} from the members", release.pod(n)));
                let removed = members::remove(release, view?, n).await;
                removed.map_err(|why| format!("{} was not removed: {why}", release.pod(n)))
            }
            Step::Rescan => members::change_acceptors(release, view?, "rescan", None).await,
            Step::FinishUpgrade => {
                release.run(0..self.wanted.replicas, &["upgrade", "finish"]).await
            }
            Step::Wait(_) | Step::Fail(_) | Step::Done => Ok(()),
        }
    }

    async fn replace(&self, n: Ordinal, pod: &Value, reason: Reason) -> Result {
        self.kubernetes.delete_pod(n, pod, reason == Reason::Update { evicts: true }).await?;
        let has_successor = async || match &self.kubernetes.pod(n).await?["metadata"]["uid"] {
            uid if uid.is_null() || *uid == pod["metadata"]["uid"] => {
                Err("it has no successor".into())
            }
            _ => Ok(()),
        };
        within(self.wait, has_successor).await
    }
}

fn explain(reason: Reason) -> &'static str {
    match reason {
        Reason::IsDown => "which is outdated and does not run",
        Reason::NoneIsReady => "which is outdated, because no pod is ready",
        Reason::HasLeftovers => "which may run on the data of a former member",
        Reason::MovesClients => "so that its clients move to the others",
        Reason::Update { .. } => "which is outdated",
    }
}
