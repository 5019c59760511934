//! Stores give space back, and cope with corruption, full or hung disks and lost directories.

mod absent_acceptor;
mod collection;
mod damage;
mod data_directory;
mod disks;
mod scrub;
