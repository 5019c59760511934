//! A watch that resumes at another node without losing or repeating an event.

use client::v3::Status;
use etcd_proto::WatchCreateRequest;
use os::terminal::warn;

use super::format::show_event;
use crate::error::KeyError;
use crate::keyspace::v3::nodes::Nodes;
use crate::output::format::KeyFormat;
use crate::output::is_output_closed;

pub(super) struct Watch {
    /// The watch request. Its start revision is the first that has not been printed.
    request: WatchCreateRequest,
    events_left: usize,
    format: KeyFormat,
    has_warned: bool,
}

impl Watch {
    pub(super) fn new(
        request: WatchCreateRequest,
        count: Option<usize>,
        format: KeyFormat,
    ) -> Watch {
        // Progress notifications advance the revision to resume from, so that a compaction does not
        // overtake the watch of a key that rarely changes.
        let request = WatchCreateRequest { progress_notify: true, ..request };
        Watch { request, events_left: count.unwrap_or(usize::MAX), format, has_warned: false }
    }

    pub(super) async fn run(mut self, nodes: &mut Nodes) -> Result<(), KeyError> {
        while let Err(status) = self.follow(nodes).await {
            if !nodes.may_retry(&status) {
                return Err(nodes.failure(&status));
            }
            if !std::mem::replace(&mut self.has_warned, true) {
                warn(format!("warning: {}; retrying", nodes.describe(&status)));
            }
            nodes.fail_over().await;
        }
        Ok(())
    }

    async fn follow(&mut self, nodes: &mut Nodes) -> Result<(), Status> {
        // With `hasleader`, a partitioned node ends the stream instead of stalling it.
        let client = nodes.client().await?.with_metadata("hasleader", "true");
        let mut stream = client.watch(self.request.clone()).await?;
        let next = &mut self.request.start_revision;
        while self.events_left > 0 && !is_output_closed() {
            let response = stream.next().await?;
            self.has_warned = false;
            if let oldest @ 1.. = response.compact_revision
                && response.cancel_reason.is_empty()
            {
                let why = format!("revision {next} has been compacted; the oldest is {oldest}");
                return Err(Status::out_of_range(why));
            }
            if response.canceled {
                return Err(Status::failed_precondition(response.cancel_reason));
            }
            for event in response.events.iter().take(self.events_left) {
                show_event(event, self.format);
                self.events_left -= 1;
            }
            match response.events.last().and_then(|event| event.kv.as_ref()) {
                Some(last) => *next = last.mod_revision + 1,
                None if response.created => {}
                None => *next = (response.header.unwrap_or_default().revision + 1).max(*next),
            }
        }
        Ok(())
    }
}
