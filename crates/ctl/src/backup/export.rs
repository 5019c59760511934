//! Saves the v3 data of a Raft cluster as a snapshot for etcd.

use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::path::Path;

use etcd_files::verify_hash;
use files::Replacement;

use super::download::ROUTE;
use super::output::unwritten;
use super::writes::TIMEOUT;
use crate::output::warn;
use crate::{ControlError, require_one_cluster};
use ::backup::EtcdHeading;
use client::{Endpoint, Operator};

const MAX_HEADING_BYTES: usize = 4096;

/// Writes an etcd snapshot, warns of what it lacks, and returns its revision. A member without a
/// quorum is used only if no other responds.
pub async fn export_etcd(endpoints: &[Endpoint], path: &Path) -> Result<i64, ControlError> {
    if path.exists() && !path.is_file() {
        return Err(ControlError::Arguments(format!("{}: not a regular file", path.display())));
    }
    let pin = require_one_cluster(endpoints.iter().map(Endpoint::url)).await?;
    let mut last = ControlError::Arguments("no endpoint was given".into());
    for accepts_stale in [false, true] {
        for endpoint in endpoints {
            let node = Operator::new(endpoint.url()).with_pin(&pin);
            let mut file = Replacement::begin(path, 0o600).map_err(unwritten(path))?;
            match download(&node, accepts_stale, &mut file).await.map_err(unwritten(path))? {
                Ok(heading) => {
                    file.commit().map_err(unwritten(path))?;
                    report(&heading, endpoint);
                    return Ok(heading.revision);
                }
                Err(error) => last = error,
            }
        }
    }
    Err(last)
}

/// The outer error is a local one, where another node would not help.
async fn download(
    node: &Operator,
    accepts_stale: bool,
    file: &mut Replacement,
) -> io::Result<Result<EtcdHeading, ControlError>> {
    let (mut line, mut heading, mut written) = (Vec::new(), None, Ok(()));
    let mut is_foreign = false;
    let take = |mut bytes: &[u8]| {
        if heading.is_none() {
            let end = bytes.iter().position(|byte| *byte == b'\n').map(|at| at + 1);
            let (start, rest) = bytes.split_at(end.unwrap_or(bytes.len()));
            line.extend_from_slice(start);
            heading = end.and_then(|_| serde_json::from_slice::<EtcdHeading>(&line).ok());
            is_foreign = heading.is_none() && (end.is_some() || line.len() > MAX_HEADING_BYTES);
            bytes = rest;
        }
        written = file.write_all(bytes);
        if is_foreign || written.is_err() { Err(ErrorKind::Other.into()) } else { Ok(()) }
    };
    let route = format!("{ROUTE}?format={}", if accepts_stale { "etcd-stale" } else { "etcd" });
    let sent = node.download(&route, TIMEOUT, take).await;
    written.and_then(|()| file.flush())?;
    let url = node.url();
    if is_foreign {
        let why = format!("{url} runs a release that cannot write etcd's format; upgrade it");
        return Ok(Err(ControlError::Refused(why)));
    }
    let saved = File::open(file.staged_path())?;
    let size_bytes = saved.metadata()?.len();
    Ok(match (sent, heading) {
        (Err(error), _) => Err(error.into()),
        (_, Some(it)) if it.size_bytes == size_bytes && matches!(verify_hash(&saved), Ok(true)) => {
            Ok(it)
        }
        _ => Err(ControlError::NotNow(format!(
            "{url}: the snapshot is incomplete; nothing was saved"
        ))),
    })
}

fn report(heading: &EtcdHeading, endpoint: &Endpoint) {
    if !heading.is_current {
        warn(format!("warning: {} has no quorum, so the snapshot may lack writes", endpoint.url()));
    }
    if heading.has_v2_keys {
        warn(
            "warning: the keys of the raw and v2 APIs are left out; `gryadkactl backup` saves them",
        );
    }
    warn(
        "note: the snapshot has v3 keys, their history, leases at their full TTL, and the Auth \
         service's users and roles. It leaves out members, alarms and any users file",
    );
}
