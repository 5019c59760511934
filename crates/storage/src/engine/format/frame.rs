//! The on-disk format of a *frame*: a batch of records that the storage engine (the *log*) writes
//! with one write and one sync. Frames are appended to *segments*, fixed-size files that are all
//! zeros beforehand. So a write that a power cut interrupted leaves more zero sectors than its
//! header counts, or no header, which distinguishes it from corruption.
//!
//! A frame begins at a sector of its segment and fills whole sectors:
//!
//! | bytes | field | |
//! |---|---|---|
//! | 0..4 | magic | `GLF1`; another format has another number |
//! | 4..8 | body bytes | how many follow the header |
//! | 8..16 | log id | generated randomly when the log was created |
//! | 16..24 | sequence | one more than the previous frame's |
//! | 24..28 | segment | the number of the file that it is in |
//! | 28..32 | zero sectors | how many of its sectors hold nothing but zeros |
//! | 32..36 | previous | the header checksum of the previous frame |
//! | 36..40 | body sum | CRC32C of the body |
//! | 40..44 | sum | CRC32C of all the above |
//! | 44.. | body | records, then zeros up to the end of the sector |

/// The unit that a disk writes atomically, in bytes.
pub const SECTOR: usize = 512;

/// The unit that most disks rewrite to change one sector, in bytes.
pub const PHYSICAL_SECTOR: usize = 4096;

/// The bytes of a frame before its body.
pub const HEADER_BYTES: usize = 44;

/// The highest valid sequence number. No real log gets this far; the limit rules out overflow.
pub const MAX_SEQUENCE: u64 = u64::MAX / 2;

const MAGIC: &[u8; 4] = b"GLF1";

/// A frame's header.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Header {
    /// The ID of the log that the frame belongs to.
    pub log_id: u64,
    /// The frame's sequence number, starting at 1.
    pub sequence: u64,
    /// The segment that it was written to.
    pub segment: u32,
    /// The length of the frame's body, without padding.
    pub body_bytes: u32,
    /// How many of the frame's sectors were all zeros when it was written. Finding more zero
    /// sectors on disk shows that the write was torn (only partly persisted).
    pub zero_sectors: u32,
    /// The header checksum of the previous frame.
    pub previous: u32,
    /// CRC32C of the body.
    pub body_sum: u32,
}

/// What the first sector of a frame may hold.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum FirstSector {
    /// A valid header, and its checksum.
    Header(Header, u32),
    /// Zeros: nothing was written here, or it was lost.
    Zero,
    /// Anything else, which means that the sector is corrupt.
    Damaged,
}

/// The result of checking a frame against its header.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Content {
    /// The frame is intact.
    Whole,
    /// The frame is incomplete: some of its sectors are still zero.
    Torn,
    /// The frame is corrupt.
    Damaged,
}

impl Header {
    /// Writes the header into a frame that already has its body, and returns the header checksum.
    pub fn write(mut self, frame: &mut [u8]) -> u32 {
        // Skip the first sector: it will hold the header, so it is never all zeros on disk.
        self.zero_sectors = zero_sectors(&frame[SECTOR..]);
        let fields = [
            &MAGIC[..],
            &self.body_bytes.to_le_bytes(),
            &self.log_id.to_le_bytes(),
            &self.sequence.to_le_bytes(),
            &self.segment.to_le_bytes(),
            &self.zero_sectors.to_le_bytes(),
            &self.previous.to_le_bytes(),
            &self.body_sum.to_le_bytes(),
        ];
        let mut at = 0;
        for field in fields {
            frame[at..at + field.len()].copy_from_slice(field);
            at += field.len();
        }
        let sum = crc32c::crc32c(&frame[..at]);
        frame[at..at + 4].copy_from_slice(&sum.to_le_bytes());
        sum
    }

    /// The size of the whole frame, including the header and the padding.
    pub fn frame_bytes(&self) -> usize {
        frame_bytes(self.body_bytes as usize)
    }

    /// Compares a frame with what its header says.
    pub fn check(&self, frame: &[u8]) -> Content {
        let body = &frame[HEADER_BYTES..HEADER_BYTES + self.body_bytes as usize];
        if crc32c::crc32c(body) == self.body_sum {
            Content::Whole
        } else if zero_sectors(&frame[SECTOR..]) > self.zero_sectors {
            Content::Torn
        } else {
            Content::Damaged
        }
    }
}

impl FirstSector {
    /// Reads the first sector of a frame.
    pub fn read(sector: &[u8]) -> FirstSector {
        if is_zero(sector) {
            return FirstSector::Zero;
        }
        let u32_at = |at: usize| u32::from_le_bytes(sector[at..at + 4].try_into().expect("four"));
        let u64_at = |at: usize| u64::from_le_bytes(sector[at..at + 8].try_into().expect("eight"));
        let sum = u32_at(40);
        if !sector.starts_with(MAGIC)
            || crc32c::crc32c(&sector[..40]) != sum
            || u64_at(16) > MAX_SEQUENCE
        {
            return FirstSector::Damaged;
        }
        let header = Header {
            body_bytes: u32_at(4),
            log_id: u64_at(8),
            sequence: u64_at(16),
            segment: u32_at(24),
            zero_sectors: u32_at(28),
            previous: u32_at(32),
            body_sum: u32_at(36),
        };
        FirstSector::Header(header, sum)
    }
}

/// The size of a frame with a body of `body_bytes`, including the header and the padding.
pub fn frame_bytes(body_bytes: usize) -> usize {
    (HEADER_BYTES + body_bytes).next_multiple_of(SECTOR)
}

/// Whether there is nothing but zeros.
pub fn is_zero(bytes: &[u8]) -> bool {
    // Compare in large chunks, because whole segments are checked.
    let (chunks, rest) = bytes.as_chunks::<64>();
    chunks.iter().all(|chunk| *chunk == [0; 64]) && rest.iter().all(|byte| *byte == 0)
}

fn zero_sectors(sectors: &[u8]) -> u32 {
    sectors.chunks(SECTOR).filter(|sector| is_zero(sector)).count() as u32
}
