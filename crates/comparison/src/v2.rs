//! Compares v2 keys, by their values and by whether they expire. Their indices differ between
//! correct copies, and their remaining TTLs between any two reads.

use std::io;

use etcd_proto::KeyValue;

use crate::Summary;
use crate::wording::{only_in, quoted};

/// Calls `report` with one line for each difference. Each side yields its keys in order. A lease
/// other than 0 stands for a TTL, and a directory's name ends with a slash.
pub fn compare_v2(
    [mut a, mut b]: [impl Iterator<Item = io::Result<KeyValue>>; 2],
    report: &mut dyn FnMut(String),
) -> io::Result<Summary> {
    let mut summary = Summary::default();
    let (mut next_a, mut next_b) = (a.next().transpose()?, b.next().transpose()?);
    while let Some(key) = next_a.iter().chain(&next_b).map(|it| it.key.clone()).min() {
        let pair = [next_a.take_if(|it| it.key == key), next_b.take_if(|it| it.key == key)];
        next_a = next_a.map(Ok).or_else(|| a.next()).transpose()?;
        next_b = next_b.map(Ok).or_else(|| b.next()).transpose()?;
        let is_directory = key.ends_with(b"/");
        summary.keys += u64::from(!is_directory);
        let what = match pair {
            [Some(a), Some(b)] if a.value != b.value => "the values differ".into(),
            [Some(a), Some(b)] if a.lease != b.lease => format!("a TTL {}", only_in(a.lease != 0)),
            [Some(_), Some(_)] => continue,
            // The keys in a permanent directory imply it, so a side may or may not list it.
            [Some(one), None] | [None, Some(one)]
                if is_directory
                    && one.lease == 0
                    && next_a.iter().chain(&next_b).any(|it| it.key.starts_with(&key)) =>
            {
                continue;
            }
            [a, _] => only_in(a.is_some()).into(),
        };
        summary.differences += 1;
        let kind = if is_directory { "directory" } else { "key" };
        report(format!("v2 {kind} {}: {what}", quoted(&key)));
    }
    Ok(summary)
}
