//! The loop that both Helm hooks run: it reads the cluster's state (a *survey*), and executes the
//! `Step` that the hook chooses for these `Facts`, until nothing is left to do. Start at
//! `Reconciler::run`. The decisions are in `cli::helm_rollout`.
//!
//! A `Release` is the Helm release, but in a pod's `version`, the word means a version of gryadka.
//! An `Ordinal` is a pod's number in the StatefulSet. A hook *claims* the StatefulSet, so that the
//! hook of an earlier upgrade stops.

use std::collections::BTreeMap;
use std::time::Duration;

use cli::helm_rollout::{AttemptedSteps, DesiredState, Facts, GRACE_PERIOD, Ordinal, Reason, Step};
use cli::say;
use client::Operator;
use futures::future::join_all;
use serde_json::Value;
use tokio::time::{Instant, sleep};

use super::attempts::{POLL, Result, within};
use super::kubernetes::{self, Kubernetes, StatefulSet};
use super::members::{self, View};
use super::release::{MAX_REPLICAS, REQUEST_TIMEOUT, Release, is_ready};
use super::{caspaxos_users, users};

/// How long a Service may take to stop sending connections to a pod.
const SERVICE_DELAY: Duration = Duration::from_secs(3);

pub struct Reconciler<'a> {
    release: &'a Release,
    pub kubernetes: Kubernetes<'a>,
    pub wanted: DesiredState,
    /// How long the hook waits for progress before it fails.
    pub wait: Duration,
    seen: BTreeMap<Ordinal, SeenPod>,
}

/// A pod's process and health, and since when it has had both.
struct SeenPod {
    incarnation: String,
    is_healthy: bool,
    since: Instant,
}

/// One reading of the StatefulSet, its pods and the membership, with the `facts` derived from them.
pub struct Survey {
    pub facts: Facts,
    set: StatefulSet,
    pods: Vec<Value>,
    view: Result<View>,
}

impl<'a> Reconciler<'a> {
    pub fn new(release: &'a Release, replicas: Ordinal, wait_seconds: u64) -> Self {
        let wanted = DesiredState {
            name: release.name.clone(),
            kind: release.kind(),
            replicas,
            ..DesiredState::default()
        };
        let (kubernetes, wait) = (Kubernetes(release), Duration::from_secs(wait_seconds));
        Reconciler { release, kubernetes, wanted, wait, seen: BTreeMap::new() }
    }

    /// Executes the steps that `decide` chooses, until it is done or no new step has succeeded for
    /// `wait`. Fails if the StatefulSet stops having `values`, the digest of the Helm values.
    pub async fn run(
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
                    // `tried` has whether each step's last attempt succeeded. A success extends the
                    // deadline unless it repeats a success, so a step without effect times out.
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
    pub async fn survey_with_retry(&mut self) -> Result<Survey> {
        let mut survey = within(self.wait, async || self.survey().await).await?;
        for ((n, pod), json) in (0..).zip(&mut survey.facts.pods).zip(&survey.pods) {
            let (incarnation, is_healthy) = (kubernetes::incarnation(json), pod.is_healthy);
            let is_same =
                |it: &&SeenPod| it.incarnation == incarnation && it.is_healthy == is_healthy;
            let since = self.seen.get(&n).filter(is_same).map_or_else(Instant::now, |it| it.since);
            pod.since = since.elapsed();
            self.seen.insert(n, SeenPod { incarnation, is_healthy, since });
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
                    .get("/version", REQUEST_TIMEOUT)
                    .await
                    .unwrap_or_default();
                pod.cluster = version["clusterId"].as_str().map(String::from);
                // `wire` is the version of the protocol between nodes.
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
                // Whether the pod runs the same `gryadkactl` as this hook.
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
