//! `Maintenance.Snapshot`: streams this member's local state, so it needs no quorum.
//!
//! `gryadka-etcd` responds in etcd's format. The other servers send a [backup], which
//! also has their v2 keys, in the shape that `etcdctl` accepts.
//!
//! etcd's clients expect whole sectors followed by their SHA-256. The padding and the hash go
//! into a skippable frame (RFC 8878, 3.1.2), so the file remains valid Zstandard.

use std::io::{self, Write};

use bytes::Bytes;
use etcd_proto::{Code, Error, SnapshotRequest, SnapshotResponse};
use futures::{StreamExt, TryStreamExt, stream};
use prost::encoding::{WireType, encode_key, encode_varint};
use sha2::{Digest, Sha256};

use crate::frontend::backup::{Local, stream as stream_backup, stream_etcd};
use crate::grpc::call::{Call, Messages};
use crate::grpc::codec::{Output, Response};
use crate::grpc::error::Result;

const SECTOR_BYTES: usize = 512;
const SKIPPABLE_FRAME: u32 = 0x184d_2a50;
const FRAME_HEADER_BYTES: usize = 8;
/// Zstandard's fastest regular level.
const COMPRESSION: i32 = 1;

pub async fn snapshot(call: Call, _: SnapshotRequest) -> Result<Messages<Part>> {
    // `true` accepts stale data if the member cannot catch up with a leader.
    let local = Local::of(call.state(), true).await.map_err(unavailable)?;
    if call.state().api().etcd_snapshots {
        of_etcd(call, local).await
    } else {
        of_backup(call, local).await
    }
}

async fn of_etcd(call: Call, local: Local) -> Result<Messages<Part>> {
    let (first_line, parts) =
        stream_etcd(local, call.users().is_some()).await.map_err(unavailable)?;
    let (mut header, mut remaining_bytes) = (call.header(), first_line.size_bytes);
    header.revision = first_line.revision;
    let responses = parts.map_ok(move |blob| {
        remaining_bytes = remaining_bytes.saturating_sub(blob.len() as u64);
        Part(SnapshotResponse { header: Some(header), remaining_bytes, blob })
    });
    Ok(responses.map_err(unavailable).boxed_local())
}

async fn of_backup(call: Call, local: Local) -> Result<Messages<Part>> {
    let lines = stream_backup(call.state().clone(), Some(local), call.users().is_some())
        .await
        .map_err(unavailable)?;
    let start = Some((lines, Packer::new().map_err(unavailable)?));
    let header = Some(call.header());
    let responses = stream::try_unfold(start, move |state| async move {
        let Some((mut lines, mut packer)) = state else { return io::Result::Ok(None) };
        let (blob, next) = match lines.next().await.transpose()? {
            Some(part) => {
                let pack = move || packer.pack(&part).map(|blob| (blob, Some((lines, packer))));
                tokio::task::spawn_blocking(pack).await??
            }
            None => (packer.finish()?, None),
        };
        // The size is not known in advance, so this is a lower bound.
        let remaining_bytes = next.is_some().into();
        Ok(Some((Part(SnapshotResponse { header, remaining_bytes, blob }), next)))
    });
    Ok(responses.map_err(unavailable).boxed_local())
}

/// A response whose blob is sent without a copy.
pub struct Part(SnapshotResponse);

impl Response for Part {
    fn protobuf_len(&self) -> usize {
        self.0.protobuf_len()
    }

    fn write_protobuf(&self, output: &mut Output) {
        let blob = &self.0.blob;
        SnapshotResponse { blob: Bytes::new(), ..self.0 }.write_protobuf(output);
        if !blob.is_empty() {
            // `blob` is field 3 of the message.
            encode_key(3, WireType::LengthDelimited, output.buffer());
            encode_varint(blob.len() as u64, output.buffer());
            output.share(blob);
        }
    }

    fn write_json(&self, output: &mut Output) {
        self.0.write_json(output);
    }

    fn is_encoded(&self) -> bool {
        true
    }
}

fn unavailable(why: impl ToString) -> Error {
    Error::new(Code::Unavailable, why.to_string())
}

/// Compresses a backup's lines, and ends the file with the padding and the hash.
struct Packer {
    encoder: zstd::Encoder<'static, Vec<u8>>,
    hash: Sha256,
    bytes: usize,
}

impl Packer {
    fn new() -> io::Result<Packer> {
        let encoder = zstd::Encoder::new(Vec::new(), COMPRESSION)?;
        Ok(Packer { encoder, hash: Sha256::new(), bytes: 0 })
    }

    fn pack(&mut self, lines: &[u8]) -> io::Result<Bytes> {
        self.encoder.write_all(lines)?;
        self.encoder.flush()?;
        let blob = std::mem::take(self.encoder.get_mut());
        self.hash.update(&blob);
        self.bytes += blob.len();
        Ok(blob.into())
    }

    fn finish(self) -> io::Result<Bytes> {
        let mut blob = self.encoder.finish()?;
        let unpadded = self.bytes + blob.len() + FRAME_HEADER_BYTES;
        let padding = unpadded.next_multiple_of(SECTOR_BYTES) - unpadded;
        blob.extend(SKIPPABLE_FRAME.to_le_bytes());
        blob.extend(((padding + Sha256::output_size()) as u32).to_le_bytes());
        blob.resize(blob.len() + padding, 0);
        blob.extend(self.hash.chain_update(&blob).finalize());
        Ok(blob.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_part_is_encoded_like_its_message() {
        for bytes in [0, 1, 100_000] {
            let (header, blob) = (Some(Default::default()), vec![7; bytes].into());
            let (part, mut output) =
                (Part(SnapshotResponse { header, remaining_bytes: 9, blob }), Output::default());
            part.write_protobuf(&mut output);
            let chunks = Vec::from_iter(std::iter::from_fn(|| output.pop()));
            assert_eq!(chunks.concat(), prost::Message::encode_to_vec(&part.0));
        }
    }

    #[test]
    fn a_snapshot_is_zstandard_and_ends_with_the_hash_of_whole_sectors() {
        let mut packer = Packer::new().unwrap();
        let blobs = [packer.pack(b"one"), packer.pack(b"two"), packer.finish()];
        let file = blobs.map(Result::unwrap).concat();
        let (sectors, hash) = file.split_at(SECTOR_BYTES);
        assert_eq!(hash, &Sha256::digest(sectors)[..]);
        assert_eq!(zstd::decode_all(&file[..]).unwrap(), b"onetwo");
    }
}
