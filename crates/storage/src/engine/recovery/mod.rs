//! Recovery, which reads and validates a log's directory. Only `Recovered::mend` writes. A *frame*
//! is one synced write to a segment file, and the *manifest* lists the segments in two alternating
//! *slots*. A *deletes file* keeps the deletes of a segment that cleaning has removed.
//!
//! | finding | interpretation |
//! |---|---|
//! | the last frame has zeroed sectors, and nothing follows | a torn tail, likely unacknowledged |
//! | a segment without frames that the manifest does not list yet | it was being created |
//! | a segment before the first one that is listed | it was being removed |
//! | a segment that has a deletes file | it was being removed |
//! | one invalid slot in an upgraded manifest | a torn write; the other slot is used |
//! | no manifest, and no frame, index file or deletes file | a log that was being created |
//! | a frame that lacks sectors but has a successor, or is recorded as durable | corruption |
//! | a frame with wrong bytes, from another log or segment, or out of order | corruption |
//! | a segment that is missing or has the wrong size; an invalid deletes file | corruption |
//!
//! `Log::open` calls `recover` and then `mend`. A *torn tail* is a last frame that a power cut left
//! incomplete. An *index file* lists a segment's keys, so that the segment need not be read. An
//! *upgraded* manifest has the newer layout, in which one valid slot suffices. `is_planted!` guards
//! a deliberate bug that only tests can enable.

pub(crate) mod tail_guard;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use identity::is_planted;

use crate::engine::error::{Corruption, Error};
use crate::engine::file_system::{Directory, File};
use crate::engine::format::manifest::Manifest;
use crate::engine::format::segment::{Expected, FrameLink, Scan};
use crate::engine::format::segment_index::{Sizes, Unindexed};
use crate::engine::format::{deletes, manifest, segment, segment_index};
use crate::engine::index::{Builder, Index};
use crate::engine::maintenance::{SPARE, TEMPORARY};

/// The state of a log as recovery has read it, before `mend` repairs anything on disk.
pub struct Recovered {
    /// The manifest's newer slot.
    pub manifest: Manifest,
    /// The open manifest file, for later updates.
    pub manifest_file: Arc<dyn File>,
    /// Whether both of the manifest's slots are valid.
    has_both_slots: bool,
    /// The sizes of the deletes files, by segment.
    pub deletes: BTreeMap<u32, u64>,
    /// Where the newest record of each key is.
    pub index: Index,
    pub segments: BTreeMap<u32, Segment>,
    /// The segments that have no index file yet.
    pub unindexed: BTreeMap<u32, Unindexed>,
    /// The segment in which the log ends.
    pub last: u32,
    /// The log's last frame.
    pub link: FrameLink,
    /// Obsolete or unfinished files, which are to be removed.
    pub leftovers: Vec<String>,
}

/// A segment that recovery has found.
pub struct Segment {
    pub file: Arc<dyn File>,
    pub scan: Scan,
    pub sizes: Sizes,
}

/// A write that a power cut left incomplete, which is discarded. It was not acknowledged, unless
/// the disk lost its sectors after the sync, which recovery cannot distinguish from a power cut.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TornTail {
    /// The segment file that had the incomplete write.
    pub path: PathBuf,
    /// The offset in that file at which the write began, in bytes.
    pub offset: u64,
    /// How many bytes the incomplete write spans.
    pub bytes: u64,
    /// The sequence number of the incomplete frame.
    pub sequence: u64,
}

/// Whether recovery relies on index files.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RecoveryMode {
    /// Uses a sealed segment's index file if there is one. The records' checksums are then verified
    /// when the records are read.
    Quick,
    /// Every byte of every segment is checked.
    Full,
}

/// Reads the manifest, lists the leftover files, replays the segments, and checks that no frame
/// that the manifest records as durable is missing. Returns `None` if the directory has no log, or
/// only one whose creation was interrupted.
pub fn recover(
    directory: &dyn Directory,
    reading: RecoveryMode,
) -> Result<Option<Recovered>, Error> {
    let failed = |error| Error::io(directory.path(""), "reading the directory", &error);
    let names = directory.names().map_err(failed)?;
    let damaged = |name: &str, offset: u64, sequence, why| {
        Error::Damaged(Corruption { path: directory.path(name), offset, sequence, why })
    };
    let found = match directory.open(manifest::FILE) {
        Ok(file) => Manifest::read(&*file).map(|manifest| (file, manifest)),
        Err(error) => Err((0, format!("open failed: {error}"))),
    };
    let (manifest_file, (manifest, has_both_slots)) = match found {
        Ok(found) => found,
        Err((offset, why)) => {
            return match sign_of_use(directory, &names)? {
                None => Ok(None),
                Some(sign) => {
                    Err(damaged(manifest::FILE, offset, None, format!("{why}, and {sign}")))
                }
            };
        }
    };
    let cleaned = names.iter().filter_map(|name| deletes::number(name));
    let cleaned = cleaned.filter(|number| *number > manifest.first);
    let mut recovered = Recovered {
        has_both_slots,
        deletes: cleaned.map(|number| (number, 0)).collect(),
        manifest,
        manifest_file,
        index: Index::default(),
        segments: BTreeMap::new(),
        unindexed: BTreeMap::new(),
        last: manifest.first,
        link: FrameLink::default(),
        leftovers: Vec::new(),
    };
    if let Some((number, _)) = recovered.deletes.range(manifest.last..).next() {
        let why = "the file is newer than the manifest".into();
        return Err(damaged(&deletes::name(*number), 0, None, why));
    }
    for name in names {
        let is_leftover = match segment::number(&name).or_else(|| segment_index::number(&name)) {
            Some(number) if number > manifest.last => {
                if first_used(directory, [number].into_iter())?.is_some() {
                    let why = "the segment contains frames but is not in the manifest".into();
                    return Err(damaged(&name, 0, None, why));
                }
                true
            }
            Some(number) => number < manifest.first || recovered.deletes.contains_key(&number),
            None if name == SPARE || name == TEMPORARY => true,
            None => deletes::number(&name).is_some_and(|number| number < manifest.first),
        };
        recovered.leftovers.extend(is_leftover.then_some(name));
    }
    recovered.read_segments(directory, reading)?;
    let (last, link) = (recovered.last, recovered.link);
    if link.sequence < manifest.durable {
        let end = recovered.segments[&last].scan.end.into();
        let why = format!("the log ends here, but frame {} was durable", manifest.durable);
        return Err(damaged(&segment::name(last), end, Some(link.sequence + 1), why));
    }
    Ok(Some(recovered))
}

impl Recovered {
    /// Removes leftover files and any torn tail. Everything that remains is durable on return, even
    /// if the process that wrote it never synced it.
    pub fn mend(&mut self, directory: &dyn Directory) -> Result<Option<TornTail>, Error> {
        let name = segment::name(self.last);
        let Segment { file, scan, .. } = &self.segments[&self.last];
        let failed = |name: &str, error| Error::io(directory.path(name), "mending it", &error);
        // After a failed sync, reads return cached data that the disk lacks, and another sync would
        // not write it. So the last intact frame is written again. The same write overwrites any
        // torn tail with zeros.
        let mut last = vec![0; (scan.end - scan.last_begin) as usize];
        let written = file.read_at(&mut last, scan.last_begin.into()).and_then(|()| {
            last.resize(last.len() + scan.torn_bytes as usize, 0);
            if !is_planted!(LastFrameNotWrittenAgain) {
                file.write_at(&last, scan.last_begin.into())?;
            }
            file.sync()
        });
        written.map_err(|error| failed(&name, error))?;
        // One slot must be valid on disk while the other is written. The manifest's last sync may
        // have failed too, so rewrite the newer slot before the next turn overwrites the older one.
        // But never rewrite the only valid slot, which a power cut could then destroy.
        if self.has_both_slots || is_planted!(IntactSlotRewritten) {
            let written = self.manifest.write(&*self.manifest_file);
            written.map_err(|error| failed(manifest::FILE, error))?;
        }
        self.manifest.turn += 1;
        self.manifest.durable = self.link.sequence;
        let written = self.manifest.write(&*self.manifest_file);
        written.map_err(|error| failed(manifest::FILE, error))?;
        // Sync the directory: an upgraded manifest's or a deletes file's name may not be durable.
        if self.manifest.is_upgraded {
            directory.sync().map_err(|error| failed("", error))?;
        }
        // Remove leftover files only now that the manifest that does not need them is durable.
        for name in &self.leftovers {
            directory.remove(name).map_err(|error| failed(name, error))?;
        }
        Ok(self.torn(directory))
    }

    /// The torn final write, if there is one.
    pub fn torn(&self, directory: &dyn Directory) -> Option<TornTail> {
        let scan = &self.segments[&self.last].scan;
        (scan.torn_bytes > 0).then(|| TornTail {
            path: directory.path(&segment::name(self.last)),
            offset: scan.end.into(),
            bytes: scan.torn_bytes.into(),
            sequence: self.link.sequence + 1,
        })
    }

    fn read_segments(
        &mut self,
        directory: &dyn Directory,
        reading: RecoveryMode,
    ) -> Result<(), Error> {
        let Manifest { log_id, segment_bytes, .. } = self.manifest;
        // The frame before the oldest segment is unknown, unless that is the log's first segment.
        let mut before = (self.manifest.first == 1).then(FrameLink::default);
        // The first segment that is empty or torn. No later segment may hold frames.
        let mut end: Option<u32> = None;
        let mut index = Builder::default();
        for number in self.manifest.segments() {
            if self.deletes.contains_key(&number) {
                before = Some(self.read_deletes(directory, number, before, &mut index)?);
                continue;
            }
            let name = segment::name(number);
            let sequence = before.map(|link| link.sequence + 1);
            let damaged = |offset: u32, why| {
                let (path, offset) = (directory.path(&name), offset.into());
                Error::Damaged(Corruption { path, offset, sequence, why })
            };
            let failed = |error| damaged(0, format!("read failed: {error}"));
            let file = directory.open(&name).map_err(failed)?;
            let size_bytes = file.size_bytes().map_err(failed)?;
            if size_bytes != u64::from(segment_bytes) {
                let why = format!("file size is {size_bytes} bytes, expected {segment_bytes}");
                return Err(damaged(size_bytes.min(segment_bytes.into()) as u32, why));
            }
            let indexed = match reading {
                RecoveryMode::Quick => segment_index::read(directory, log_id, number)
                    .filter(|indexed| indexed.fits(segment_bytes)),
                RecoveryMode::Full => None,
            };
            let (scan, sizes) = match &indexed {
                Some(indexed) => {
                    if before.is_some_and(|before| before != indexed.scan.before) {
                        return Err(damaged(0, "the segment is out of sequence".into()));
                    }
                    let sizes = indexed.replay(|change, place| index.push(change, place));
                    let path = directory.path(&segment_index::name(number));
                    (indexed.scan, sizes.map_err(|error| Error::io(path, "reading it", &error))?)
                }
                None => {
                    let expected = Expected { log_id, segment: number, before };
                    self.scan_segment(&*file, directory.path(&name), expected, &mut index)?
                }
            };
            index.merge_all();
            segment_index::limit_memory(&mut self.unindexed);
            if !scan.is_empty() {
                if let Some(end) = end {
                    let why = format!("frames are missing before {}", segment::name(number));
                    let (path, offset) = (directory.path(&segment::name(end)), 0);
                    return Err(Error::Damaged(Corruption { path, offset, sequence, why }));
                }
                self.last = number;
            }
            if scan.end > 0 {
                (self.link, before) = (scan.last, Some(scan.last));
            }
            if scan.is_empty() || scan.torn_bytes > 0 {
                end = end.or(Some(number));
            }
            self.segments.insert(number, Segment { file, scan, sizes });
        }
        self.index = index.finish();
        let last = &self.segments[&self.last];
        // A segment gets an index file or a deletes file only after a later segment has a durable
        // frame. So the log cannot end in or before such a segment.
        if !self.unindexed.contains_key(&self.last)
            || self.deletes.range(self.last..).next().is_some()
        {
            let why = "the next segment should contain frames but is empty".into();
            let (path, offset) = (directory.path(&segment::name(self.last)), last.scan.end.into());
            let sequence = Some(self.link.sequence + 1);
            return Err(Error::Damaged(Corruption { path, offset, sequence, why }));
        }
        Ok(())
    }

    /// Applies the deletes of a cleaned segment, and returns its last frame.
    fn read_deletes(
        &mut self,
        directory: &dyn Directory,
        number: u32,
        before: Option<FrameLink>,
        index: &mut Builder,
    ) -> Result<FrameLink, Error> {
        let why = match deletes::read(directory, self.manifest.log_id, number) {
            Some(file) if file.has_puts() => "the file contains puts",
            Some(file) if before == Some(file.scan.before) => {
                let sizes = file.replay(|change, place| index.push(change, place));
                let path = directory.path(&deletes::name(number));
                let sizes = sizes.map_err(|error| Error::io(path, "reading it", &error))?;
                index.merge_all();
                self.deletes.insert(number, sizes.index_bytes);
                self.link = file.scan.last;
                return Ok(self.link);
            }
            Some(_) => "frames are missing before this file",
            None => "the file is unreadable or its checksum does not match",
        };
        let path = directory.path(&deletes::name(number));
        let sequence = before.map(|link| link.sequence + 1);
        Err(Error::Damaged(Corruption { path, offset: 0, sequence, why: why.into() }))
    }

    fn scan_segment(
        &mut self,
        file: &dyn File,
        path: PathBuf,
        mut expected: Expected,
        index: &mut Builder,
    ) -> Result<(Scan, Sizes), Error> {
        let size_bytes = self.manifest.segment_bytes;
        let unindexed =
            self.unindexed.entry(expected.segment).or_insert(Unindexed::new(size_bytes));
        let scan = segment::scan(file, size_bytes, &mut expected, |change, place| {
            index.push(change, place);
            unindexed.push(change, place, None);
        });
        unindexed.scan = scan.map_err(|(offset, mut why)| {
            if offset > 0 {
                why += "; earlier frames in this file are intact";
            }
            let sequence = expected.before.map(|link| link.sequence + 1);
            Error::Damaged(Corruption { path, offset: offset.into(), sequence, why })
        })?;
        Ok((unindexed.scan, unindexed.sizes()))
    }
}

/// Describes any evidence that the directory has held frames.
fn sign_of_use(directory: &dyn Directory, names: &[String]) -> Result<Option<String>, Error> {
    let segments = names.iter().filter_map(|name| segment::number(name));
    if let Some(number) = first_used(directory, segments)? {
        return Ok(Some(format!("{} holds frames", segment::name(number))));
    }
    let is_derived =
        |name: &&String| segment_index::number(name).or(deletes::number(name)).is_some();
    Ok(names.iter().find(is_derived).map(|name| format!("{name} describes missing frames")))
}

/// The first of these segments that holds anything.
fn first_used(
    directory: &dyn Directory,
    numbers: impl Iterator<Item = u32>,
) -> Result<Option<u32>, Error> {
    let mut numbers: Vec<u32> = numbers.collect();
    numbers.sort_unstable();
    for number in numbers {
        let name = segment::name(number);
        let used = directory.open(&name).and_then(|file| segment::is_used(&*file));
        if used.map_err(|error| Error::io(directory.path(&name), "reading it", &error))? {
            return Ok(Some(number));
        }
    }
    Ok(None)
}
