//! The HTTP routes that several parts of this crate use.

pub const RESTORE_ROUTE: &str = "/v2/admin/restore";
/// The backup route on client and admin listeners.
pub const BACKUP_ROUTE: &str = "/v2/admin/backup";
pub const UPGRADE_ROUTE: &str = "/v2/admin/upgrade";
/// The route at which etcd says whether its v2 API requires logins.
pub const V2_AUTH_ROUTE: &str = "/v2/auth/enable";
