//! Verifies an open log, so that corruption is found before a read needs the data.

use std::sync::Mutex;

use crate::engine::append::Shared;
use crate::engine::error::{Corruption, Error};
use crate::engine::format::segment;
use crate::engine::format::segment::Expected;
use crate::engine::maintenance::{Maintenance, lock};

/// Verifies the log's files, except for index files: startup checks those and can do without them.
pub fn scrub(log: &Shared, tasks: &Mutex<Maintenance>, pace: &dyn Fn(u64)) -> Result<(), Error> {
    let numbers = Vec::from_iter(log.lock().segments.keys().copied());
    numbers.into_iter().try_for_each(|number| scrub_segment(log, number, pace))?;
    let mut next = Some(0);
    while let Some(from) = next {
        let verified = lock(tasks).verify_deletes(from)?;
        verified.iter().for_each(|(_, bytes)| pace(*bytes));
        next = verified.map(|(number, _)| number + 1);
    }
    lock(tasks).renew_manifest()
}

fn scrub_segment(log: &Shared, segment: u32, pace: &dyn Fn(u64)) -> Result<(), Error> {
    let state = log.lock();
    // Hold the file open, so that cleaning does not recycle it during the scan.
    let Some(_held) = state.segments.get(&segment).cloned() else { return Ok(()) };
    let end = state.durable_bytes(segment);
    drop(state);
    let name = segment::name(segment);
    let verify = || {
        let failed = |error| (0, format!("read failed: {error}"));
        let file = log.directory.open_uncached(&name).map_err(failed)?;
        let size_bytes = file.size_bytes().map_err(failed)?;
        if size_bytes != u64::from(log.segment_bytes) {
            let why = format!("file size is {size_bytes} bytes, expected {}", log.segment_bytes);
            return Err((0, why));
        }
        let mut expected = Expected { log_id: log.log_id, segment, before: None };
        let mut reached = 0;
        let scan = segment::scan(&*file, end, &mut expected, |_, place| {
            pace((place.offset - std::mem::replace(&mut reached, place.offset)).into());
        })?;
        (scan.end == end).then_some(()).ok_or((scan.end, "frames are missing".into()))
    };
    match verify() {
        // Report an error only if the segment still exists: cleaning may have removed it.
        Err((offset, why)) if log.lock().segments.contains_key(&segment) => {
            let path = log.directory.path(&name);
            Err(Error::Damaged(Corruption { path, offset: offset.into(), sequence: None, why }))
        }
        _ => Ok(()),
    }
}
