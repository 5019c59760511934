//! Sends the calls about repairs. Each names its cluster, because the sender may not have one yet.

use std::time::Duration;

use identity::{ClusterId, ReplicaId};
use kv::LogPosition;

use super::Core;
use crate::message::{Call, Lane, PeerRequest, Reply};
use crate::types::command::Output;
use crate::types::reports::{DistrustReason, RepairCall, RepairReply, Report};

/// The time that a call and its reply may spend on the way.
const TRANSIT_TIME: Duration = Duration::from_millis(200);
/// How long a member may take to report, unless the election timeout is longer.
pub const REPORT_TIMEOUT: Duration = Duration::from_millis(300);
/// How long the leader may take to serve a repair call, excluding the time to collect reports.
pub const LEADER_TIMEOUT: Duration = Duration::from_secs(2);

impl Core {
    pub(crate) fn report_timeout(&self) -> Duration {
        REPORT_TIMEOUT.max(self.settings.election.max)
    }

    pub(crate) async fn report_of(
        &self,
        cluster: ClusterId,
        member: (ReplicaId, &str),
        timeout: Duration,
    ) -> Option<Report> {
        let call = call_of(RepairCall::Report, timeout);
        match self.peers.call_in(Some(cluster), member, Lane::Control, call, timeout).await.ok()? {
            Reply::OtherCluster { held: None } => {
                Some(Report { doubt: Some(DistrustReason::Emptied), ..Report::default() })
            }
            reply => match reply_of(reply).ok()? {
                (RepairReply::Report(report), _) => Some(*report),
                _ => None,
            },
        }
    }

    pub(crate) async fn ask(
        &self,
        cluster: ClusterId,
        to: (ReplicaId, &str),
        call: RepairCall,
        timeout: Duration,
    ) -> Result<(RepairReply, Option<LogPosition>), String> {
        let call = call_of(call, timeout);
        let reply =
            self.peers.call_in(Some(cluster), to, Lane::Members, call, timeout + TRANSIT_TIME);
        reply_of(reply.await.map_err(|error| error.to_string())?)
    }
}

fn call_of(call: RepairCall, timeout: Duration) -> Call {
    Call::Execute { request: PeerRequest::Repair(call), timeout_ms: timeout.as_millis() as u32 }
}

fn reply_of(reply: Reply) -> Result<(RepairReply, Option<LogPosition>), String> {
    match reply {
        Reply::Executed(Ok(done)) => match done.value {
            Output::Repair(reply) => Ok((reply, done.position)),
            other => Err(format!("unexpected response {other:?}")),
        },
        Reply::Executed(Err(rejection)) => Err(rejection.to_string()),
        Reply::Refused(why) => Err(why),
        other => Err(format!("unexpected response {other:?}")),
    }
}
