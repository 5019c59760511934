//! The *manifest*, a small file that records which *segments* (the storage engine's data files)
//! must exist, and a *frame* (one synced write) up to which the log is durable. Later frames may be
//! durable too. Recovery checks the segments against it.
//!
//! Without it, a lost segment would look like one that never existed. It has two slots, which are
//! written alternately. Each has a write counter (*turn*); a gap between them reveals a lost write.
//!
//! In the original layout the slots have 512 bytes and both must be valid. In an upgraded log
//! each has a 4 KiB physical sector of its own, which a power cut may destroy, and one valid
//! slot suffices. The file's size identifies the layout, so older releases reject the new one.
//!
//! | bytes | field |
//! |---|---|
//! | 0..4 | magic `GLM1` |
//! | 4..8 | bytes of a segment |
//! | 8..16 | log id |
//! | 16..24 | turn: the slot with the higher turn is current |
//! | 24..28 | first segment |
//! | 28..32 | last segment |
//! | 32..40 | the sequence number of a frame that was durable, with all earlier frames |
//! | 40..44 | CRC32C of all the above |

use std::io;
use std::ops::RangeInclusive;

use crate::engine::file_system::File;
use crate::engine::format::frame::{MAX_SEQUENCE, PHYSICAL_SECTOR, SECTOR};

/// The name of its file.
pub const FILE: &str = "manifest";
const MAGIC: &[u8; 4] = b"GLM1";

/// The contents of a manifest slot.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Manifest {
    /// The size of each segment.
    pub segment_bytes: u32,
    /// The log's ID, which every frame repeats.
    pub log_id: u64,
    /// How often the manifest has been written.
    pub turn: u64,
    /// The oldest segment.
    pub first: u32,
    /// The newest segment, which may be empty.
    pub last: u32,
    /// The log must hold all frames up to this sequence number.
    pub durable: u64,
    /// Whether the log has the upgraded layout.
    pub is_upgraded: bool,
}

impl Manifest {
    /// The numbers of the segments that must be there.
    pub fn segments(&self) -> RangeInclusive<u32> {
        self.first..=self.last
    }

    /// Writes both slots of a new file.
    pub fn create(&self, file: &dyn File) -> io::Result<()> {
        Manifest { turn: self.turn + 1, ..*self }.write(file)?;
        self.write(file)
    }

    /// Overwrites the older slot, and syncs the file.
    pub fn write(&self, file: &dyn File) -> io::Result<()> {
        let mut slot = Vec::with_capacity(SECTOR);
        slot.extend_from_slice(MAGIC);
        slot.extend_from_slice(&self.segment_bytes.to_le_bytes());
        slot.extend_from_slice(&self.log_id.to_le_bytes());
        slot.extend_from_slice(&self.turn.to_le_bytes());
        slot.extend_from_slice(&self.first.to_le_bytes());
        slot.extend_from_slice(&self.last.to_le_bytes());
        slot.extend_from_slice(&self.durable.to_le_bytes());
        slot.extend_from_slice(&crc32c::crc32c(&slot).to_le_bytes());
        slot.resize(if self.is_upgraded { PHYSICAL_SECTOR } else { SECTOR }, 0);
        file.write_at(&slot, self.turn % 2 * slot.len() as u64)?;
        file.sync()
    }

    /// Returns the newer valid slot, and whether both slots are valid. An error has the offset and
    /// a description of the corruption.
    pub fn read(file: &dyn File) -> Result<(Manifest, bool), (u64, String)> {
        let failed = |error: io::Error| (0, format!("read failed: {error}"));
        let size_bytes = file.size_bytes().map_err(failed)?;
        let sizes @ [old, new] = [SECTOR, PHYSICAL_SECTOR].map(|slot| 2 * slot as u64);
        if !sizes.contains(&size_bytes) {
            let why = format!("file size is {size_bytes} bytes, expected {old} or {new}");
            return Err((size_bytes, why));
        }
        let mut bytes = vec![0; size_bytes as usize];
        file.read_at(&mut bytes, 0).map_err(failed)?;
        let slot_bytes = bytes.len() / 2;
        let slot = |number: usize| {
            let slot = Manifest::read_slot(&bytes[number * slot_bytes..][..slot_bytes]);
            let slot = slot.filter(|slot| slot.turn % 2 == number as u64 && slot.is_possible());
            slot.ok_or(((number * slot_bytes) as u64, "manifest checksum mismatch".into()))
        };
        match (slot(0), slot(1)) {
            (Ok(even), Ok(odd)) if even.turn.abs_diff(odd.turn) == 1 => {
                Ok((if even.turn > odd.turn { even } else { odd }, true))
            }
            (Ok(_), Ok(_)) => {
                Err((0, "manifest slots have non-consecutive sequence numbers".into()))
            }
            (Ok(only), Err(_)) | (Err(_), Ok(only)) if only.is_upgraded => Ok((only, false)),
            (Err(flaw), _) | (_, Err(flaw)) => Err(flaw),
        }
    }

    /// Whether the fields are in range. Segments are numbered from 1.
    fn is_possible(&self) -> bool {
        (1..=self.last).contains(&self.first)
            && self.turn <= MAX_SEQUENCE
            && self.segment_bytes > 0
            && self.segment_bytes.is_multiple_of(SECTOR as u32)
    }

    fn read_slot(slot: &[u8]) -> Option<Manifest> {
        let u32_at = |at: usize| u32::from_le_bytes(slot[at..at + 4].try_into().expect("four"));
        let u64_at = |at: usize| u64::from_le_bytes(slot[at..at + 8].try_into().expect("eight"));
        (slot.starts_with(MAGIC) && crc32c::crc32c(&slot[..40]) == u32_at(40)).then(|| Manifest {
            segment_bytes: u32_at(4),
            log_id: u64_at(8),
            turn: u64_at(16),
            first: u32_at(24),
            last: u32_at(28),
            durable: u64_at(32),
            is_upgraded: slot.len() == PHYSICAL_SECTOR,
        })
    }
}
