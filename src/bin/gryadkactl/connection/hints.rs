//! Notes that follow an error, if the connection settings may have caused it.

use std::cell::Cell;

use cli::{ClusterHandle, boxed};
use client::Security;

use super::credentials::path_variable;

thread_local! {
    /// The command's nodes, and the kind of listener ("client" or "admin") that it needs there. The
    /// handle is leaked, because its connections may outlive their runtime.
    static EXPECTED: Cell<Option<(&'static ClusterHandle, &'static str)>> = const { Cell::new(None) };
    /// Whether the command calls a node without TLS.
    static IS_PLAIN: Cell<bool> = const { Cell::new(false) };
}

pub fn note_urls(urls: &[&str]) {
    IS_PLAIN.set(IS_PLAIN.get() || urls.iter().any(|url| url.starts_with("http:")));
}

pub fn expect_listeners(cluster: &ClusterHandle, kind: &'static str) {
    EXPECTED.set(Some((Box::leak(Box::new(cluster.clone())), kind)));
}

/// Appends hints to the error of a command that exits with `status`.
pub async fn with_hints(status: i32, mut error: String) -> String {
    let is_set = |name| path_variable(name).is_some();
    let is_plain = IS_PLAIN.get() && Security::tls_of_process().is_none();
    if status == 1 && is_plain && is_set("ETCDCTL_CACERT") {
        error += "\nnote: ETCDCTL_CACERT was not used; if the nodes need TLS, write https://";
    }
    if cli::lacked_login() && is_set("ETCDCTL_USER") {
        error += "\nnote: ETCDCTL_USER was not used; if it is meant for these nodes, give --user";
    }
    if let Some((cluster, kind)) = EXPECTED.take().filter(|_| matches!(status, 1 | 2))
        && let Some(wrong) = boxed::find_wrong_listener(cluster, kind).await
    {
        error += &format!("\nnote: {wrong}");
        if kind == "admin" {
            error += "; give the address of listen.admin, which `gryadkactl status -w json` shows";
        }
    }
    error
}
