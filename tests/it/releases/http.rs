//! Routes and JSON fields of earlier releases.
