//! The register requests of a [`Service`]: single keys without directories or events.
//!
//! Only [`Refusal::Unknown`] leaves a write's outcome open. Every other error is a definite failure.

#[cfg(test)]
mod tests;

use std::net::SocketAddr;
use std::sync::Arc;

use super::Service;
use crate::actors::keyspace::{Admission, Registers};
use crate::actors::registers::{
    RegisterCondition, RegisterOperation, RegisterOutcome, RegisterState, RegisterTtl,
    RegisterWrite,
};
use crate::caspaxos::{ChangeFunction, Leases, Lifetime};
use crate::identity::{FeatureLevel, RestoreMark};
use crate::kv::{Command, Key, MAX_VALUE_BYTES, Outcome, Refusal, Verdict};

/// Older proposers would restart a countdown at every write that keeps it.
const NEEDED_LEVEL: FeatureLevel = FeatureLevel::new(3);
/// Older nodes cannot read a lease that has a deadline.
const DEADLINE_LEVEL: FeatureLevel = FeatureLevel::new(6);

impl Service {
    /// Where this node listens for Redis clients. The other nodes ask for it.
    pub(crate) fn redis_address(&self) -> Option<SocketAddr> {
        self.redis_address
    }

    pub(crate) fn set_redis_address(&mut self, address: Option<SocketAddr>) {
        self.redis_address = address;
    }

    /// The time in milliseconds since 1970 by which absolute deadlines are judged.
    ///
    /// Just after its start, the node knows only its own clock, which may be wrong. A stored deadline
    /// can wait for the others, so no deadline then counts as passed.
    pub(crate) fn register_time_ms(&self) -> i64 {
        let Ok(registers) = self.registers() else { return 0 };
        registers.unix_ms().unwrap_or_else(|| match registers.feature_level() >= DEADLINE_LEVEL {
            true => 0,
            false => crate::rpc::clocks::own(),
        })
    }

    /// Converts absolute deadlines as of now.
    pub(crate) fn deadline_converter(&self) -> impl Fn(u64) -> RegisterTtl + use<> {
        let now_ms = self.register_time_ms() as u64;
        let is_stored = self.registers().is_ok_and(|it| it.feature_level() >= DEADLINE_LEVEL);
        move |deadline_ms| RegisterTtl {
            ms: deadline_ms.saturating_sub(now_ms).max(1),
            deadline_ms: is_stored.then_some(deadline_ms),
        }
    }

    /// A linearizable read.
    pub(crate) async fn read_register(&self, key: Key) -> Result<RegisterState, Refusal> {
        let read = RegisterOperation::Command(Command::Get, Lifetime::Permanent);
        let (outcome, leases) = self.run_on_register(key, read, 0).await?;
        Ok(RegisterState::around(outcome, &leases).1)
    }

    /// Applies a write if the condition holds. Deleting an absent key is not a conflict unless an
    /// index was expected; renewing one always is.
    pub(crate) async fn write_register(
        &self,
        key: Key,
        condition: RegisterCondition,
        write: RegisterWrite,
    ) -> Result<RegisterOutcome, Refusal> {
        let bytes = write.value_bytes();
        if bytes > MAX_VALUE_BYTES {
            return Err(too_large());
        }
        let accepts_absent =
            write == RegisterWrite::Delete && !matches!(condition, RegisterCondition::Index(_));
        let (command, lifetime) = write.into_command(condition);
        let operation = RegisterOperation::Command(command, lifetime);
        let (outcome, leases) = self.run_on_register(key, operation, bytes).await?;
        let is_done = outcome.after.modified_index != outcome.before.modified_index
            || (accepts_absent && outcome.verdict == Verdict::NotFound);
        let (before, after) = RegisterState::around(outcome, &leases);
        Ok(match is_done {
            true => RegisterOutcome::Done { before, after },
            false => RegisterOutcome::Conflict(after),
        })
    }

    /// Applies the write that `change` chooses, given the current state with its full TTL and the
    /// index of the change that started the countdown. Returns the states before and after.
    /// `size_bytes` estimates the value that it may write.
    ///
    /// `change` runs on the proposer's loop, so it must be quick and must not panic. It may be
    /// called several times, but only its result for the returned state takes effect.
    pub(crate) async fn change_register(
        &self,
        key: Key,
        size_bytes: usize,
        change: impl Fn(RegisterState, u64) -> Option<RegisterWrite> + Send + Sync + 'static,
    ) -> Result<(RegisterState, RegisterState), Refusal> {
        let change = Arc::new(change);
        let shared = change.clone();
        let function = ChangeFunction::new(move |current| {
            let (record, lease) = (&current.record, current.lease());
            let state = RegisterState {
                value: record.value.clone(),
                index: record.modified_index,
                ttl_ms: lease.map(|lease| lease.ttl().as_millis() as u64),
            };
            let write = shared(state, lease.map_or(0, |lease| lease.start_index()))?;
            let fits = write.value_bytes() <= MAX_VALUE_BYTES;
            fits.then(|| write.into_command(RegisterCondition::Always))
        });
        let (operation, bytes) =
            (RegisterOperation::Function(function), size_bytes.min(MAX_VALUE_BYTES));
        let (outcome, leases) = self.run_on_register(key, operation, bytes).await?;
        let (before, after) = RegisterState::around(outcome, &leases);
        if before.index == after.index
            && let Some(skipped) = change(before.clone(), 0)
            && skipped.value_bytes() > MAX_VALUE_BYTES
        {
            return Err(too_large());
        }
        Ok((before, after))
    }

    /// Whether this node reaches a quorum and may serve registers. It takes no permit, since
    /// overload says nothing about either.
    pub(crate) async fn probe_registers(&self) -> Result<(), Refusal> {
        self.check_open()?;
        let registers = self.registers()?;
        registers.catch_up().await?;
        self.check_registers(registers)
    }

    /// Whether it may serve registers, as far as it knows.
    pub(super) fn has_registers(&self) -> bool {
        self.registers().and_then(|registers| self.check_registers(registers)).is_ok()
    }

    async fn run_on_register(
        &self,
        key: Key,
        operation: RegisterOperation,
        bytes: usize,
    ) -> Result<(Outcome, Leases), Refusal> {
        let registers = self.registers()?;
        if key.is_reserved() {
            return Err(Refusal::Failed("keys that start with a NUL byte are reserved".into()));
        }
        let admission = match operation {
            RegisterOperation::Command(_, lifetime) if lifetime.is_refresh() => {
                self.admit_refresh().await?
            }
            _ => {
                let (permit, timeout) = self.admit_command(bytes, Self::timeout_for(bytes)).await?;
                Admission { timeout, permit, connection: 0 }
            }
        };
        if self.check_registers(registers).is_err() {
            // This node may have missed the end of an upgrade or a restore.
            registers.catch_up().await?;
            self.check_registers(registers)?;
        }
        let is_read = matches!(operation, RegisterOperation::Command(Command::Get, _));
        let result = registers.run(key, operation, admission).await?;
        // Proposers check the restore mark for writes only, and the read may have brought a new one.
        if is_read {
            self.check_registers(registers)?;
        }
        Ok(result)
    }

    /// Rejects requests below the feature level and during a restore, as far as this node knows.
    fn check_registers(&self, registers: &dyn Registers) -> Result<(), Refusal> {
        let level = registers.feature_level().require(NEEDED_LEVEL);
        level.map_err(|too_low| Refusal::Failed(too_low.to_string()))?;
        let mut mark = self.restore_mark();
        if self.awaits_restore() {
            mark = mark.max(RestoreMark::AWAITED);
        }
        if mark.admits(None) { Ok(()) } else { Err(Refusal::Failed(mark.rejection().into())) }
    }

    fn registers(&self) -> Result<&dyn Registers, Refusal> {
        let registers = self.keyspace.as_ref().and_then(|keyspace| keyspace.registers());
        registers.ok_or_else(|| Refusal::Failed("this node has no CASPaxos proposer".into()))
    }
}

fn too_large() -> Refusal {
    Refusal::TooLarge(format!("the value is longer than {MAX_VALUE_BYTES} bytes"))
}
