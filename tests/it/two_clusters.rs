//! Tools reject endpoints that belong to different clusters.
