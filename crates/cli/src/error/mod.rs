//! Why a command fails: [`ControlError`] for operator commands, and [`KeyError`] for key commands.

mod control;
mod key;
pub(crate) mod login;

pub use self::control::ControlError;
pub(crate) use self::control::final_if_denied;
pub(crate) use self::key::AttemptError;
pub use self::key::KeyError;
