//! Compares two stores, each in a running cluster or saved. Start at [`compare`], which covers the
//! v3 keyspace. [`compare_v2`] covers the v2 and Redis keys.
//!
//! The keys of each [`Side`] are read in order at one revision, so only a page of them is in
//! memory. Leases, users and roles have no history, and can be read only as they are now. A finding
//! about one of them is therefore a difference only if no later change can explain it.

mod error;
mod registry;
mod server;
mod side;
#[cfg(test)]
mod tests;
mod v2;
mod wording;

use std::collections::BTreeSet;

pub use self::error::Error;
pub use self::server::Server;
pub use self::side::{Saved, Side};
pub use self::v2::compare_v2;
use self::wording::{key_difference, quoted};

/// What a comparison has found, apart from the differences that it has reported.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// The number of keys that exist on either side.
    pub keys: u64,
    pub differences: u64,
    /// The findings about leases, users and roles that a later change may explain.
    pub uncertain: Vec<String>,
}

/// Calls `report` with one line for each difference. The lines call the sides A and B, and never
/// show a value or a password's hash. With `is_partial`, the sides have only some of their keys, so
/// only the leases of those keys are compared, and no users or roles.
pub async fn compare(
    [mut a, mut b]: [Side<'_>; 2],
    is_partial: bool,
    report: &mut dyn FnMut(String),
) -> Result<Summary, Error> {
    let (mut keys, mut differences, mut attached) = (0, 0, is_partial.then(BTreeSet::new));
    let mut report = |line| {
        differences += 1;
        report(line);
    };
    let (mut next_a, mut next_b) = (a.next_key(&mut b).await?, b.next_key(&mut a).await?);
    while let Some(key) = next_a.iter().chain(&next_b).map(|it| it.key.clone()).min() {
        let pair = [next_a.take_if(|it| it.key == key), next_b.take_if(|it| it.key == key)];
        if let Some(what) = key_difference(&pair) {
            report(format!("key {}: {what}", quoted(&key)));
        }
        if let Some(attached) = &mut attached {
            attached.extend(pair.iter().flatten().map(|it| it.lease).filter(|id| *id != 0));
        }
        if pair[0].is_some() {
            next_a = a.next_key(&mut b).await?;
        }
        if pair[1].is_some() {
            next_b = b.next_key(&mut a).await?;
        }
        keys += 1;
    }

    let attached = attached.as_ref();
    let first = [a.registry(attached).await?, b.registry(attached).await?];
    let may_be_later = [a.may_be_later_than(&b), b.may_be_later_than(&a)];
    let (mut findings, mut uncertain) = (registry::findings(&first, may_be_later), Vec::new());
    if findings.iter().any(|it| it.is_certain) {
        // The sides were not read at one instant. A finding that does not repeat was in flux.
        let second = [a.registry(attached).await?, b.registry(attached).await?];
        let repeated = registry::findings(&second, may_be_later);
        let repeated = BTreeSet::from_iter(repeated.into_iter().map(|it| it.line));
        findings.iter_mut().for_each(|it| it.is_certain &= repeated.contains(&it.line));
    }
    for finding in findings {
        if finding.is_certain { report(finding.line) } else { uncertain.push(finding.line) }
    }
    Ok(Summary { keys, differences, uncertain })
}
