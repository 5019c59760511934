//! Sends the requests of one *run*: a single execution of a restore, merge or import. The cluster
//! stores a *mark*, a value that identifies the current run, and rejects batches with any other.
//!
//! A restore into an empty cluster also takes a *hold*: the cluster rejects client requests until
//! the restore is finished or aborted. The hold's ID identifies the backup that is being restored.
//!
//! Each `RestoreStep` is a compare-and-set on the mark, and the response has the cluster's mark
//! afterwards. The step has succeeded if that equals its `target()`. The mark only rises, so a step
//! is safe to repeat, and has no effect if a hung node delivers it after another step.

use std::num::NonZeroU32;

use bytes::Bytes;
use client::OperatorError;
use identity::{RestoreMark, RestoreStep};
use serde_json::{Value, json};

use super::writes::RETRY_TIMEOUT;
use crate::cluster;
use crate::cluster::routes::RESTORE_ROUTE;
use crate::cluster::{ClusterHandle, Node, REQUEST_TIMEOUT, may_pass};
use crate::error::ControlError;
use crate::error::login::is_denied;

const STILL_HELD: &str = "another restore has begun and still holds clients off; let it finish, \
                          or run `gryadkactl abort-restore`";

/// One run. Its batches have no effect once it has finished or another run has started.
pub struct Run {
    target: ClusterHandle,
    /// The run's ID.
    mark: RestoreMark,
    /// Whether the next step enables authentication. If a retry of that step is then denied, an
    /// earlier attempt has succeeded.
    pub ends_own_access: bool,
    pub preserve: Option<Preserve>,
}

/// The data that the nodes must leave intact.
#[derive(Clone, Copy, PartialEq)]
pub enum Preserve {
    /// The keys that have a TTL or a lease.
    Expiring,
    /// The v3 history, during a restore that blocks clients.
    History,
}

impl Run {
    /// Creates a run without starting it. `mark` is the cluster's current mark.
    pub fn new(target: &ClusterHandle, mark: RestoreMark) -> Run {
        Run { target: target.clone(), mark, ends_own_access: false, preserve: None }
    }

    /// Starts the run, which ends all earlier runs. If `backup` is given, the cluster records that
    /// ID and rejects client requests until the restore ends.
    pub async fn start(&mut self, backup: Option<NonZeroU32>) -> Result<(), ControlError> {
        self.advance(RestoreStep::Start { after: self.mark, backup }).await
    }

    /// Changes the hold's ID to `backup`, which must be greater. Clients stay blocked.
    pub(crate) async fn rename(&mut self, backup: NonZeroU32) -> Result<(), ControlError> {
        self.advance(RestoreStep::Rename { run: self.mark, backup }).await
    }

    /// Ends the run, unless a later run has replaced it. Fails if clients are still blocked.
    pub async fn finish(mut self) -> Result<(), ControlError> {
        match self.make(RestoreStep::Finish { run: self.mark }).await?.unfinished() {
            None => Ok(()),
            Some(_) => Err(ControlError::Refused(STILL_HELD.into())),
        }
    }

    /// Ends the cluster's current run, including a run whose start is still stuck in a hung node.
    pub(crate) async fn abort(mut self) -> Result<(), ControlError> {
        let mut mark = self.mark;
        // An attempt fails only if another process has changed the mark meanwhile.
        for _ in 0..3 {
            // Take over with a new run, and finish that. A stuck start names the old mark, and so
            // can no longer apply.
            let run = self.make(RestoreStep::supersede(mark)).await?;
            let finish = RestoreStep::Finish { run };
            if run == RestoreStep::supersede(mark).target() {
                mark = self.make(finish).await?;
                if mark == finish.target() {
                    return Ok(());
                }
            } else {
                mark = run;
            }
        }
        Err(ControlError::NotNow("a restore is still running; stop it first".into()))
    }

    /// Sends a batch to the nodes in turn, until one takes it or there is no progress for too long.
    /// With `keep`, existing keys are not overwritten.
    ///
    /// An attempt whose outcome is unknown could still be applied later, over a newer write. So the
    /// mark is changed before the batch is sent again (`abandon_attempt`).
    pub(crate) async fn load(&mut self, keep: bool, lines: Bytes) -> Result<Value, ControlError> {
        let (target, mut is_unknown) = (self.target.clone(), false);
        let send = async |node: &Node| {
            if is_unknown {
                if let Err(error) = self.abandon_attempt().await {
                    // An inner error ends the retries. Only an outer one makes `ask_any` try
                    // another node.
                    return Ok(Err(error));
                }
                is_unknown = false;
                // If this node failed while the mark was being changed, do not send it the batch.
                if target.nodes()[target.current()].url() != node.url() {
                    return Err(node.silent("it has stopped responding"));
                }
            }
            let sent =
                node.post_bytes(&self.batch_route(keep), lines.clone(), REQUEST_TIMEOUT).await;
            is_unknown = sent.as_ref().is_err_and(cluster::is_unknown);
            sent.map(Ok)
        };
        let loaded = target.ask_any(RETRY_TIMEOUT, may_pass, send).await;
        match loaded.unwrap_or_else(|error| Err(error.into())) {
            Err(ControlError::NotNow(why)) if is_unknown => Err(ControlError::NotNow(format!(
                "{why}; the last batch may still take effect, until the command is run again or \
                 `gryadkactl abort-restore` ends it"
            ))),
            loaded => loaded,
        }
    }

    fn batch_route(&self, keep: bool) -> String {
        let preserve = match self.preserve {
            Some(Preserve::Expiring) => "&preserve=expiring",
            Some(Preserve::History) => "&preserve=history",
            None => "",
        };
        format!("{RESTORE_ROUTE}/keys?keep={keep}&run={}{preserve}", u64::from(self.mark))
    }

    /// Changes the mark, so that a batch whose outcome is unknown can no longer take effect. On
    /// CASPaxos, the retry supersedes any of the batch's writes that a minority has accepted.
    async fn abandon_attempt(&mut self) -> Result<(), ControlError> {
        self.advance(RestoreStep::supersede(self.mark)).await
    }

    async fn advance(&mut self, step: RestoreStep) -> Result<(), ControlError> {
        if self.make(step).await? != step.target() {
            let why = "this restore was aborted, or another has begun";
            return Err(ControlError::Refused(why.into()));
        }
        self.mark = step.target();
        Ok(())
    }

    /// Asks the cluster to apply `step`, and returns the cluster's mark afterwards.
    async fn make(&mut self, step: RestoreStep) -> Result<RestoreMark, ControlError> {
        let mut response = self.post_step(json!({ "run": step })).await?;
        serde_json::from_value(response["mark"].take())
            .map_err(|error| ControlError::NotNow(format!("invalid response: {error}")))
    }

    async fn post_step(&mut self, step: Value) -> Result<Value, ControlError> {
        let mut may_be_made = false;
        let post = async |node: &Node| {
            let response = node.post(RESTORE_ROUTE, &step, REQUEST_TIMEOUT).await;
            response.inspect_err(|error| may_be_made |= cluster::is_unknown(error))
        };
        match self.target.ask_any(RETRY_TIMEOUT, may_pass, post).await {
            Ok(response) => Ok(response),
            // The earlier attempt has finished the run. Report a mark without a hold, which is all
            // that `finish` checks.
            Err(error) if self.ends_own_access && may_be_made && is_denied(&error) => {
                Ok(json!({ "mark": RestoreMark::default() }))
            }
            Err(OperatorError::Refused { status: 409, message, .. }) => {
                Err(ControlError::Refused(message))
            }
            Err(error) if may_be_made => {
                let why = error.to_string().replace(kv::NO_EFFECT, "");
                Err(ControlError::NotNow(format!(
                    "{why}; the outcome is unknown, run the command again"
                )))
            }
            Err(error) => Err(ControlError::NotNow(format!("{error}; run the command again"))),
        }
    }
}
