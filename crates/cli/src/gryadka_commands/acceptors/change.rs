//! Changes the acceptors of a CASPaxos cluster. Start at `AcceptorControl::operate`.
//!
//! The cluster's configuration has two lists of acceptors, one for prepare requests and one for
//! accept requests, and a version (its *epoch*). A *step* installs new lists at one proposer, and
//! the others learn of them. An *operation* (grow, shrink or replace) is a series of steps, between
//! which a *rescan* rewrites every key. The *newcomer* is the acceptor that an operation adds.
//!
//! A `Survey` asks every proposer for its current lists, and the `Layout` has the addresses from
//! the cluster file. `ControlError::NotNow` is a temporary failure, which is retried.

use std::time::{Duration, Instant};

use caspaxos::{AcceptorId, Quorum};
use client::OperatorError;
use serde_json::{Value, json};

use super::configurations::{Survey, parse};
use super::layout::{Layout, ProposerAt};
use super::plan::{self, Lists, Next, NextLists, Operation, listed};
use super::single_step::{SingleStep, describe};
use crate::cluster::ClusterHandle;
use crate::error::{ControlError, final_if_denied};
use crate::output::say;

/// The proposer through which a step is made.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ProposerChoice {
    /// Any proposer that responds. The others learn of the step from the acceptors.
    All,
    /// The proposer with this name.
    Proposer(String),
}

impl std::str::FromStr for ProposerChoice {
    type Err = std::convert::Infallible;

    fn from_str(text: &str) -> Result<ProposerChoice, Self::Err> {
        Ok(match text {
            "all" => ProposerChoice::All,
            name => ProposerChoice::Proposer(name.to_owned()),
        })
    }
}

/// The rate limit of a rescan, which rewrites every key after a change of acceptors.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct RescanRate {
    /// The maximum rate; `None` means unlimited.
    pub keys_per_second: Option<u32>,
}

impl RescanRate {
    /// The number of keys per request: as many as the rate allows in a tenth of a second.
    pub(crate) fn page(self) -> Option<u32> {
        self.keys_per_second.map(|rate| rate.div_ceil(10))
    }

    /// The minimum time in which the rate limit allows `keys` keys.
    pub(crate) fn time_of(self, keys: u64) -> Duration {
        match self.keys_per_second {
            None => Duration::ZERO,
            Some(rate) => Duration::from_secs_f64(keys as f64 / f64::from(rate.max(1))),
        }
    }
}

/// Changes the acceptors of a CASPaxos cluster through its proposers.
pub struct AcceptorControl {
    pub(crate) layout: Layout,
    /// The admin listeners of the proposers, in the layout's order.
    pub cluster: ClusterHandle,
    /// How long temporary failures are retried.
    pub(super) timeout: Duration,
}

impl AcceptorControl {
    const STEP_TIMEOUT: Duration = Duration::from_secs(10);
    /// How long a node may take to query an acceptor.
    pub(crate) const STATUS_TIMEOUT: Duration = Duration::from_secs(3);
    pub(crate) const RETRY_AFTER: Duration = Duration::from_millis(300);

    /// Creates a controller for the cluster in `layout`. Temporary failures, such as an
    /// unresponsive node, are retried for up to `timeout`.
    pub fn new(layout: Layout, timeout: Duration) -> AcceptorControl {
        let admins = layout.proposers.iter().map(|it| (it.name.clone(), it.admin.clone()));
        AcceptorControl { cluster: ClusterHandle::of(admins), layout, timeout }
    }

    pub(crate) fn proposers(&self) -> &[ProposerAt] {
        &self.layout.proposers
    }

    /// Runs an operation to completion, deriving each step from the active configuration. `pace`
    /// limits how fast all keys are rewritten between steps.
    pub(crate) async fn operate(
        &self,
        operation: &Operation,
        pace: RescanRate,
    ) -> Result<(), ControlError> {
        self.check_names(operation).await?;
        let mut warned = Vec::new();
        let mut last_success = Instant::now();
        let mut attempt = 0;
        loop {
            match self.advance(operation, pace, attempt, &mut warned).await {
                Ok(true) => return Ok(()),
                Ok(false) => last_success = Instant::now(),
                Err(ControlError::NotNow(why)) if last_success.elapsed() < self.timeout => {
                    eprintln!("{why}; trying again");
                    attempt += 1;
                    tokio::time::sleep(Self::RETRY_AFTER).await;
                }
                Err(ControlError::NotNow(why)) => {
                    return Err(ControlError::NotNow(format!(
                        "{why}; no step is half done: run the same command again to resume"
                    )));
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Takes the next step of an operation. Returns true if the operation is complete.
    async fn advance(
        &self,
        operation: &Operation,
        pace: RescanRate,
        attempt: usize,
        warned: &mut Vec<String>,
    ) -> Result<bool, ControlError> {
        let survey = Survey::agreed(&self.cluster).await?;
        self.warn_down(&survey, warned);
        let up: Vec<usize> = survey.up().map(|(index, _)| index).collect();
        let (chosen, lists) = survey.up().nth(attempt % up.len()).expect("it is in range");
        let proposer = &self.proposers()[chosen];
        let next = plan::next(lists, operation)?;
        match next {
            Next::Done => {
                if let Operation::Grow(id) = operation {
                    self.check_member(proposer, id).await?;
                }
                say(&format!("done: {}", settled(lists)));
                return Ok(true);
            }
            Next::Rescan => self.rescan_and_settle(lists, &up, pace).await?,
            Next::Step(step) => {
                // Check the new acceptor now, even if this step only removes the old one.
                let newcomer = operation.newcomer().filter(|new| !lists.has(new));
                if let Some(new) = newcomer {
                    self.check_newcomer(proposer, new).await?;
                }
                let installed =
                    self.install(proposer, lists, &step, false, &describe(lists, &step)).await;
                installed.map_err(|error| match (error, newcomer) {
                    // Add the new acceptor's address, which the step's error lacks.
                    (ControlError::NotNow(why), Some(new)) => {
                        let address = address_of(&self.layout.describe(new));
                        ControlError::NotNow(format!("{why}; {new} is configured at {address}"))
                    }
                    (error, _) => error,
                })?;
            }
        }
        Ok(false)
    }

    /// Takes a single step, or reports that it is already done.
    pub async fn step(
        &self,
        single: SingleStep,
        at: &ProposerChoice,
        acceptor: &str,
        quorum: usize,
    ) -> Result<(), ControlError> {
        let survey = Survey::agreed(&self.cluster).await?;
        self.warn_down(&survey, &mut Vec::new());
        let lists = survey.newest().expect("one answered");
        let id = AcceptorId::from(acceptor);
        if !lists.has(&id) {
            self.layout.acceptor(acceptor)?;
        }
        let proposer = match at {
            ProposerChoice::Proposer(name) => self.layout.proposer(name)?,
            ProposerChoice::All => &self.proposers()[survey.up().next().expect("one answered").0],
        };
        // Check the proposer's cluster ID: if it was chosen by name, it may not have replied above.
        proposer.admin.cluster_id(Self::STATUS_TIMEOUT).await?;
        match single.apply(lists, &id, quorum) {
            None => {
                say(&format!("done already at version {}: {}", lists.epoch.0, summarize(lists)));
                Ok(())
            }
            Some(step) => {
                self.install(proposer, lists, &step, false, &describe(lists, &step)).await
            }
        }
    }

    /// Installs new acceptor lists at one proposer, and waits until all responding ones have them.
    /// `is_rescanned` tells the proposer that every key has been rewritten under `lists`.
    pub(crate) async fn install(
        &self,
        proposer: &ProposerAt,
        lists: &Lists,
        step: &NextLists,
        is_rescanned: bool,
        summary: &str,
    ) -> Result<(), ControlError> {
        let started = Instant::now();
        let quorum = |quorum: &Quorum| {
            let node = |id| match lists.has(id) {
                true => json!({ "id": id }),
                false => self.layout.describe(id),
            };
            let nodes: Vec<Value> = quorum.acceptors.iter().map(node).collect();
            json!({ "nodes": nodes, "quorum": quorum.size })
        };
        let body = json!({
            "configVersion": lists.epoch,
            "prepare": quorum(&step.prepare),
            "accept": quorum(&step.accept),
            "rescanned": is_rescanned,
            // An operator's step gives up any acceptor under repair, unless it only records a
            // rescan.
            "endsRepair": !is_rescanned,
        });
        let answer = proposer.admin.post("/configuration", &body, Self::STEP_TIMEOUT).await;
        let answer = answer.map_err(final_if_denied)?;
        let took = started.elapsed();
        let version = parse(&answer).map_or(lists.epoch.next(), |now| now.epoch);
        say(&format!("version {}: {summary} ({:.0} ms)", version.0, took.as_secs_f64() * 1000.0));
        Survey::agreed(&self.cluster).await.map(drop)
    }

    /// Fails if a listed acceptor has lost its data, because it would never serve.
    async fn check_member(
        &self,
        proposer: &ProposerAt,
        id: &AcceptorId,
    ) -> Result<(), ControlError> {
        let all = proposer.admin.get("/acceptors", Self::STATUS_TIMEOUT).await?;
        let all = all.as_array().map_or_default(Vec::as_slice);
        // A non-member has lost its data only if others are members: before bootstrap, none is.
        let has_members = all.iter().any(|it| it["status"]["isMember"] == true);
        let is_lost = |it: &Value| it["id"] == json!(id) && it["status"]["isMember"] == false;
        match has_members && all.iter().any(is_lost) {
            false => Ok(()),
            true => Err(ControlError::Refused(format!(
                "acceptor {id} has lost its data, or belongs to another cluster; remove it \
                 first: gryadkactl acceptors shrink {id}"
            ))),
        }
    }

    /// Checks that the new acceptor responds and is empty. It is skipped if the proposer does not
    /// know the acceptor's address yet. The configuration step checks both conditions again.
    async fn check_newcomer(
        &self,
        proposer: &ProposerAt,
        id: &AcceptorId,
    ) -> Result<(), ControlError> {
        let description = self.layout.describe(id);
        let address = address_of(&description);
        let asked =
            proposer.admin.post("/acceptors/status", &description, Self::STATUS_TIMEOUT).await;
        if is_unknown_address(&asked) {
            return Ok(());
        }
        let answer = asked?;
        let status = &answer["status"];
        if status.is_null() {
            return Err(ControlError::NotNow(format!(
                "acceptor {id} at {address} does not answer proposer {}; start it",
                proposer.name
            )));
        }
        match (status["registers"].as_u64(), status["deleted"].as_u64()) {
            (Some(0), Some(0)) => Ok(()),
            _ => Err(ControlError::Refused(format!(
                "acceptor {id} at {address} holds {} registers of an earlier membership, and \
                 deleted keys would come back; remove them: gryadkactl acceptors wipe {id}",
                status["registers"]
            ))),
        }
    }

    /// Checks that the named acceptors are in the cluster file. For an acceptor that is leaving,
    /// being in the active configuration is enough.
    async fn check_names(&self, operation: &Operation) -> Result<(), ControlError> {
        if let Some(new) = operation.newcomer() {
            self.layout.acceptor(&new.to_string())?;
        }
        let (Operation::Shrink(old) | Operation::Replace { old, .. }) = operation else {
            return Ok(());
        };
        if let Err(unknown) = self.layout.acceptor(&old.to_string()) {
            let survey = Survey::agreed(&self.cluster).await?;
            if !survey.newest().expect("one answered").has(old) {
                return Err(unknown);
            }
        }
        Ok(())
    }

    /// Warns of the proposers that did not respond, except those in `warned`, and adds them to it.
    pub(crate) fn warn_down(&self, survey: &Survey, warned: &mut Vec<String>) {
        for (proposer, why) in survey.down(&self.cluster) {
            if !warned.iter().any(|name| name == proposer.name()) {
                eprintln!(
                    "proposer {} is down and will catch up when it returns: {why}",
                    proposer.name()
                );
                warned.push(proposer.name().to_owned());
            }
        }
    }
}

/// Whether a node declined to query an acceptor because it does not know that address.
pub(crate) fn is_unknown_address(asked: &Result<Value, OperatorError>) -> bool {
    matches!(asked, Err(OperatorError::Refused { code, .. }) if code == "UnknownPlace")
}

/// Formats the address in an acceptor's JSON description (see `Layout::describe`).
pub(crate) fn address_of(description: &Value) -> String {
    match (description["peer"].as_str(), description["host"].as_str()) {
        (Some(url), _) => url.to_owned(),
        (None, Some(host)) => format!("redis {host}:{}", description["port"]),
        (None, None) => "its node".to_owned(),
    }
}

/// Summarizes the lists after an operation, when both have the same acceptors.
fn settled(lists: &Lists) -> String {
    let (acceptors, size) = (&lists.accept.acceptors, lists.accept.size);
    format!(
        "{} accept and promise, quorum {size} of {}, at version {}",
        listed(acceptors),
        acceptors.len(),
        lists.epoch.0
    )
}

/// Summarizes the accept and prepare lists.
pub(crate) fn summarize(lists: &Lists) -> String {
    let quorum = |quorum: &Quorum| format!("{} of {}", quorum.size, listed(&quorum.acceptors));
    format!("accept {}, prepare {}", quorum(&lists.accept), quorum(&lists.prepare))
}
