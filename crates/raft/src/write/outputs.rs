//! Converts the state machine's outputs into the responses of each API.

use kv::v2::{Event, Failure, Indexed};
use kv::{KeyResponse, RequestError};

use crate::core::leader_calls::unexpected;
use crate::types::command::Output;

/// The outer error means that no outcome is known. The inner one is the state machine's rejection.
pub type ExecutedV3 = Result<Result<mvcc::Output, mvcc::Error>, RequestError>;

/// Converts the output of a v2 write into its event or its error.
pub fn to_event(output: Indexed<Output>) -> Result<Indexed<Event>, Failure> {
    let Indexed { value, index, position, .. } = output;
    match value {
        Output::Written(Ok(event)) => Ok(Indexed::new(event, index, position)),
        Output::Written(Err(Failure::Rejected(mut error))) => {
            error.position = position;
            Err(error.into())
        }
        Output::Written(Err(refused)) => Err(refused),
        Output::Submitted(_)
        | Output::CountedDown
        | Output::V3(_)
        | Output::Loaded(_)
        | Output::Repair(_)
        | Output::Nothing
        | Output::Envelope(_)
        | Output::NotAdmitted(_) => Err(unexpected(&value).into()),
    }
}

/// Converts the output of a command on one key into the client's response.
pub fn to_answer(output: Indexed<Output>) -> Result<KeyResponse, RequestError> {
    let Indexed { value, index, position, .. } = output;
    match value {
        Output::Submitted(outcome) => Ok(KeyResponse { outcome, index, position }),
        Output::Written(_)
        | Output::CountedDown
        | Output::V3(_)
        | Output::Loaded(_)
        | Output::Repair(_)
        | Output::Nothing
        | Output::Envelope(_)
        | Output::NotAdmitted(_) => Err(unexpected(&value)),
    }
}

/// Extracts the result of a v3 command from the output of the state machine.
pub fn to_v3_output(executed: Indexed<Output>) -> ExecutedV3 {
    match executed.value {
        Output::V3(result) => Ok(result),
        other => Err(unexpected(&other)),
    }
}
