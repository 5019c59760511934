//! The entry point for messages from other replicas, which arrive in batches.
//!
//! The writes that a follower has forwarded arrive as one message each. They are regrouped here
//! into `CommandBatch`es, whose commands share one future and one timer. `peer_calls.rs` serves all
//! other calls.

use std::time::Duration;

use futures::future::{LocalBoxFuture, join, join_all};
use identity::ReplicaId;
use kv::RequestError;
use tokio::time::Instant;

use super::Replica;
use crate::feature_levels::LEVEL_3;
use crate::message::{Call, Message, PeerRequest, Reply};
use crate::types::command::LogCommand;
use crate::types::receipts::WriteId;
use crate::write::batches::CommandBatch;
use crate::write::entries::Written;
use crate::write::outputs::to_answer;

const UNCALLED: &str = "no majority of the members can call the leader";

impl Replica {
    /// Serves messages from another replica, concurrently. A rejected message changes nothing.
    pub fn serve_all(
        &self,
        from: ReplicaId,
        messages: Vec<Message>,
    ) -> LocalBoxFuture<'_, Vec<Reply>> {
        Box::pin(async move {
            let mut replies: Vec<Option<Reply>> = vec![None; messages.len()];
            // `admitted` is the cluster ID with which a command has already passed the checks.
            let (mut batches, mut others, mut admitted) = (Vec::new(), Vec::new(), None);
            for (at, Message { cluster, call }) in messages.into_iter().enumerate() {
                // The check is the same for all commands of one sender and cluster.
                let is_command = matches!(call, Call::Submit { .. } | Call::Execute { .. });
                if !(is_command && admitted == Some(cluster))
                    && let Some(rejection) = self.peer_checks.rejection_of(from, cluster, &call)
                {
                    replies[at] = Some(rejection);
                    continue;
                }
                let is_submit = matches!(call, Call::Submit { .. });
                let (command, id, is_authenticated, timeout_ms) = match call {
                    Call::Submit { key, submission, timeout_ms } => {
                        (LogCommand::Submit(key, submission), None, false, timeout_ms)
                    }
                    Call::Execute {
                        request: PeerRequest::Write { command, id, is_authenticated },
                        timeout_ms,
                    } => (command, id, is_authenticated, timeout_ms),
                    call => {
                        let reply = Box::pin(self.answer(from, call));
                        others.push(async move { (at, reply.await.unwrap_or_else(|it| it)) });
                        continue;
                    }
                };
                admitted = Some(cluster);
                let timeout = Duration::from_millis(timeout_ms.into());
                match self.submitter.check_forwarded(&command, is_authenticated) {
                    Ok(()) => {
                        CommandBatch::add(&mut batches, command, timeout, (at, is_submit, id))
                    }
                    Err(rejection) => replies[at] = Some(to_reply(Ok(Err(rejection)), is_submit)),
                }
            }
            if !batches.is_empty() {
                self.note_forwarder(from);
            }
            // Each command's tag has its position in `replies`, whether it came as a `Call::Submit`
            // (which gets another kind of reply), and the ID by which its sender finds it in the
            // log.
            let write = async |batch: CommandBatch<(usize, bool, Option<WriteId>)>| {
                let ids = batch.tags.iter().map(|(.., id)| *id).collect();
                let deadline = Instant::now() + batch.timeout;
                // openraft rejects writes while a distant leader's lease has lapsed, so wait for
                // it. A batch with a TTL expiry also needs a quorum that can call this leader,
                // which could otherwise have missed a refresh.
                self.appender.await_lease(deadline).await;
                let written = match self.expiry_guard.may_append_forwarded(&batch.commands).await {
                    true => self.appender.write_all(batch.commands, ids, deadline).await,
                    false => vec![Ok(Err(RequestError::Failed(UNCALLED.into()))); batch.tags.len()],
                };
                batch.tags.into_iter().zip(written)
            };
            let (written, others) =
                join(join_all(batches.into_iter().map(write)), join_all(others)).await;
            for ((at, is_submit, _), written) in written.into_iter().flatten() {
                replies[at] = Some(to_reply(written, is_submit));
            }
            others.into_iter().for_each(|(at, reply)| replies[at] = Some(reply));
            replies.into_iter().map(|reply| reply.expect("every call was served")).collect()
        })
    }

    /// Stops delaying entries to a follower that has forwarded a write, since it waits to apply it.
    pub(crate) fn note_forwarder(&self, from: ReplicaId) {
        // From level 3 on, the reply reports the commit to the follower. Below that, the follower
        // needs the commit index without delay too, as a reader does.
        match self.core.state.feature_level() >= LEVEL_3 {
            true => self.thrifty.note_writer(Instant::now(), from),
            false => self.thrifty.note_reader(Instant::now(), from),
        }
    }
}

fn to_reply(written: Written, is_submit: bool) -> Reply {
    match written {
        Ok(result) if is_submit => Reply::Submitted(result.and_then(to_answer)),
        Ok(result) => Reply::Executed(result.map(Box::new)),
        Err(not_leader) => not_leader.into(),
    }
}
