//! Kills and revives nodes, one at a time, and finds the leader.
//!
//! A dynamic *suite* (a test run of puts and gets) calls `disturb` once per round of requests. A
//! kill is a simulated crash: the process stays up, so that its admin listener can revive it. A
//! node's `killed_at` is that listener's URL, if the node may be killed.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use client::{Operator, OperatorError};
use config::Serving;
use rand::SeedableRng;
use rand::rngs::SmallRng;
use rand::seq::IteratorRandom;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::nodes::Nodes;
use super::{Layout, SuiteError, SuiteNode};

/// The fault action of a round.
#[derive(Debug, Clone, PartialEq, Eq, derive_more::Display)]
pub enum FaultAction {
    /// This node was killed.
    #[display("killed {_0}")]
    Killed(String),
    /// This node was revived.
    #[display("revived {_0}")]
    Revived(String),
}

/// Kills and revives the nodes of a cluster.
pub(super) struct Chaos {
    layout: Layout,
    nodes: Rc<Nodes>,
    random: SmallRng,
    /// The node that is dead, or may be.
    killed: Cell<Option<usize>>,
}

impl Chaos {
    const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
    /// The most attempts to revive a node before the suite fails.
    const REVIVALS: u32 = 5;
    /// How long to look for a leader before reporting that there is none.
    const LEADER_TIMEOUT: Duration = Duration::from_secs(3);
    const PAUSE: Duration = Duration::from_millis(100);

    pub(super) fn new(layout: Layout, nodes: Rc<Nodes>, seed: u64) -> Chaos {
        // The inverted seed gives a different sequence from those of the clients.
        let random = SmallRng::seed_from_u64(!seed);
        Chaos { layout, nodes, random, killed: Cell::new(None) }
    }

    /// Revives the node that is dead; kills a random one if there is none.
    pub(super) async fn disturb(&mut self) -> Result<FaultAction, SuiteError> {
        if let Some(name) = self.revive().await? {
            return Ok(FaultAction::Revived(name));
        }
        let victims = self.layout.nodes.iter().enumerate();
        let victims = victims.filter_map(|(number, node)| Some((number, node.killed_at.as_ref()?)));
        let (number, url) = victims.choose(&mut self.random).expect("the layout was checked");
        let node = self.layout.nodes[number].name.clone();
        // Record it first: the node may be dead as soon as the request is sent.
        self.killed.set(Some(number));
        match Operator::new(url).post("/chaos/kill", &json!({}), Self::REQUEST_TIMEOUT).await {
            Ok(_) => self.nodes.set_dead(Some(number)),
            Err(error) => {
                // A node that rejected the request is alive. After any other error it may be dead.
                if matches!(error, OperatorError::Refused { .. }) {
                    self.killed.set(None);
                }
                return Err(SuiteError::Kill { node, error: Box::new(error) });
            }
        }
        Ok(FaultAction::Killed(node))
    }

    /// Revives the node that is or may be dead, if any, and returns its name.
    pub(super) async fn revive(&self) -> Result<Option<String>, SuiteError> {
        let Some(number) = self.killed.get() else { return Ok(None) };
        let SuiteNode { name, killed_at, .. } = &self.layout.nodes[number];
        let url = killed_at.as_ref().expect("it was killed there");
        let admin = Operator::new(url);
        let mut tried = 0;
        loop {
            tried += 1;
            match admin.post("/chaos/revive", &json!({}), Self::REQUEST_TIMEOUT).await {
                Ok(_) => break,
                Err(error) if tried == Self::REVIVALS => {
                    let (node, url) = (name.clone(), url.clone());
                    return Err(SuiteError::Revive { node, url, error: Box::new(error) });
                }
                Err(_) => tokio::time::sleep(Self::PAUSE).await,
            }
        }
        self.killed.set(None);
        self.nodes.set_dead(None);
        Ok(Some(name.clone()))
    }

    /// The leader's name, according to a live node.
    pub(super) async fn leader(&self) -> Option<String> {
        match self.layout.serving {
            // CASPaxos has no leader.
            Serving::Proposer => return None,
            Serving::Raft => {}
        }
        let began = Instant::now();
        while began.elapsed() < Self::LEADER_TIMEOUT {
            for number in self.nodes.living() {
                let node = Operator::new(&self.layout.nodes[number].url);
                let answer = node.get("/v2/members/leader", Self::REQUEST_TIMEOUT).await;
                if let Some(name) = answer.ok().and_then(|leader| self.name_of(&leader)) {
                    return Some(name);
                }
            }
            tokio::time::sleep(Self::PAUSE).await;
        }
        None
    }

    /// Returns the leader's name if it is alive. Nodes name a dead leader until the next election.
    fn name_of(&self, leader: &Value) -> Option<String> {
        let name = leader["name"].as_str()?;
        let number = self.layout.nodes.iter().position(|node| node.name == name)?;
        self.nodes.living().any(|living| living == number).then(|| name.to_owned())
    }
}
