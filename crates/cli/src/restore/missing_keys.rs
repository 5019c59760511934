//! Creates missing keys with the batches of a restore, for an import that has no backup file.

use backup::{Entry, Item};
use kv::Key;

use super::batched::Loader;
use super::hold;
use super::run::Run;
use super::writes::Merge;
use crate::cluster::ClusterHandle;
use crate::error::ControlError;

/// A restore run (see `run.rs`) that keeps existing keys.
pub struct MissingKeys(Run);

impl MissingKeys {
    /// Starts a run, which ends all earlier runs. `None` if this user cannot send batches.
    pub async fn start(target: &ClusterHandle) -> Result<Option<MissingKeys>, ControlError> {
        let Ok(status) = hold::status(target).await? else { return Ok(None) };
        if status.holds_clients() {
            let why = "a restore holds clients off; complete it, or run `gryadkactl abort-restore`";
            return Err(ControlError::Refused(why.into()));
        }
        let mut run = status.run(target);
        run.start(None).await?;
        Ok(Some(MissingKeys(run)))
    }

    /// Creates the keys that do not exist, and ends the run.
    pub async fn create(mut self, pairs: &[(&str, &str)]) -> Result<(), ControlError> {
        let mut loader = Loader::new(&mut self.0, pairs.len() as u64, Some(Merge::Keep));
        loader.how_to_go_on = "imported keys are kept: rerun the command to resume";
        for (name, value) in pairs {
            let key = Key::try_from(*name).expect("the name was checked");
            let item = Item::new(key, Some(value.to_string().into()), None);
            loader.push(Entry::Node(item)).await?;
        }
        let progress = loader.finish().await?;
        self.0.finish().await?;
        progress.finish().map(drop)
    }
}
