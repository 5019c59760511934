//! Data directories and backups that earlier releases wrote.
