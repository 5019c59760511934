//! Stores give space back, and cope with corruption and with full or hung disks.

mod collection;
mod damage;
mod disks;
mod scrub;
