//! Lists the v2 keys of a cluster (`scan`), and reads and raises their index (`index`).

pub mod index;
pub mod scan;

use client::{ClientError, ErrorKind};

/// Whether the cluster will never accept the key: its value is too large, or its path conflicts
/// with another key or directory (etcd cannot store both `a` and `a/b`).
pub fn is_misfit(error: &ClientError) -> bool {
    const NOT_A_FILE: u16 = 102;
    const NOT_A_DIRECTORY: u16 = 104;
    match &error.kind {
        ErrorKind::Status { status, error_code, .. } => {
            *status == 413 || matches!(error_code, Some(NOT_A_FILE | NOT_A_DIRECTORY))
        }
        ErrorKind::IsDirectory => true,
        _ => false,
    }
}
