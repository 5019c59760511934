//! Keeps keys in a temporary file, so that memory does not grow with their number.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek, Write};

use bytes::Bytes;
use etcd_proto::{KeyValue, RangeResponse};
use prost::Message;

/// Zstandard's fastest regular level.
const COMPRESSION: i32 = 1;
const PAGE_BYTES: usize = 1 << 20;

/// Estimates the memory that a key takes, in bytes.
pub fn size_bytes(pair: &KeyValue) -> usize {
    2 * size_of::<KeyValue>() + pair.key.len() + pair.value.len()
}

/// Copies a key's bytes, because a slice would keep its whole response or page in memory.
pub fn detached(pair: KeyValue) -> KeyValue {
    let (key, value) = (Bytes::copy_from_slice(&pair.key), Bytes::copy_from_slice(&pair.value));
    KeyValue { key, value, ..pair }
}

/// Describes an error of a temporary file.
pub fn explain(error: io::Error) -> String {
    format!("a temporary file in {}: {error}", std::env::temp_dir().display())
}

pub struct Spool {
    file: zstd::Encoder<'static, File>,
    page: Vec<KeyValue>,
    page_bytes: usize,
}

impl Spool {
    pub fn new() -> io::Result<Spool> {
        let file = zstd::Encoder::new(tempfile::tempfile()?, COMPRESSION)?;
        Ok(Spool { file, page: Vec::new(), page_bytes: 0 })
    }

    pub fn push(&mut self, pair: KeyValue) -> io::Result<()> {
        self.page_bytes += size_bytes(&pair);
        self.page.push(detached(pair));
        if self.page_bytes >= PAGE_BYTES { self.write_page() } else { Ok(()) }
    }

    /// The keys, in the order in which they were pushed.
    pub(crate) fn into_keys(mut self) -> io::Result<impl Iterator<Item = io::Result<KeyValue>>> {
        self.write_page()?;
        let mut file = self.file.finish()?;
        file.rewind()?;
        let mut file = BufReader::new(zstd::Decoder::new(file)?);
        let pages = std::iter::from_fn(move || read_page(&mut file).transpose());
        Ok(pages.flat_map(|page| match page {
            Ok(page) => page.into_iter().map(Ok).collect(),
            Err(error) => vec![Err(error)],
        }))
    }

    fn write_page(&mut self) -> io::Result<()> {
        let kvs = std::mem::take(&mut self.page);
        let bytes = RangeResponse { kvs, ..RangeResponse::default() }.encode_to_vec();
        self.page_bytes = 0;
        self.file.write_all(&bytes.len().to_ne_bytes())?;
        self.file.write_all(&bytes)
    }
}

fn read_page(file: &mut BufReader<impl Read>) -> io::Result<Option<Vec<KeyValue>>> {
    if file.fill_buf()?.is_empty() {
        return Ok(None);
    }
    let mut length = [0; size_of::<usize>()];
    file.read_exact(&mut length)?;
    let mut page = vec![0; usize::from_ne_bytes(length)];
    file.read_exact(&mut page)?;
    Ok(Some(RangeResponse::decode(Bytes::from(page))?.kvs))
}
