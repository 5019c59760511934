//! Shows every CASPaxos proposer's configuration and every acceptor's status, for `gryadkactl
//! acceptors`. A configuration has a version (*epoch*) and two lists of acceptors, one for prepare
//! requests and one for accept requests. An acceptor's status is read through a proposer, and has
//! these flags:
//!
//! - `isMember`: its store belongs to this cluster.
//! - `isConfirmed`: its store has passed the check for stale copies, so it serves.
//! - `unknownPlace`: the proposer has not asked it, because it contacts only addresses that it
//!   knows.
//! - `lostMemory`: it is in the configuration, but has lost its data or has another cluster's.

use std::collections::BTreeSet;

use caspaxos::AcceptorId;
use futures::future::join_all;
use serde_json::{Value, json};

use super::change::{AcceptorControl, address_of, is_unknown_address};
use super::configurations::Survey;
use super::plan::{Lists, listed};
use crate::error::ControlError;
use crate::output::format::Format;
use crate::output::say;
use crate::output::table::{aligned, row};

impl AcceptorControl {
    /// Prints all proposers and acceptors. Unresponsive nodes are marked as such.
    pub(crate) async fn dump(&self, format: Format) -> Result<(), ControlError> {
        let survey = Survey::of(&self.cluster).await;
        let acceptors = self.acceptors(&survey).await;
        match format {
            Format::Json => {
                let shown = json!({ "proposers": self.as_json(&survey), "acceptors": acceptors });
                say(&serde_json::to_string_pretty(&shown).expect("it can be written"));
            }
            Format::Table => {
                let tables = [self.proposer_table(&survey), acceptor_table(&acceptors)];
                tables.iter().flat_map(|table| aligned(table)).for_each(|line| say(&line));
            }
        }
        survey.require_one_cluster()?;
        match survey.newest() {
            Some(_) => Ok(()),
            None => Err(ControlError::NotNow("no proposer answers; start one".into())),
        }
    }

    /// Returns the status of every acceptor in the cluster file or the newest configuration, as
    /// seen by a proposer with that configuration.
    async fn acceptors(&self, survey: &Survey) -> Vec<Value> {
        let Some((index, newest)) = survey.up().max_by_key(|(_, lists)| lists.epoch) else {
            return Vec::new();
        };
        let declared = self.layout.acceptors().map(|(id, _)| id);
        let members = newest.prepare.acceptors.iter().chain(&newest.accept.acceptors);
        let ids: BTreeSet<&AcceptorId> = declared.chain(members).collect();
        let admin = &self.proposers()[index].admin;
        let each = ids.into_iter().map(async |id| {
            let place = self.layout.describe(id);
            let path = "/acceptors/status";
            let answer = admin.post(path, &place, Self::STATUS_TIMEOUT).await;
            let is_unknown = is_unknown_address(&answer);
            let mut shown = answer.unwrap_or(place);
            shown["unknownPlace"] = is_unknown.into();
            shown["prepares"] = newest.prepare.acceptors.contains(id).into();
            shown["accepts"] = newest.accept.acceptors.contains(id).into();
            shown
        });
        let mut shown = join_all(each).await;
        // A non-member has lost its data only if others are members: before bootstrap, none is.
        let has_members = shown.iter().any(|acceptor| acceptor["status"]["isMember"] == true);
        for acceptor in &mut shown {
            let is_listed = acceptor["prepares"] == true || acceptor["accepts"] == true;
            let is_nonmember = acceptor["status"]["isMember"] == false;
            acceptor["lostMemory"] = (has_members && is_listed && is_nonmember).into();
        }
        shown
    }

    fn as_json(&self, survey: &Survey) -> Vec<Value> {
        let each = self.proposers().iter().zip(&survey.answers).map(|(proposer, answer)| {
            let (configuration, error) = match answer {
                Ok((_, configuration)) => (configuration.clone(), Value::Null),
                Err(error) => (Value::Null, error.to_string().into()),
            };
            json!({
                "name": proposer.name,
                "admin": proposer.admin.url(),
                "configuration": configuration,
                "error": error,
            })
        });
        each.collect()
    }

    fn proposer_table(&self, survey: &Survey) -> Vec<Vec<String>> {
        let mut table = vec![row(["proposer", "version", "accept", "prepare", "rescan"])];
        for (proposer, answer) in self.proposers().iter().zip(&survey.answers) {
            let name = proposer.name.clone();
            table.push(match answer {
                Err(why) => vec![name, "-".into(), format!("down: {why}")],
                Ok((Lists { epoch, accept, prepare, rescan_needed, .. }, _)) => vec![
                    name,
                    epoch.0.to_string(),
                    format!("{} of {}", accept.size, listed(&accept.acceptors)),
                    format!("{} of {}", prepare.size, listed(&prepare.acceptors)),
                    if *rescan_needed { "needed" } else { "-" }.into(),
                ],
            });
        }
        table
    }
}

fn acceptor_table(acceptors: &[Value]) -> Vec<Vec<String>> {
    let titles = ["acceptor", "epoch", "registers", "deleted", "member", "at"];
    let mut table = vec![Vec::new(), row(titles)];
    for acceptor in acceptors {
        let status = &acceptor["status"];
        let number = |field: &str| match &status[field] {
            Value::Null => "-".to_owned(),
            number => number.to_string(),
        };
        let is = |field: &str| acceptor[field] == true;
        let member = match (is("accepts"), is("prepares")) {
            (true, true) => "yes",
            (true, false) => "accepts",
            (false, true) => "prepares",
            (false, false) => "no",
        };
        let place = match status.is_null() {
            true if is("unknownPlace") => {
                format!("{}, which no node asks yet", address_of(acceptor))
            }
            true => format!("{}, which does not answer", address_of(acceptor)),
            false if is("lostMemory") => {
                format!(
                    "{}, refused: no data, or another cluster's: shrink, then grow it",
                    address_of(acceptor)
                )
            }
            false if status["isConfirmed"] == false && member != "no" => {
                format!("{}, not confirmed yet", address_of(acceptor))
            }
            false => address_of(acceptor),
        };
        let mut cells = vec![acceptor["id"].as_str().unwrap_or_default().to_owned()];
        cells.extend(["epoch", "registers", "deleted"].map(number));
        cells.extend([member.to_owned(), place]);
        table.push(cells);
    }
    table
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn acceptors_are_a_table() {
        let status = json!({ "epoch": 4, "registers": 9, "deleted": 1, "isMember": true });
        let acceptors = [
            json!({ "id": "a1", "peer": "http://h:1", "status": status, "accepts": true, "prepares": true }),
            json!({ "id": "a2", "peer": "http://h:2", "status": status, "accepts": true, "prepares": true, "lostMemory": true }),
            json!({ "id": "a4", "host": "h", "port": 6384, "status": null, "accepts": false, "prepares": false }),
            json!({ "id": "a5", "peer": "http://h:5", "accepts": false, "prepares": false, "unknownPlace": true }),
        ];
        assert_eq!(
            aligned(&acceptor_table(&acceptors)),
            [
                "",
                "acceptor  epoch  registers  deleted  member  at",
                "a1        4      9          1        yes     http://h:1",
                "a2        4      9          1        yes     http://h:2, refused: no data, or another cluster's: shrink, then grow it",
                "a4        -      -          -        no      redis h:6384, which does not answer",
                "a5        -      -          -        no      http://h:5, which no node asks yet",
            ]
        );
    }
}
