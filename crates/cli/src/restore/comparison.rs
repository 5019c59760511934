//! Compares the v3 keys of a backup with a cluster's, in bounded memory.

use std::iter::Peekable;

use client::v3::{Pager, Status};
use etcd_proto::KeyValue;

use crate::backup::input::{Input, unspooled};
use crate::error::ControlError;
use crate::keyspace::v3::nodes::Nodes;
use crate::keyspace::v3::selection::Selection;
use crate::keyspace::v3::sorter::{Keys, Sorter};

/// A callback that receives a key as the backup has it and as the cluster has it (`None`: absent).
type Visit<'a> = &'a mut dyn FnMut(Option<&KeyValue>, Option<&KeyValue>);

/// Calls `visit` for each selected key that is in the backup, or in the cluster at `revision`.
pub async fn compare(
    input: &mut Input,
    nodes: &mut Nodes,
    selection: &Selection,
    revision: i64,
    visit: Visit<'_>,
) -> Result<(), ControlError> {
    let mut sorter = Sorter::default();
    input.sort_keys(selection, &mut sorter, &mut |_| Ok(()))?;
    let mut saved = sorter.finish().map_err(unspooled)?.peekable();
    for range in selection.ranges() {
        let mut pager = Pager::new(range);
        while let Some(request) = pager.request(revision) {
            let page = nodes.try_read(&request).await.map_err(|it| unread(nodes, &it))?;
            pager.advance(&page);
            for found in &page.kvs {
                visit_up_to(found, &mut saved, visit)?;
            }
        }
    }
    for pair in saved {
        visit(Some(&pair.map_err(unspooled)?), None);
    }
    Ok(())
}

fn visit_up_to(
    found: &KeyValue,
    saved: &mut Peekable<Keys>,
    visit: Visit,
) -> Result<(), ControlError> {
    while let Some(pair) = saved.next_if(|it| !it.as_ref().is_ok_and(|it| it.key > found.key)) {
        let pair = pair.map_err(unspooled)?;
        if pair.key == found.key {
            visit(Some(&pair), Some(found));
            return Ok(());
        }
        visit(Some(&pair), None);
    }
    visit(None, Some(found));
    Ok(())
}

pub fn unread(nodes: &Nodes, status: &Status) -> ControlError {
    ControlError::NotNow(format!(
        "the cluster's v3 keys could not be read: {}. No key was written; run the command again",
        nodes.describe(status)
    ))
}
