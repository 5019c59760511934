//! Decides which files of an archive are no longer needed. The *base* is the newest full backup
//! that is at least as old as the retention requires. Every later time can be restored from it, so
//! the files before it are obsolete.

use std::collections::HashSet;

use super::Chain;
use crate::archive::name::FileName;
use crate::keyspace::v3::when::{CLOCK_SKEW, Time};

/// Returns the files that no restore to time `oldest` or later needs, in a safe order to delete.
///
/// The newest full backup from `oldest` or before always stays. So does the last state of each
/// chain that `is_lost`, which also gets the first full backup after that chain. Another archive's
/// files are never obsolete.
pub fn obsolete(
    chains: &[Chain],
    oldest: Time,
    now: Time,
    is_lost: &dyn Fn(&Chain, &FileName) -> bool,
) -> Vec<FileName> {
    let history = chains.last().map(Chain::history);
    let own = Vec::from_iter(chains.iter().filter(|it| Some(it.history()) == history));
    let fulls =
        own.iter().enumerate().flat_map(|(at, it)| it.fulls.iter().map(move |full| (at, full)));
    // A clock may have been wrong, so ignore full backups that are dated in the future, and all
    // from the first one that is newer than `oldest`.
    let old = fulls.filter(|(_, full)| full.time <= now.plus(CLOCK_SKEW));
    let old = old.take_while(|(_, full)| full.time <= oldest);
    let Some((at, base)) = old.max_by_key(|(_, full)| full.time) else { return Vec::new() };
    let mut files = Vec::<&FileName>::new();
    // Branches share files. So skip those of the base's chain and of later ones, and duplicates.
    let mut excluded: HashSet<_> = own[at..].iter().flat_map(|it| it.files()).collect();
    let mut spared: HashSet<_> = own[at + 1..].iter().flat_map(|it| it.files()).collect();
    for (number, chain) in own[..at].iter().enumerate().rev() {
        let next = own[number + 1..].iter().find_map(|it| it.start());
        if let Some(last) = chain.fulls.last()
            && next.is_some_and(|next| is_lost(chain, next))
        {
            let early: HashSet<_> = chain.before(last).collect();
            spared.extend(chain.files().filter(|it| !early.contains(it)));
            files.extend(chain.before(last));
            continue;
        }
        files.extend(chain.idle.iter().chain(chain.increments.iter().rev()));
        files.extend(chain.fulls.iter().skip(1).rev());
        files.extend(chain.segments.iter().rev());
        files.extend(chain.start());
    }
    files.retain(|file| excluded.insert(*file));
    files.extend(own[at].before(base));
    files.into_iter().filter(|file| !spared.contains(file)).copied().collect()
}

impl Chain {
    /// The files that only a restore of a point before the full backup `base` needs.
    fn before<'a>(&'a self, base: &'a FileName) -> impl Iterator<Item = &'a FileName> {
        let others = self.idle.iter().chain(&self.increments);
        let others = others.filter(|it| it.link().fulls() < base.link().fulls());
        // Keep the segment that ends at the base's revision. A follower needs it to check that the
        // cluster still has the same history.
        let segments = self.segments.iter().filter(|it| it.last < base.last);
        others.chain(self.fulls.iter().take_while(move |full| *full != base)).chain(segments)
    }
}
