//! Moves an archive's small files into *packs*, files that each hold many of them. Otherwise a busy
//! archive would gain a file every second.

use std::convert::Infallible;
use std::time::Duration;

use os::terminal::warn;

use crate::archive::directory::Directory;

/// The longest time between two rounds of packing.
const MAX_INTERVAL: Duration = Duration::from_mins(3);
/// A pack expires only as a whole, so it must be short compared with the time between full backups.
const MIN_ROUNDS_PER_FULL: u32 = 4;

fn interval(full_every: Duration) -> Duration {
    MAX_INTERVAL.min(full_every / MIN_ROUNDS_PER_FULL)
}

/// Packs at regular intervals. A failed round loses nothing, and the next one makes up for it.
pub async fn keep_packing(directory: &Directory, full_every: Duration) -> Infallible {
    loop {
        tokio::time::sleep(interval(full_every)).await;
        let directory = directory.clone();
        let round = tokio::task::spawn_blocking(move || directory.pack());
        if let Err(error) = round.await.expect("packing does not panic") {
            warn(format!("warning: the archive's small files cannot be packed: {error}"));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;
    use std::fs;
    use std::io::Read;

    use super::*;
    use crate::archive::name::{FileName, Kind, Link};
    use crate::archive::pack::Round;
    use crate::keyspace::v3::when::Time;

    fn name(second: i64, kind: Kind) -> FileName {
        let (after, link) = (second - i64::from(kind == Kind::Segment), Some(Link::start(1, 1)));
        FileName { timeline: 1, after, last: second, time: Time(second * 1000), kind, link }
    }

    /// Each second has a v3 write, a v2 write and an idle file.
    #[test]
    fn a_day_of_one_write_a_second_leaves_at_most_2000_files() {
        let seconds = interval(Duration::from_hours(18)).as_secs().cast_signed();
        let (mut loose, mut packed, mut packs) = (Vec::new(), HashSet::new(), 0);
        for second in 1..=86_400 {
            loose.extend([Kind::Segment, Kind::Idle, Kind::Increment].map(|it| name(second, it)));
            assert!(loose.len() + packs <= 2000, "after {second} s");
            if second % seconds == 0 {
                let round = Round::plan(&loose, |it| packed.contains(it));
                assert!(round.redundant.iter().all(|it| packed.contains(it)));
                let redundant: HashSet<_> = round.redundant.into_iter().collect();
                loose.retain(|it| !redundant.contains(it));
                packs += round.packs.len();
                packed.extend(round.packs.concat());
            }
        }
        assert_eq!(packed.len(), 3 * 86_400);
    }

    #[test]
    fn a_reader_finds_every_file_whenever_it_has_listed_them() {
        let root = tempfile::tempdir().unwrap();
        let (writer, _lock) = Directory::open_for_writing(root.path()).unwrap();
        let mut readers = Vec::new();
        for second in 1..=9 {
            fs::write(writer.path(&name(second, Kind::Segment)), "x".repeat(second as usize))
                .unwrap();
            let reader = Directory::open(root.path()).unwrap();
            let listed = reader.list().unwrap();
            assert_eq!(listed.len() as i64, second);
            readers.push((reader, listed));
            if second % 3 == 0 {
                writer.pack().unwrap();
            }
        }
        // The marker, three packs, and the files of the last one.
        assert_eq!(fs::read_dir(root.path()).unwrap().count(), 7);
        for (reader, listed) in readers {
            for name in listed {
                let mut text = String::new();
                reader.open_file(&name).unwrap().read_to_string(&mut text).unwrap();
                assert_eq!(text, "x".repeat(name.last as usize));
            }
        }
    }

    #[test]
    fn a_damaged_pack_is_reported_and_replaces_no_file() {
        let root = tempfile::tempdir().unwrap();
        let (directory, _lock) = Directory::open_for_writing(root.path()).unwrap();
        let file = directory.path(&name(1, Kind::Segment));
        fs::write(&file, "x").unwrap();
        directory.pack().unwrap();
        let pack = file.with_added_extension("pack");
        let whole = fs::read(&pack).unwrap();
        for length in 0..whole.len() {
            fs::write(&pack, &whole[..length]).unwrap();
            directory.pack().unwrap();
            assert_eq!(directory.packs().faults.len(), 1, "cut off at {length}");
            assert!(file.exists() && fs::read(&pack).unwrap() == whole, "cut off at {length}");
        }
    }
}
