//! What any thread does when it finds the store broken: start self-repair, or exit.

use std::fmt::Display;
use std::sync::{Arc, OnceLock};

type Repair = Box<dyn Fn(bool) + Send + Sync>;

/// Receives the failures of one node's store. Clones share it.
#[derive(Clone, Default)]
pub struct CorruptionHandler(Arc<OnceLock<Repair>>);

impl CorruptionHandler {
    /// Sets the function that starts a repair, once the store is open. Its argument says whether
    /// the failure is certainly corruption. It returns only if it cannot repair anything.
    pub(crate) fn set_repair(&self, repair: impl Fn(bool) + Send + Sync + 'static) {
        let _ = self.0.set(Box::new(repair));
    }

    pub(crate) fn repair_if_corrupt(&self, is_certain: bool) {
        self.0.get().iter().for_each(|repair| repair(is_certain));
    }

    /// Exits with `EX_IOERR` from sysexits, after a failed write or a corrupt read.
    pub(crate) fn exit(&self, whose: impl Display, error: impl Display) -> ! {
        log::error!(
            "{whose}: {error}. The store can no longer be trusted, so this process exits; check \
             the disk and restart it"
        );
        self.repair_if_corrupt(false);
        crate::log_output::exit(74)
    }
}
