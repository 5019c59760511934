//! Clients' commands reach a replica as they do in a node: those of one turn in batches.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use futures::future::join_all;
use kv::Refusal;
use kv::v2::Indexed;
use raft::{CommandBatch, MachineCommand, MachineOutput, Replica};
use tokio::sync::oneshot;
use tokio::task::spawn_local;
use tokio::time::Instant;

type Executed = Result<Indexed<MachineOutput>, Refusal>;

/// The commands of the current turn of one replica.
#[derive(Clone, Default)]
pub struct Inbox(Rc<RefCell<Vec<CommandBatch<oneshot::Sender<Executed>>>>>);

impl Inbox {
    /// Runs a command. Call it from a task of the replica, so that it ends with a crash.
    pub async fn execute(
        &self,
        replica: &Replica,
        command: MachineCommand,
        timeout: Duration,
    ) -> Executed {
        if self.0.borrow().is_empty() {
            // It runs after the tasks that are ready now.
            spawn_local(self.clone().run(replica.clone()));
        }
        let (client, result) = oneshot::channel();
        CommandBatch::add(&mut self.0.borrow_mut(), command, timeout, client);
        result.await.expect("every command has an outcome")
    }

    async fn run(self, replica: Replica) {
        let batches = self.0.take().into_iter().map(async |batch| {
            // The client of every second command leaves before a retry.
            let (deadline, is_withdrawn) = (Instant::now() + batch.timeout, |at| at % 2 == 1);
            let results = replica.execute_all(batch.commands, deadline, &is_withdrawn).await;
            batch.tags.into_iter().zip(results).for_each(|(client, it)| drop(client.send(it)));
        });
        join_all(batches).await;
    }
}
