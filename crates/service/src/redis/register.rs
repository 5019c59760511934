//! Implements `redis_commands::Register` for a CASPaxos register.

use kv::{Key, RequestError};
use redis_commands::{Batch, Evaluation, Register, State, Swap, Write};
use tokio::time::Instant;

use super::scripts::Scripts;
use crate::redis::registers::Registers;

pub(super) struct KeyRegister<'a> {
    pub registers: &'a Registers,
    pub scripts: &'a Scripts,
    pub key: &'a Key,
    pub deadline: Instant,
}

impl Register for KeyRegister<'_> {
    async fn read(&self) -> Result<State, RequestError> {
        self.registers.read(self.key.clone()).await
    }

    async fn change(&self, batch: &Batch) -> Result<(State, State), RequestError> {
        let quick = batch.has_script().then(|| self.scripts.quick.clone());
        let shared = batch.clone();
        let change = move |state, started| {
            shared.change_at(state, started, |state| {
                quick.as_ref().expect("the batch has a script").evaluate(&shared, state)
            })
        };
        self.registers.change(self.key.clone(), batch.value_bytes(), change).await
    }

    async fn swap(&self, expected: Option<u64>, write: Write) -> Result<Swap, RequestError> {
        self.registers.swap(self.key.clone(), expected, write).await
    }

    async fn evaluate(&self, batch: &Batch, state: &State) -> Result<Evaluation, RequestError> {
        self.scripts.evaluate(batch, state, self.deadline).await
    }

    fn is_overdue(&self) -> bool {
        Instant::now() >= self.deadline
    }

    fn index_floor(&self) -> u64 {
        self.registers.proposers.as_ref().map_or(0, |it| it.index_floor())
    }

    fn changes_with_scripts(&self) -> bool {
        true
    }
}
