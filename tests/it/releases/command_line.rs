//! Commands and flags of earlier releases.
