//! Groups the files of a backup archive into *chains*, sequences without a gap, by their names
//! alone. Start at `Chain::split`.
//!
//! A *segment* has the v3 changes of the revisions `after + 1..=last`. The other files are
//! *backups* (full ones, and increments with v2 keys and users) and empty idle files. The *link* in
//! a file's name has the IDs of the segment before it (`previous`) and of the newest backup
//! (`full`), and `fulls()` is that backup's sequence number. A *history* is one archive, and a
//! *timeline* is an unbroken period of it.
//!
//! After a rollback, two segments can have the same predecessor, and each branch then becomes a
//! chain. The older archive format 1 has no links, so its files are chained by revision.

use std::collections::{BTreeMap, HashMap, HashSet};

use super::Chain;
use crate::archive::name::{FileName, Kind, Link};
use crate::keyspace::v3::when::Time;

impl Chain {
    /// Groups sorted files into chains, oldest first.
    pub(crate) fn split(files: &[FileName]) -> Vec<Chain> {
        let mut chains = unlinked_chains(files);
        let mut linked = linked_chains(files);
        chains.retain(|old| {
            let mut is_continued = false;
            for chain in &mut linked {
                is_continued |= chain.prepend(old);
            }
            !is_continued
        });
        chains.append(&mut linked);
        let mut ends = HashMap::new();
        for chain in &mut chains {
            chain.fulls.sort_by_key(|full| (full.link().fulls(), full.last, full.time));
            // Keep the order by sequence number, unless a rollback reused one: then use revisions.
            let is_before = |a: &FileName, b: &FileName| a.link().fulls() < b.link().fulls();
            if !chain.fulls.is_sorted_by(|a, b| a.link.is_none() || is_before(a, b)) {
                chain.fulls.sort_by_key(|full| (full.last, full.time));
            }
            chain.increments.sort_by_key(|it| it.link().full);
            let end = ends.entry(chain.history()).or_insert(Time(0));
            *end = chain.end_time().max(*end);
        }
        // Keep each archive's chains together. The archive that ends latest comes last.
        chains.sort_by_cached_key(|it| {
            (ends[&it.history()], it.history(), it.timeline(), it.end_time(), it.last())
        });
        chains
    }

    fn push(&mut self, file: FileName) {
        match file.kind {
            Kind::Full => self.fulls.push(file),
            Kind::Segment => self.segments.push(file),
            Kind::Idle => self.idle.push(file),
            Kind::Increment => self.increments.push(file),
        }
    }

    /// Adds the files of the format 1 chain `old` that precede this chain, if this chain continues
    /// `old`. Returns whether this chain now covers `old` up to `old`'s last revision.
    fn prepend(&mut self, old: &Chain) -> bool {
        let first = *self.first();
        let is_named =
            |it: &FileName| it.last == first.after && it.link().id == first.link().previous;
        if first.link.is_none() || first.timeline != old.timeline() || !old.files().any(is_named) {
            return false;
        }
        old.files().filter(|it| it.last <= first.after).for_each(|it| self.push(*it));
        self.segments.sort();
        old.last() == first.after
    }
}

/// Splits the files of format 1 wherever revisions are missing.
fn unlinked_chains(files: &[FileName]) -> Vec<Chain> {
    let mut chains = Vec::<Chain>::new();
    let mut last = 0;
    for file in files.iter().filter(|file| file.link.is_none()) {
        if chains.last().is_none_or(|it| it.timeline() != file.timeline || file.after > last) {
            chains.push(Chain::default());
            last = 0;
        }
        last = last.max(file.last);
        chains.last_mut().expect("there is one by now").push(*file);
    }
    chains
}

/// Builds a chain by following the links back from each segment that has no successor. The other
/// files join the chains of the segment that they follow, or else form chains of their own.
fn linked_chains(files: &[FileName]) -> Vec<Chain> {
    let linked = || files.iter().filter(|file| file.link.is_some());
    let segments = || linked().filter(|file| file.kind == Kind::Segment);
    let others = || linked().filter(|file| file.kind != Kind::Segment);
    let start = |file: &FileName| (file.link().previous, file.after);
    let end = |file: &FileName| (file.link().id, file.last);
    let by_end: HashMap<_, _> = segments().map(|file| (end(file), file)).collect();
    let continued: HashSet<_> = segments().map(start).collect();
    let mut attached = HashMap::<u64, Vec<&FileName>>::new();
    others().for_each(|file| attached.entry(file.link().previous).or_default().push(file));
    let mut chains = Vec::new();
    let mut used = HashSet::new();
    for tip in segments().filter(|file| !continued.contains(&end(file))) {
        let path = std::iter::successors(Some(tip), |file| by_end.get(&start(file)).copied());
        let mut chain = Chain { segments: path.copied().collect(), ..Chain::default() };
        chain.segments.reverse();
        let revisions = chain.first().after..=tip.last;
        // A placeholder for the segment after `tip`, so that the files after `tip` join too. Its
        // backup ID is the highest possible, so they all count as `is_known`.
        let beyond = Link { previous: tip.link().id, full: u64::MAX, ..tip.link() };
        for next in Vec::from_iter(chain.segments.iter().map(FileName::link).chain([beyond])) {
            for &file in attached.get(&next.previous).into_iter().flatten() {
                // `file` follows the same segment as `next`, but may be on another branch. If it
                // was written before `next` on this branch, it names the same backup as `next`, or
                // one with a lower sequence number. Its revision must also be one that the chain's
                // segments reach.
                let is_known = file.link().full == next.full || file.link().fulls() < next.fulls();
                if is_known && revisions.contains(&file.last) {
                    chain.push(*file);
                    used.insert(file);
                }
            }
        }
        chains.push(chain);
    }
    let mut rest = BTreeMap::<_, Chain>::new();
    for file in others().filter(|file| !used.contains(file)) {
        rest.entry(start(file)).or_default().push(*file);
    }
    chains.extend(rest.into_values());
    chains
}
