//! Reads each CASPaxos proposer's active configuration: its prepare and accept lists of acceptors.
//!
//! The `gryadkactl acceptors` commands derive each change from such a `Survey`. A configuration's
//! *epoch* is its version number, which the admin API calls `configVersion`.

use std::time::{Duration, Instant};

use caspaxos::{AcceptorId, Epoch, Quorum};
use client::OperatorError;
use serde::Deserialize;
use serde_json::Value;

use super::plan::Lists;
use crate::cluster::{ClusterHandle, Node, mismatch_in};
use crate::error::ControlError;
use crate::error::login::is_denied;

/// How long a proposer may take for each request of a survey.
const SURVEY_TIMEOUT: Duration = Duration::from_secs(2);
/// How long the responding proposers may take to agree.
const AGREE_WITHIN: Duration = Duration::from_secs(5);
const POLL: Duration = Duration::from_millis(50);

pub struct Survey {
    /// Each proposer's parsed lists and raw response, in the order of `Layout::proposers`.
    pub answers: Vec<Result<(Lists, Value), OperatorError>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct RawLists {
    config_version: u64,
    prepare: RawQuorum,
    accept: RawQuorum,
    rescan_needed: bool,
    repairing: Option<AcceptorId>,
}

#[derive(Deserialize)]
struct RawQuorum {
    nodes: Vec<RawNode>,
    quorum: usize,
}

#[derive(Deserialize)]
struct RawNode {
    id: String,
}

/// Parses the response to `GET /configuration`. Returns `None` if it is malformed.
pub fn parse(answer: &Value) -> Option<Lists> {
    let raw = RawLists::deserialize(answer).ok()?;
    let quorum = |raw: RawQuorum| {
        let acceptors = raw.nodes.iter().map(|node| AcceptorId::from(node.id.as_str()));
        Quorum { acceptors: acceptors.collect(), size: raw.quorum }
    };
    Some(Lists {
        epoch: Epoch(raw.config_version),
        prepare: quorum(raw.prepare),
        accept: quorum(raw.accept),
        rescan_needed: raw.rescan_needed,
        repairing: raw.repairing,
    })
}

impl Survey {
    /// Queries all proposers. Each is first made to read from its acceptors (`/readyz`), so that it
    /// learns any change of configuration that it missed.
    pub async fn of(proposers: &ClusterHandle) -> Survey {
        let answers = proposers.ask_all(async |proposer| {
            // Without a quorum this returns an error, but the configuration is still useful.
            let read = proposer.get("/readyz", SURVEY_TIMEOUT).await;
            if let Err(silent @ OperatorError::Silent { .. }) = read {
                return Err(silent);
            }
            proposer.cluster_id(SURVEY_TIMEOUT).await?;
            let answer = proposer.get("/configuration", SURVEY_TIMEOUT).await?;
            let why = "unexpected response to GET /configuration; is this a CASPaxos node?";
            let lists = parse(&answer).ok_or_else(|| proposer.silent(why))?;
            Ok((lists, answer))
        });
        Survey { answers: answers.await }
    }

    /// Polls until all responding proposers have the same active configuration.
    pub(crate) async fn agreed(proposers: &ClusterHandle) -> Result<Survey, ControlError> {
        let started = Instant::now();
        loop {
            let survey = Survey::of(proposers).await;
            survey.require_one_cluster()?;
            let mut versions: Vec<Epoch> = survey.up().map(|(_, lists)| lists.epoch).collect();
            versions.dedup();
            match versions[..] {
                [_] => return Ok(survey),
                [] => return Err(survey.nobody(proposers)),
                _ if started.elapsed() > AGREE_WITHIN => {
                    return Err(survey.disagreement(proposers));
                }
                _ => tokio::time::sleep(POLL).await,
            }
        }
    }

    /// Fails if a proposer belongs to another cluster than the rest.
    pub(crate) fn require_one_cluster(&self) -> Result<(), ControlError> {
        let mismatch = self.answers.iter().find_map(|it| mismatch_in(it.as_ref().err()?));
        mismatch.map_or(Ok(()), |why| Err(ControlError::Refused(why.into())))
    }

    /// The proposers that responded, with their indices in the layout.
    pub(crate) fn up(&self) -> impl Iterator<Item = (usize, &Lists)> {
        let answers = self.answers.iter().enumerate();
        answers.filter_map(|(index, answer)| Some((index, &answer.as_ref().ok()?.0)))
    }

    /// The lists with the highest epoch.
    pub(crate) fn newest(&self) -> Option<&Lists> {
        self.up().map(|(_, lists)| lists).max_by_key(|lists| lists.epoch)
    }

    /// The proposers whose query failed, with their errors.
    pub(crate) fn down<'a>(
        &'a self,
        proposers: &'a ClusterHandle,
    ) -> impl Iterator<Item = (&'a Node, &'a OperatorError)> {
        let answers = proposers.nodes().iter().zip(&self.answers);
        answers.filter_map(|(proposer, answer)| Some((proposer, answer.as_ref().err()?)))
    }

    fn nobody(&self, proposers: &ClusterHandle) -> ControlError {
        let each =
            self.down(proposers).map(|(proposer, why)| format!("{}: {why}", proposer.name()));
        let each: Vec<String> = each.collect();
        if self.down(proposers).any(|(_, why)| is_denied(why)) {
            return ControlError::Refused(each.join("; "));
        }
        ControlError::NotNow(format!(
            "no proposer answers: {}; start one of their nodes",
            each.join("; ")
        ))
    }

    fn disagreement(&self, proposers: &ClusterHandle) -> ControlError {
        let each = self.up().map(|(index, lists)| {
            format!("{} is at version {}", proposers.nodes()[index].name(), lists.epoch.0)
        });
        let each: Vec<String> = each.collect();
        ControlError::NotNow(format!(
            "the proposers do not agree: {}; lagging proposers cannot reach a quorum: \
             check their nodes' networks and logs",
            each.join(", ")
        ))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_lists_are_those_of_the_answer() {
        let answer = json!({
            "configVersion": 7, "settled": false, "rescanNeeded": true,
            "prepare": { "nodes": [{ "id": "a1", "peer": "http://h:1" }], "quorum": 1 },
            "accept": { "nodes": [{ "id": "a1" }, { "id": "a2", "host": "h", "port": 1 }], "quorum": 2 },
        });
        let lists = parse(&answer).unwrap();
        assert_eq!((lists.epoch, lists.rescan_needed), (Epoch(7), true));
        assert_eq!(lists.accept.acceptors, ["a1".into(), "a2".into()]);
        assert_eq!((lists.prepare.size, lists.accept.size), (1, 2));
        assert_eq!(parse(&json!({ "protocol": "raft" })), None);
    }
}
