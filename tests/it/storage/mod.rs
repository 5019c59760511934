//! Stores give space back, and cope with corruption, full or hung disks and lost directories.

mod collection;
mod damage;
mod data_directory;
mod disks;
mod scrub;
