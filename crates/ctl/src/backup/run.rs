//! One run of a restore, merge or import: its identity, and the requests made under it.

use std::collections::VecDeque;
use std::num::NonZeroU32;
use std::time::{Duration, Instant};

use bytes::Bytes;
use serde_json::{Value, json};

use super::writes::{RETRY_AFTER, START_TIMEOUT, TIMEOUT, Target};
use crate::ControlError;
use crate::output::warn;
use client::{Operator, OperatorError};
use identity::{RestoreMark, RestoreStep};

pub const ROUTE: &str = "/v2/admin/restore";

/// Longer than a node works on a request, and leaves time to try another node.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);
const STILL_HELD: &str = "another restore has begun and still holds clients off; let it finish, \
                          or run `gryadkactl abort-restore`";

/// No batch of a run takes effect once it has finished or another has started.
pub struct Run {
    /// The first one is in use.
    nodes: VecDeque<Operator>,
    /// Whether it is known to belong to the target.
    is_identified: bool,
    /// Its identity; `None` if the server's release knows only the ID of a hold.
    mark: Option<RestoreMark>,
    /// The ID under which it holds clients off.
    backup: Option<NonZeroU32>,
    /// Whether its next step ends it and enables authentication, so that a repetition is rejected.
    pub ends_own_access: bool,
    /// Whether it merges v3 data, for which earlier releases would compact.
    pub merges_v3: bool,
    pub preserve: Option<Preserve>,
}

/// What the nodes must leave intact. Earlier releases reject a batch that asks for it.
#[derive(Clone, Copy, PartialEq)]
pub enum Preserve {
    /// The keys that have a TTL or a lease.
    Expiring,
    /// The v3 history of a cluster that holds clients off.
    History,
}

impl Run {
    /// A run that has not started, on a cluster that has reported this mark and this hold.
    pub fn new(target: &Target, mark: Option<RestoreMark>, backup: Option<NonZeroU32>) -> Run {
        let nodes = target.endpoints.iter().map(|it| Operator::new(it.url()).with_pin(&target.pin));
        Run {
            nodes: nodes.collect(),
            is_identified: false,
            mark,
            backup,
            ends_own_access: false,
            merges_v3: false,
            preserve: None,
        }
    }

    /// Ends every earlier run. With a `backup`, clients are held off.
    pub async fn start(&mut self, backup: Option<NonZeroU32>) -> Result<(), ControlError> {
        match self.mark {
            Some(after) => self.advance(RestoreStep::Start { after, backup }).await?,
            None if backup == self.backup => {}
            None => drop(self.post_step(json!({ "begin": backup })).await?),
        }
        self.backup = backup;
        Ok(())
    }

    /// Continues the hold under a greater ID.
    pub async fn rename(&mut self, backup: NonZeroU32) -> Result<(), ControlError> {
        match self.mark {
            Some(run) => self.advance(RestoreStep::Rename { run, backup }).await?,
            None => drop(self.post_step(json!({ "replace": [self.backup, backup] })).await?),
        }
        self.backup = Some(backup);
        Ok(())
    }

    /// Ends the run, unless another has ended it already. Fails if clients are still held off.
    pub async fn finish(mut self) -> Result<(), ControlError> {
        match (self.mark, self.backup) {
            (Some(run), _) => match self.make(RestoreStep::Finish { run }).await?.unfinished() {
                None => Ok(()),
                Some(_) => Err(ControlError::Refused(STILL_HELD.into())),
            },
            (None, Some(backup)) => self.post_step(json!({ "end": backup })).await.map(drop),
            (None, None) => Ok(()),
        }
    }

    /// Ends whatever run the cluster has, also one whose start a hung node has yet to deliver.
    pub async fn abort(mut self) -> Result<(), ControlError> {
        let Some(mut mark) = self.mark else { return self.finish().await };
        // Each further attempt needs another tool that has changed the mark meanwhile.
        for _ in 0..3 {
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
    pub async fn load(&mut self, keep: bool, lines: Bytes) -> Result<Value, ControlError> {
        let began = Instant::now();
        loop {
            let identity = match (self.mark, self.backup) {
                (Some(run), _) => format!("&run={}", u64::from(run)),
                (None, Some(backup)) => format!("&backup={backup}"),
                (None, None) => String::new(),
            };
            let merge = if self.merges_v3 { "&merge=true" } else { "" };
            let preserve = match self.preserve {
                Some(Preserve::Expiring) => "&preserve=expiring",
                Some(Preserve::History) => "&preserve=history",
                None => "",
            };
            let route = format!("{ROUTE}/keys?keep={keep}{identity}{merge}{preserve}");
            let result = match self.node().await {
                Ok(node) => node.post_bytes(&route, lines.clone(), REQUEST_TIMEOUT).await,
                Err(error) => Err(error),
            };
            let is_unknown = self.is_identified
                && matches!(
                    result,
                    Err(OperatorError::Silent { .. } | OperatorError::Refused { status: 504, .. })
                );
            if !self.moves_on(&result, began).await {
                return Ok(result?);
            }
            match self.mark {
                _ if !is_unknown => {}
                // The abandoned attempt ends here. On CASPaxos a minority may have accepted some
                // of its writes, which the next attempt then supersedes for good.
                Some(mark) => self.advance(RestoreStep::supersede(mark)).await?,
                None => warn(
                    "warning: a batch had no response, and this server's release may apply it \
                     later; restart any hung node before clients write",
                ),
            }
        }
    }

    async fn advance(&mut self, step: RestoreStep) -> Result<(), ControlError> {
        if self.make(step).await? != step.target() {
            let why = "this restore was aborted, or another has begun";
            return Err(ControlError::Refused(why.into()));
        }
        self.mark = Some(step.target());
        Ok(())
    }

    /// Returns the cluster's mark after the step.
    async fn make(&mut self, step: RestoreStep) -> Result<RestoreMark, ControlError> {
        let mut response = self.post_step(json!({ "run": step })).await?;
        serde_json::from_value(response["mark"].take())
            .map_err(|error| ControlError::NotNow(format!("invalid response: {error}")))
    }

    async fn post_step(&mut self, step: Value) -> Result<Value, ControlError> {
        let began = Instant::now();
        loop {
            let result = match self.node().await {
                Ok(node) => node.post(ROUTE, &step, REQUEST_TIMEOUT).await,
                Err(error) => Err(error),
            };
            if self.ends_own_access
                && matches!(result, Err(OperatorError::Refused { status: 401 | 403, .. }))
            {
                return Ok(json!({ "mark": RestoreMark::default() }));
            }
            if !self.moves_on(&result, began).await {
                return result.map_err(|error| match error {
                    OperatorError::Refused { status: 409, message, .. } => {
                        ControlError::Refused(message)
                    }
                    error => ControlError::NotNow(format!("{error}; run the command again")),
                });
            }
        }
    }

    async fn node(&mut self) -> Result<&Operator, OperatorError> {
        if !self.is_identified {
            self.nodes[0].cluster_id(START_TIMEOUT).await?;
            self.is_identified = true;
        }
        Ok(&self.nodes[0])
    }

    /// Turns to the next node if that may do better, and there is time left.
    async fn moves_on(&mut self, result: &Result<Value, OperatorError>, began: Instant) -> bool {
        let may_pass = match result {
            Err(OperatorError::Silent { .. }) => true,
            // During a rolling upgrade, some nodes do not know runs or merges.
            Err(OperatorError::Refused { status: 400, message, .. }) => {
                ["`run`", "`merge`", "`preserve`"].iter().any(|name| message.contains(name))
            }
            Err(OperatorError::Refused { status, .. }) => matches!(status, 408 | 429 | 503 | 504),
            Ok(_) => false,
        };
        if !may_pass || began.elapsed() >= TIMEOUT {
            return false;
        }
        self.nodes.rotate_left(1);
        self.is_identified = false;
        tokio::time::sleep(RETRY_AFTER).await;
        true
    }
}
