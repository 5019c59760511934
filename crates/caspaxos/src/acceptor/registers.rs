//! The storage interface for an acceptor's registers, and an in-memory implementation for tests. A
//! *register* is one key's Paxos state: its promised ballot, and its accepted ballot and value. The
//! crate `acceptor-store` implements the interface on disk. Rule numbers refer to the list in the
//! crate's `lib.rs`.

use std::collections::BTreeMap;
use std::convert::Infallible;

use kv::Key;

use crate::acceptor::membership::Membership;
use crate::acceptor::page_builder::PageBuilder;
use crate::message::observe::{Coverage, Observed};
use crate::message::page::{ListKind, ListPage, ListRequest};
use crate::register::Register;

/// The durable storage of an [`Acceptor`](super::Acceptor).
///
/// Reads see each change immediately. Changes become durable in order: after a crash, a change is
/// present only if all earlier ones are. All of them must be durable before a reply is sent
/// (rules 3 and 4).
pub trait Registers {
    /// Why the registers cannot be read or written.
    type Error;

    /// Passes a key's register to `step`, and stores the register that it returns, if any. An
    /// absent register is passed as the default, and a default register must be removed.
    fn update<T>(
        &mut self,
        key: &Key,
        step: impl FnOnce(&Register) -> (Option<Register>, T),
    ) -> Result<T, Self::Error>;

    /// Stores the membership.
    fn set_membership(&mut self, membership: &Membership);

    /// A page of the registers.
    fn list(&mut self, request: &ListRequest) -> Result<ListPage, Self::Error>;

    /// A page of the registers with their annotations (the kind of the last change, and the TTL).
    /// `coverage` selects all keys or only the keys with a TTL. The default reads each register
    /// again.
    fn scan(&mut self, coverage: Coverage, request: &ListRequest) -> Result<Observed, Self::Error> {
        let (mut page, mut annotations) = (self.list(request)?, Vec::new());
        for entry in std::mem::take(&mut page.entries) {
            let annotation = self.update(&entry.key, |it| (None, it.value.lineage.annotation()))?;
            if coverage == Coverage::All || annotation.is_some_and(|it| it.lease.is_some()) {
                page.entries.push(entry);
                annotations.push(annotation);
            }
        }
        Ok(Observed::Scanned(page, annotations))
    }

    /// How many registers there are, and how many of them hold no live record.
    fn count(&mut self) -> Result<(u64, u64), Self::Error>;

    /// Removes all registers.
    fn clear(&mut self) -> Result<(), Self::Error>;

    /// Whether the store rejects new data. A full store still has some reserved space, and the next
    /// three methods say which writes may use it (`Acceptor::has_space_for`).
    fn is_full(&self) -> bool;

    /// Whether a full store can take writes that add no data, such as deletes and their prepares.
    fn has_space_for_deletes(&self) -> bool {
        !self.is_full()
    }

    /// Whether a full store can still take a little new data. This is asked only while all keys are
    /// rewritten after an absent acceptor's removal, which garbage collection waits for.
    fn has_reserve(&self) -> bool {
        self.has_space_for_deletes()
    }

    /// Whether a full store can take TTL refreshes. They free nothing, so they must leave enough of
    /// the reserved space for the deletes that can free the disk.
    fn has_space_for_refreshes(&self) -> bool {
        !self.is_full()
    }
}

/// Registers in memory.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct MemoryRegisters(pub BTreeMap<Key, Register>);

impl MemoryRegisters {
    /// The register of a key, or the default register if the key is absent.
    pub fn get(&self, key: &Key) -> Register {
        self.0.get(key).cloned().unwrap_or_default()
    }
}

impl Registers for MemoryRegisters {
    type Error = Infallible;

    fn update<T>(
        &mut self,
        key: &Key,
        step: impl FnOnce(&Register) -> (Option<Register>, T),
    ) -> Result<T, Infallible> {
        let (written, output) = step(&self.get(key));
        match written {
            Some(register) if register.is_new() => drop(self.0.remove(key)),
            Some(register) => drop(self.0.insert(key.clone(), register)),
            None => {}
        }
        Ok(output)
    }

    fn set_membership(&mut self, _: &Membership) {}

    fn list(&mut self, request: &ListRequest) -> Result<ListPage, Infallible> {
        let mut page = PageBuilder::new(request);
        let is_wanted = |key: &Key| {
            key.as_str().starts_with(&request.prefix)
                && request.after.as_ref().is_none_or(|after| key > after)
        };
        let is_listed = |register: &Register| match request.kind {
            ListKind::Accepted => true,
            ListKind::Dead => register.is_dead(),
        };
        let wanted = self.0.iter().filter(|(key, _)| is_wanted(key));
        for (key, register) in wanted.filter(|(_, register)| is_listed(register)) {
            if page.is_full() {
                break;
            }
            page.push(key, register);
        }
        Ok(page.build())
    }

    fn count(&mut self) -> Result<(u64, u64), Infallible> {
        let dead = self.0.values().filter(|register| register.is_dead());
        Ok((self.0.len() as u64, dead.count() as u64))
    }

    fn clear(&mut self) -> Result<(), Infallible> {
        self.0.clear();
        Ok(())
    }

    fn is_full(&self) -> bool {
        false
    }
}
