//! The part of a node's status that a client listener serves.
//!
//! The full status (`GET /debug`) has internal details. Any client that may read `/metrics` may
//! read this part, so it has only what the metrics show. In particular, it has no configuration and
//! no users, and error messages that may name a path or a key are replaced by fixed texts. The one
//! addition is why deleted CASPaxos keys are not garbage-collected, which the error for a rejected
//! write says too.

use super::{
    LogStatus, Member, MemoryUse, NodeStatus, Redundancy, Repair, ReplicaStatus, Scrub, V3Status,
};

/// The route of the public status.
pub const STATUS_PATH: &str = "/v2/admin/status";

impl NodeStatus {
    /// Keeps the public fields. A new field of `NodeStatus` is private unless it is named here.
    pub fn public(self) -> NodeStatus {
        let mut public = NodeStatus {
            uptime_seconds: self.uptime_seconds,
            address_problems: self.address_problems,
            memory: self.memory,
            repair: self.repair.public(),
            redundancy: self.redundancy.map(Redundancy::public),
            health: self.health,
            disk: Some(self.disk.unwrap_or_default()),
            timings: self.timings,
            memory_use: self.memory_use.map(MemoryUse::public),
            capacity: self.capacity,
            account: self.account,
            v3: self.v3.map(|it| V3Status { details: None, ..it }),
            member_names: Some(self.member_names.unwrap_or_default()),
            leader_name: self.leader_name,
            replica: self.replica.public(),
            ..NodeStatus::default()
        };
        // Replace each message by the fixed text for its cause.
        if let Some(health) = &mut public.health {
            health
                .faults
                .iter_mut()
                .chain(&mut health.warnings)
                .for_each(|it| *it = it.cause.into());
        }
        // Of a CASPaxos proposer's status, keep only which acceptors block writes in any of its
        // event loops (shards).
        let shards = self.proposer.shards.iter().chain([&self.proposer]);
        for (id, _) in shards.flat_map(|it| &it.acceptors).filter(|(_, it)| it.blocks_writes) {
            public.proposer.acceptors.entry(id.clone()).or_default().blocks_writes = true;
        }
        public
    }
}

impl ReplicaStatus {
    fn public(self) -> ReplicaStatus {
        ReplicaStatus {
            role: self.role,
            term: self.term,
            log: LogStatus { applied_index: self.log.applied_index, ..LogStatus::default() },
            replication: self.replication,
            suggested_election_ms: self.suggested_election_ms,
            ..ReplicaStatus::default()
        }
    }
}

impl Repair {
    fn public(self) -> Repair {
        let scrub = Scrub::public(self.scrub.has_found_damage);
        Repair { store: None, acceptor: None, compared_index: None, agrees: None, scrub, ..self }
    }
}

impl MemoryUse {
    fn public(self) -> MemoryUse {
        let MemoryUse { used_bytes, limit_bytes, is_low, limits_clients, is_full, .. } = self;
        let public = MemoryUse {
            growing: self.growing,
            top_client: self.top_client,
            uncollected: self.uncollected,
            ..MemoryUse::default()
        };
        MemoryUse { used_bytes, limit_bytes, is_low, limits_clients, is_full, ..public }
    }
}

impl Redundancy {
    fn public(mut self) -> Redundancy {
        for member in self.members.values_mut() {
            *member = Member::public(member.problem.is_none(), member.is_full);
        }
        self
    }
}

impl Scrub {
    /// The public result of a scrub, which does not say where the damage is.
    pub fn public(has_found_damage: bool) -> Scrub {
        let damage = has_found_damage.then(|| "a scrub has found damage".into());
        Scrub { has_found_damage, damage, ..Scrub::default() }
    }
}

impl Member {
    /// The public state of a member, which gives no reason other than a lack of space.
    pub fn public(serves: bool, is_full: bool) -> Member {
        let problem = if is_full { "does not serve: it is full" } else { "does not serve" };
        Member { problem: (!serves).then(|| problem.into()), is_full, ..Member::default() }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::status::read;

    #[test]
    fn no_private_text_is_public() {
        let finding = json!({ "cause": crate::Cause::NoQuorum, "message": "secret" });
        let link = json!({ "a1": { "problem": "secret", "blocksWrites": true } });
        let body = json!({
            "cluster": "secret", "configuration": "secret", "conn_mat": "secret", "ballot": "secret",
            "acceptors": link, "memoryUse": { "topUser": "secret" },
            "health": { "servesReads": false, "servesWrites": false, "faults": [finding], "warnings": [] },
            "repair": { "acceptor": "secret", "scrub": { "hasFoundDamage": true, "damage": "secret" } },
            "redundancy": { "members": { "a1": { "problem": "secret" } } },
        });
        let count = |status: &NodeStatus| json!(status).to_string().matches("secret").count();
        let status: NodeStatus = read(&body);
        assert_eq!(count(&status), body.to_string().matches("secret").count());
        let public = status.public();
        assert_eq!(count(&public), 0);
        assert!(public.proposer.acceptors["a1"].blocks_writes);
        assert!(public.repair.scrub.damage.is_some());
        assert!(public.redundancy.unwrap().members["a1"].problem.is_some());
        assert!(public.health.unwrap().has(crate::Cause::NoQuorum));
    }
}
