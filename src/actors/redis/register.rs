//! A CASPaxos register, as `resp` commits to it.

use std::time::Instant;

use resp::{Batch, Evaluation, Lifetime, Register, State, Swap, Write};

use super::scripts::{Scripts, evaluate_quickly};
use crate::actors::registers::{
    RegisterCondition, RegisterLifetime, RegisterOutcome, RegisterState, RegisterTtl, RegisterWrite,
};
use crate::actors::service::Service;
use crate::kv::{Key, Refusal};

pub(super) struct KeyRegister<'a> {
    pub service: &'a Service,
    pub scripts: &'a Scripts,
    pub key: &'a Key,
    pub deadline: Instant,
}

impl Register for KeyRegister<'_> {
    async fn read(&self) -> Result<State, Refusal> {
        self.service.read_register(self.key.clone()).await.map(to_state)
    }

    async fn change(&self, batch: &Batch) -> Result<(State, State), Refusal> {
        let (key, bytes, batch) = (self.key.clone(), batch.value_bytes(), batch.clone());
        let cache = batch.has_script().then(|| self.scripts.cache());
        let until = self.service.deadline_converter();
        let changed = self.service.change_register(key, bytes, move |state, started| {
            let evaluate = |state: &State| {
                evaluate_quickly(cache.as_ref().expect("the batch has a script"), &batch, state)
            };
            let is_absent = state.value.is_none();
            batch.change_at(to_state(state), started, evaluate).map(|write| match write {
                Write::Delete if is_absent => RegisterWrite::Tombstone,
                write => to_register_write(write, &until),
            })
        });
        changed.await.map(|(before, after)| (to_state(before), to_state(after)))
    }

    async fn swap(&self, expected: Option<u64>, write: Write) -> Result<Swap, Refusal> {
        let condition = expected.map_or(RegisterCondition::Absent, RegisterCondition::Index);
        let write = to_register_write(write, self.service.deadline_converter());
        Ok(match self.service.write_register(self.key.clone(), condition, write).await? {
            RegisterOutcome::Done { after, .. } => Swap::Done(to_state(after)),
            RegisterOutcome::Conflict(state) => Swap::Conflict(to_state(state)),
        })
    }

    async fn evaluate(&self, batch: &Batch, state: &State) -> Result<Evaluation, Refusal> {
        self.scripts.evaluate(batch, state, self.deadline).await
    }

    fn is_overdue(&self) -> bool {
        Instant::now() >= self.deadline
    }

    fn changes_with_scripts(&self) -> bool {
        true
    }
}

fn to_state(RegisterState { value, index, ttl_ms }: RegisterState) -> State {
    State { value, index, ttl_ms }
}

fn to_register_write(write: Write, until: impl Fn(u64) -> RegisterTtl) -> RegisterWrite {
    let to_ttl = |ms| resp::deadline_of(ms).map_or(RegisterTtl::relative(ms), &until);
    let to_lifetime = |lifetime| match lifetime {
        Lifetime::Permanent => RegisterLifetime::Permanent,
        Lifetime::Millis(ms) => RegisterLifetime::Ttl(to_ttl(ms)),
        Lifetime::Keep => RegisterLifetime::Keep,
    };
    match write {
        Write::Set(value, lifetime) => RegisterWrite::Set(value, to_lifetime(lifetime)),
        Write::Renew(ms) => RegisterWrite::Renew(to_ttl(ms)),
        Write::Delete => RegisterWrite::Delete,
    }
}
