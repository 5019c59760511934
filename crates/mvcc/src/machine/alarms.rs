//! Replicated alarms. As in etcd, an alarm of any member restricts the whole cluster.

use etcd_proto::alarm_request::AlarmAction;
use etcd_proto::{AlarmMember, AlarmRequest, AlarmType, Code, Error};
use prost::Message;

use crate::rows::{ALARMS, RowWrite, Rows, corrupt};

/// The limit on active alarms, which is needed because clients may raise them for any member ID.
const MAX_ALARMS: usize = 1024;

/// The active alarms, oldest first. Nothing is stored while there are none.
#[derive(Clone, PartialEq, Message)]
pub struct Alarms {
    /// The active alarms, without duplicates.
    #[prost(message, repeated, tag = "1")]
    pub active: Vec<AlarmMember>,
}

impl Alarms {
    /// Whether any member has this alarm.
    pub fn has(&self, alarm: AlarmType) -> bool {
        self.active.iter().any(|it| it.alarm() == alarm)
    }

    /// Whether any member has raised the corruption alarm.
    pub fn is_corrupt(&self) -> bool {
        self.has(AlarmType::Corrupt)
    }

    /// Raises or clears an alarm, and returns whether that changed anything.
    pub(crate) fn apply(&mut self, request: AlarmRequest) -> Result<bool, Error> {
        let alarm = AlarmMember { member_id: request.member_id, alarm: request.alarm };
        match (request.action(), self.active.iter().position(|it| *it == alarm)) {
            (AlarmAction::Activate, None) if self.active.len() >= MAX_ALARMS => {
                let why = format!("{MAX_ALARMS} alarms are active already");
                return Err(Error::new(Code::ResourceExhausted, why));
            }
            (AlarmAction::Activate, None) if alarm.alarm() != AlarmType::None => {
                self.active.push(alarm);
            }
            (AlarmAction::Deactivate, Some(_)) => self.active.retain(|it| *it != alarm),
            _ => return Ok(false),
        }
        Ok(true)
    }

    pub(crate) fn load(rows: &dyn Rows) -> Result<Self, Error> {
        Self::decode(rows.get(&[ALARMS])?.unwrap_or_default()).map_err(|_| corrupt(&[ALARMS]))
    }

    pub(crate) fn write(&self) -> RowWrite {
        (vec![ALARMS], (!self.active.is_empty()).then(|| self.encode_to_vec().into()))
    }
}
