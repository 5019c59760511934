//! Keeps the keys that were read in a temporary file, until their later changes are known.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek, Write};

use etcd_proto::{KeyValue, RangeResponse};
use prost::Message;

pub struct Spool(zstd::Encoder<'static, File>);

impl Spool {
    pub fn new(compression: i32) -> io::Result<Spool> {
        zstd::Encoder::new(tempfile::tempfile()?, compression).map(Spool)
    }

    pub fn push(&mut self, page: &RangeResponse) -> io::Result<()> {
        let bytes = page.encode_to_vec();
        self.0.write_all(&bytes.len().to_ne_bytes())?;
        self.0.write_all(&bytes)
    }

    /// The keys, in the order in which they were pushed.
    pub fn into_keys(self) -> io::Result<impl Iterator<Item = io::Result<KeyValue>>> {
        let mut file = self.0.finish()?;
        file.rewind()?;
        let mut file = BufReader::new(zstd::Decoder::new(file)?);
        let pages = std::iter::from_fn(move || read_page(&mut file).transpose());
        Ok(pages.flat_map(|page| match page {
            Ok(page) => page.kvs.into_iter().map(Ok).collect(),
            Err(error) => vec![Err(error)],
        }))
    }
}

fn read_page(file: &mut BufReader<impl Read>) -> io::Result<Option<RangeResponse>> {
    if file.fill_buf()?.is_empty() {
        return Ok(None);
    }
    let mut length = [0; size_of::<usize>()];
    file.read_exact(&mut length)?;
    let mut page = vec![0; usize::from_ne_bytes(length)];
    file.read_exact(&mut page)?;
    Ok(Some(RangeResponse::decode(bytes::Bytes::from(page))?))
}
