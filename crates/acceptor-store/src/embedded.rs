//! The embedded store, which keeps a CASPaxos acceptor's registers (one per key) on the node's own
//! disk. `caspaxos::acceptor` has the protocol, and this file gives it storage.
//!
//! A batch of proposers' calls runs the acceptor's steps in memory, and commits all their writes
//! with one sync. The replies are returned only after that, because nothing may be acknowledged
//! before it is on disk. A batch that changes nothing does not write to the disk.
//!
//! `is_planted!` marks deliberate bugs that only tests turn on.

use std::path::{Path, PathBuf};

use caspaxos::acceptor::{Acceptor, Register};
use caspaxos::{
    AcceptorAddress, AcceptorId, Call, Configuration, Coverage, ListKind, ListPage, ListRequest,
    Membership, Observed, PageBuilder, RegisterRequest, Registers, Reply, Request,
};
use identity::{ClusterId, FeatureLevel, Nonce, is_planted};
use kv::{Cache, Key};
use storage::{
    Disk, Durability, OpenError, Pairs, Space, Writes, behind, claim, decode, encode, encode_at,
};

use super::acceptor_identity::AcceptorIdentity;
use super::store::{AcceptorStore, StoreError, log_alarm};

/// The size of the register cache, in bytes.
const KNOWN_BYTES: usize = 32 << 20;

/// The size in bytes at which a batch's writes are split into another commit.
const COMMIT_BYTES: usize = 8 << 20;

/// The key under which the acceptor's cluster membership is stored in [`Space::Acceptor`].
const MEMBERSHIP: &str = "membership";

/// The prefix of the index of keys with a TTL, in [`Space::Acceptor`]. No other row there may sort
/// before it, because `clear` removes everything up to the end of this index.
const LEASED: &[u8] = b"leased/";

/// Sorts after every key, because UTF-8 never contains this byte.
const BEHIND_KEYS: &[u8] = &[0xff];

/// An acceptor on the disk of its node.
pub struct EmbeddedStore {
    acceptor: Acceptor<DiskRegisters>,
    /// The error after which nothing is served any more.
    broken: Option<StoreError>,
}

impl EmbeddedStore {
    /// Opens the store in a directory of its own.
    pub fn open(directory: &Path, identity: AcceptorIdentity) -> Result<Self, OpenError> {
        Self::new(Disk::open(directory)?, directory, identity, rand::random())
    }

    /// Opens the store on a shared disk, and fails if another acceptor owns the data. `directory`
    /// is only used in messages. `drawn` is a random number. It identifies a new store, and tags
    /// this run of the store so that an outdated copy can be detected later.
    pub fn new(
        disk: Disk,
        directory: &Path,
        identity: AcceptorIdentity,
        drawn: u64,
    ) -> Result<Self, OpenError> {
        let id = Some(identity.acceptor.clone());
        let claimed = claim(&disk, directory, identity.into());
        if !is_planted!(AcceptorTrustsDirectory) {
            claimed?;
        }
        let failed = |why| disk.open_error(directory, why);
        let stored = disk.get(Space::Acceptor, MEMBERSHIP.as_bytes());
        let mut membership = match stored.map_err(|error| failed(error.to_string()))? {
            Some(stored) => decode(&stored)
                .map_err(|why| failed(format!("its membership is damaged: {why}")))?,
            None => Membership::new(Nonce(drawn)),
        };
        membership.id = id;
        membership.open(drawn);
        let mut registers = DiskRegisters {
            known: Cache::new(disk.shared_account().cache_bytes(KNOWN_BYTES)),
            disk: disk.clone(),
            directory: directory.into(),
            writes: Writes::default(),
            is_durable: true,
            level_to_stamp: None,
        };
        registers.set_membership(&membership);
        registers.commit(Durability::Now).map_err(|error| failed(error.to_string()))?;
        Ok(EmbeddedStore { acceptor: Acceptor::new(membership, registers), broken: None })
    }

    /// Durably records whether opening the store has discarded a torn tail (an incomplete last
    /// write), after which the acceptor waits to be readmitted ([`Membership::note_tail`]). Without
    /// `self_repair` it trusts the store instead. Call it before the store serves.
    pub fn note_tail(&mut self, self_repair: bool) -> Result<(), StoreError> {
        let is_torn = self.disk().log().was_torn();
        if is_torn || self.membership().is_torn() {
            self.acceptor.note_tail(is_torn, self_repair);
            self.acceptor.registers_mut().commit(Durability::Now)?;
        }
        if self_repair {
            self.disk().log().guard_tail();
        }
        Ok(())
    }

    /// The acceptor's membership in its cluster.
    pub fn membership(&self) -> &Membership {
        self.acceptor.membership()
    }

    /// The disk, which durably holds every change that the acceptor has acknowledged.
    pub fn disk(&self) -> &Disk {
        &self.acceptor.registers().disk
    }

    /// The highest modified index that the acceptor knows of, on any key.
    pub fn highest_index(&mut self) -> Result<u64, StoreError> {
        self.acceptor.highest_index()
    }

    /// Durably makes this acceptor the only member of a new cluster, and returns the cluster's
    /// configuration. Later changes get indices above `index_floor`.
    pub fn recover(
        mut self,
        cluster: ClusterId,
        own: &AcceptorId,
        address: AcceptorAddress,
        index_floor: u64,
    ) -> Result<Configuration, StoreError> {
        let configuration = self.acceptor.recover(cluster, own, address, index_floor)?;
        self.acceptor.registers_mut().commit(Durability::Now)?;
        Ok(configuration)
    }

    fn serve_calls(&mut self, calls: &[Call]) -> Result<Vec<Reply>, StoreError> {
        self.acceptor.registers().prefetch(calls);
        let mut replies = Vec::with_capacity(calls.len());
        for call in calls {
            let served = self.acceptor.serve(call)?;
            let registers = self.acceptor.registers_mut();
            if served.is_alarm {
                log_alarm(call, &registers.directory.display());
            }
            replies.push(served.reply);
            if registers.writes.size_bytes() > COMMIT_BYTES {
                registers.commit(Durability::Later)?;
            }
        }
        let is_prepare = |call: &Call| {
            matches!(call.request, Request::Register(_, RegisterRequest::Prepare { .. }))
        };
        let is_lazy = is_planted!(PromiseNotDurable) && calls.iter().all(is_prepare);
        let registers = self.acceptor.registers_mut();
        if !registers.is_durable || !registers.writes.is_empty() {
            registers.commit(if is_lazy { Durability::Later } else { Durability::Now })?;
        }
        Ok(replies)
    }
}

/// The registers on the disk, and the uncommitted changes of the current batch of calls.
struct DiskRegisters {
    disk: Disk,
    /// The store's directory, for error messages.
    directory: PathBuf,
    writes: Writes,
    /// Whether all commits so far are durable.
    is_durable: bool,
    /// The feature level (the cluster's format version) of the membership in `writes`. The next
    /// commit stamps it on the store, so that a release that lacks that level rejects the store.
    level_to_stamp: Option<FeatureLevel>,
    /// A cache of registers, including the changes in `writes`. It exists because reading a
    /// register from the disk costs more than running the acceptor's step on it.
    known: Cache<Register>,
}

impl DiskRegisters {
    /// Starts reading ahead the registers of these calls that are not cached.
    fn prefetch(&self, calls: &[Call]) {
        let keys = calls.iter().filter_map(|call| match &call.request {
            Request::Register(key, _) if !self.known.contains(key) => Some(key),
            _ => None,
        });
        self.disk.prefetch(Space::Registers, keys);
    }

    fn read(&self, key: &Key) -> Result<Register, StoreError> {
        let name = key.as_str().as_bytes();
        let stored = match self.writes.get(Space::Registers, name) {
            Some(written) => written.cloned(),
            None => self.disk.get(Space::Registers, name)?,
        };
        stored.map_or(Ok(Register::default()), |bytes| self.decode(key.as_str(), &bytes))
    }

    fn decode(&self, key: &str, bytes: &[u8]) -> Result<Register, StoreError> {
        let damaged = |why| self.broken(format!("the register of key {key:?} is damaged: {why}"));
        decode(bytes).map_err(damaged)
    }

    fn broken(&self, why: String) -> StoreError {
        StoreError::Broken { path: self.directory.display().to_string(), why }
    }

    /// Reads a page of registers in key order: all of them, or only the dead or the leased ones. It
    /// commits first, because the disk's view does not include `writes`.
    fn page(
        &mut self,
        coverage: Coverage,
        request: &ListRequest,
    ) -> Result<PageBuilder, StoreError> {
        self.commit(Durability::Later)?;
        let view = self.disk.view();
        let (space, base): (_, &[u8]) = match (coverage, request.kind) {
            (Coverage::All, ListKind::Accepted) => (Space::Registers, b""),
            (Coverage::All, ListKind::Dead) => (Space::Dead, b""),
            (Coverage::Leased, _) => (Space::Acceptor, LEASED),
        };
        let (least, is_excluded) = request.lower_bound();
        let least = [base, least.as_bytes()].concat();
        let from = if is_excluded { behind(&least) } else { least };
        let to = [base, request.prefix.as_bytes(), BEHIND_KEYS].concat();
        let mut page = PageBuilder::new(request);
        for pair in Pairs::new(&view, space, from, Some(to)) {
            let (name, value) = pair?;
            let key = std::str::from_utf8(&name[base.len()..])
                .ok()
                .and_then(|name| Key::try_from(name).ok());
            let key = key.ok_or_else(|| {
                self.broken(format!("invalid stored key {:?}", String::from_utf8_lossy(&name)))
            })?;
            let register = match space {
                Space::Registers => self.decode(key.as_str(), &value)?,
                _ => self.read(&key)?,
            };
            page.push(&key, &register);
            if page.is_full() {
                break;
            }
        }
        Ok(page)
    }

    fn commit(&mut self, durability: Durability) -> Result<(), StoreError> {
        if self.writes.is_empty() && durability == Durability::Later {
            return Ok(());
        }
        if let Some(level) = self.level_to_stamp.take() {
            self.disk.stamp(level, &mut self.writes)?;
        }
        self.is_durable = durability == Durability::Now;
        self.known.resize(self.disk.shared_account().cache_bytes(KNOWN_BYTES));
        self.disk.commit(std::mem::take(&mut self.writes), durability)
    }
}

impl Registers for DiskRegisters {
    type Error = StoreError;

    fn update<T>(
        &mut self,
        key: &Key,
        step: impl FnOnce(&Register) -> (Option<Register>, T),
    ) -> Result<T, StoreError> {
        let mut read = None;
        let register = match self.known.get(key) {
            Some(register) => register,
            None => read.insert(self.read(key)?),
        };
        // Two indexes follow each change: the keys that garbage collection may remove (*dead*), and
        // the keys with a TTL (*leased*).
        let was_dead = register.is_dead();
        let was_leased = register.value.lineage.lease().is_some();
        let (written, output) = step(register);
        let Some(changed) = written else {
            // Cache the register unless it is absent, which the disk's index shows without a read.
            if let Some(register) = read.filter(|register| !register.is_new()) {
                self.known.insert(key.clone(), register);
            }
            return Ok(output);
        };
        let (name, level) = (key.as_str(), changed.value.feature_level());
        match changed.is_new() {
            true => self.writes.remove(Space::Registers, name),
            false => self.writes.put(Space::Registers, name, encode_at(level, &changed)),
        }
        match (was_dead, changed.is_dead()) {
            (false, true) => self.writes.put(Space::Dead, name, ""),
            (true, false) => self.writes.remove(Space::Dead, name),
            _ => {}
        }
        let leased = || [LEASED, name.as_bytes()].concat();
        match (was_leased, changed.value.lineage.lease().is_some()) {
            (false, true) => self.writes.put(Space::Acceptor, leased(), ""),
            (true, false) => self.writes.remove(Space::Acceptor, leased()),
            _ => {}
        }
        match changed.is_new() {
            true => drop(self.known.take(key)),
            false => self.known.insert(key.clone(), changed),
        }
        Ok(output)
    }

    fn set_membership(&mut self, membership: &Membership) {
        self.writes.put(Space::Acceptor, MEMBERSHIP, encode(membership));
        self.level_to_stamp =
            membership.fence.configuration.as_ref().map(Configuration::feature_level);
    }

    fn count(&mut self) -> Result<(u64, u64), StoreError> {
        self.commit(Durability::Later)?;
        let count = |space| self.disk.key_count(space) as u64;
        Ok((count(Space::Registers), count(Space::Dead)))
    }

    fn list(&mut self, request: &ListRequest) -> Result<ListPage, StoreError> {
        Ok(self.page(Coverage::All, request)?.build())
    }

    fn scan(&mut self, coverage: Coverage, request: &ListRequest) -> Result<Observed, StoreError> {
        let (page, annotations) = self.page(coverage, request)?.build_annotated();
        Ok(Observed::Scanned(page, annotations))
    }

    /// Removes all registers. A crash may interrupt this, which is safe: the acceptor cannot be
    /// readmitted while any register remains.
    fn clear(&mut self) -> Result<(), StoreError> {
        self.known.clear();
        self.commit(Durability::Later)?;
        self.is_durable = false;
        self.disk.remove_before(Space::Acceptor, &[LEASED, BEHIND_KEYS].concat())?;
        self.disk.remove_before(Space::Registers, BEHIND_KEYS)?;
        self.disk.remove_before(Space::Dead, BEHIND_KEYS)
    }

    fn is_full(&self) -> bool {
        self.disk.rejects_growth() || self.disk.is_displaced()
    }

    fn has_space_for_deletes(&self) -> bool {
        // A store is *displaced* if its files have left their path. It then acknowledges no change
        // at all, because its next start would lack that change.
        !self.disk.is_displaced()
            && self.disk.has_space_for_deletes(self.writes.size_bytes() as u64)
    }

    /// Whether a full store may take new data while all keys are rewritten after an absent
    /// acceptor's removal. The checks for deletes and refreshes look only at the disk. This one
    /// needs both to pass, and also some of the memory that a full node keeps in reserve.
    fn has_reserve(&self) -> bool {
        self.has_space_for_deletes()
            && self.has_space_for_refreshes()
            && !self.disk.shared_account().account().is_exhausted()
    }

    fn has_space_for_refreshes(&self) -> bool {
        // Leave room for the refreshed value, and the same amount again for deletes.
        let bytes = self.writes.size_bytes() + 2 * kv::MAX_VALUE_BYTES;
        self.disk.has_space_for_deletes(bytes as u64)
    }
}

impl AcceptorStore for EmbeddedStore {
    fn serve(&mut self, calls: &[Call]) -> Result<Vec<Reply>, StoreError> {
        if let Some(error) = &self.broken {
            return Err(error.clone());
        }
        // Any error is permanent. After a failed fsync the disk's contents are unknown, and a
        // second fsync would report success for pages that the first one dropped.
        self.serve_calls(calls).inspect_err(|error| self.broken = Some(error.clone()))
    }

    fn why_full(&self) -> String {
        if self.disk().is_displaced() { storage::DISPLACED } else { self.disk().why_full() }.into()
    }
}
