//! The entry point of `gryadkactl`: this crate's commands as boxed futures.
//!
//! An `async fn` is compiled by each crate that awaits it, at that crate's optimization level.
//! Boxing the futures compiles them in this crate instead, whose level is lower.

use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use client::{Endpoint, Security};
use config::Cluster;
use futures::future::LocalBoxFuture;

use crate::archive::recorder::{ArchiveHealth, Retention};
use crate::cluster::ClusterHandle;
use crate::common_commands::status::StatusOptions;
use crate::error::{ControlError, KeyError};
use crate::etcd_commands::import::EtcdSource;
use crate::etcd_commands::v3_keys::{HistoryQuery, Revert, V3Keys};
use crate::gryadka_commands::acceptors::change::{AcceptorControl, ProposerChoice, RescanRate};
use crate::gryadka_commands::acceptors::plan::Operation;
use crate::gryadka_commands::acceptors::single_step::SingleStep;
use crate::gryadka_commands::import_js::Import;
use crate::gryadka_commands::v2_keys::KeyCommand;
use crate::keyspace::v3::when::When;
use crate::output::format::{Format, KeyFormat};
use crate::restore::restorer::RestoreOptions;

type Done = Result<(), ControlError>;
type Counted = Result<u64, ControlError>;
type KeyDone = Result<(), KeyError>;

macro_rules! boxed {
    ($lifetime:lifetime: $($name:ident($($argument:ident: $type:ty),*) -> $output:ty = $original:path;)+) => {$(
        #[inline(never)]
        pub fn $name<$lifetime>($($argument: $type),*) -> LocalBoxFuture<$lifetime, $output> {
            Box::pin($original($($argument),*))
        }
    )+};
}

boxed! {
    'a:
    operate(control: &'a AcceptorControl, operation: &'a Operation, pace: RescanRate)
        -> Done = AcceptorControl::operate;
    step(control: &'a AcceptorControl, step: SingleStep, at: &'a ProposerChoice, acceptor: &'a str,
        quorum: usize) -> Done = AcceptorControl::step;
    rescan(control: &'a AcceptorControl, pace: RescanRate) -> Done = AcceptorControl::rescan;
    dump(control: &'a AcceptorControl, format: Format) -> Done = AcceptorControl::dump;
    list_registers(control: &'a AcceptorControl, acceptor: &'a str, is_deleted: bool)
        -> Done = AcceptorControl::list;
    wipe(control: &'a AcceptorControl, acceptor: &'a str) -> Done = AcceptorControl::wipe;
    back_up(cluster: &'a ClusterHandle, path: &'a Path) -> Counted = crate::backup::back_up;
    back_up_listed(endpoint: &'a Endpoint, path: &'a Path) -> Counted = crate::backup::back_up_listed;
    export_etcd(cluster: &'a ClusterHandle, path: &'a Path)
        -> Result<i64, ControlError> = crate::etcd_commands::export::export_etcd;
    restore(path: &'a Path, are_lines: bool, at: Option<When>, cluster: &'a ClusterHandle,
        options: RestoreOptions) -> Counted = crate::restore::restorer::restore;
    follow(cluster: &'a ClusterHandle, path: &'a Path, retention: Retention, health: &'a ArchiveHealth)
        -> Done = crate::archive::recorder::follow;
    compare(operands: [crate::common_commands::compare::Operand; 2], prefix: Bytes, revision: Option<i64>, is_v3_only: bool)
        -> Result<bool, String> = crate::common_commands::compare::compare;
    abort_restore(cluster: &'a ClusterHandle) -> Done = crate::restore::hold::abort_restore;
    import(import: Import, cluster: &'a ClusterHandle, timeout: Duration) -> Done = Import::perform;
    connect_to_etcd(endpoint: &'a Endpoint, security: &'a Security, login: Option<(&'a str,
        &'a str)>) -> Result<EtcdSource, ControlError> = EtcdSource::connect;
    back_up_etcd(source: &'a EtcdSource, path: &'a Path) -> Counted = EtcdSource::back_up;
    import_etcd(source: &'a EtcdSource, cluster: &'a ClusterHandle, options: RestoreOptions)
        -> Counted = EtcdSource::import_into;
    show_status_at(nodes: &'a [Endpoint], options: StatusOptions) -> Done = crate::common_commands::status::show_status_at;
    show_status_of(cluster: &'a Cluster, options: StatusOptions) -> Done = crate::common_commands::status::show_status_of;
    show_top_at(cluster: &'a ClusterHandle, every: Duration, count: Option<u64>)
        -> Done = crate::common_commands::status::top::show_top_at;
    show_top_of(admins: &'a ClusterHandle, every: Duration, count: Option<u64>)
        -> Done = crate::common_commands::status::top::show_top_of;
    show_clients(cluster: &'a ClusterHandle, most: usize, format: crate::output::format::Format)
        -> Done = crate::common_commands::status::clients::show_clients;
    disconnect_clients(cluster: &'a ClusterHandle, user: Option<&'a str>, address: Option<std::net::IpAddr>)
        -> Done = crate::common_commands::status::clients::disconnect_clients;
    scrub(cluster: &'a ClusterHandle) -> Done = crate::common_commands::scrub::scrub;
    show_upgrade(cluster: &'a ClusterHandle) -> Done = crate::common_commands::upgrade::show;
    finish_upgrade(cluster: &'a ClusterHandle) -> Done = crate::common_commands::upgrade::finish;
    check(cluster: &'a ClusterHandle) -> Result<(), String> = ClusterHandle::check;
    cluster_id(cluster: &'a ClusterHandle) -> Option<String> = ClusterHandle::id;
    cluster_id_at(url: &'a str, security: &'a Security, timeout: Duration)
        -> Option<String> = crate::cluster::cluster_id_at;
    find_wrong_listener(cluster: &'a ClusterHandle, kind: &'a str)
        -> Option<String> = ClusterHandle::find_wrong_listener;
    debug(cluster: &'a ClusterHandle, path: &'a str, merges: bool)
        -> KeyDone = crate::common_commands::status::debug::debug;
    perform(cluster: &'a ClusterHandle, command: KeyCommand, format: KeyFormat, ttl: Option<Duration>)
        -> KeyDone = crate::common_commands::short_commands::perform;
    watch(cluster: &'a ClusterHandle, command: crate::common_commands::short_commands::WatchCommand)
        -> KeyDone = crate::common_commands::short_commands::watch;
    observe(cluster: &'a ClusterHandle, name: String, is_v3: bool)
        -> KeyDone = crate::common_commands::lock::v3::observe;
    show_usage(cluster: &'a ClusterHandle, prefix: Bytes, is_v3_only: bool, format: Format)
        -> KeyDone = crate::common_commands::usage::show;
    hint_at_v2(cluster: &'a ClusterHandle, key: &'a str) -> Option<String> = crate::keyspace::hints::hint_at_v2;
    hint_at_v3(cluster: &'a ClusterHandle, key: &'a str) -> Option<String> = crate::keyspace::hints::hint_at_v3;
    v3_keys(cluster: &'a ClusterHandle, format: KeyFormat)
        -> Result<V3Keys, KeyError> = V3Keys::new;
    v3_resolve(keys: &'a mut V3Keys, prefix: Bytes, when: When)
        -> Result<i64, KeyError> = V3Keys::resolve;
    v3_history(keys: V3Keys, query: HistoryQuery) -> KeyDone = V3Keys::history;
    v3_revert(keys: V3Keys, revert: Revert) -> KeyDone = V3Keys::revert;
    v3_get(keys: V3Keys, key: Bytes, revision: i64) -> KeyDone = V3Keys::get;
    v3_list(keys: V3Keys, prefix: Bytes, revision: i64, limit: Option<u64>)
        -> KeyDone = V3Keys::list;
    v3_watch(keys: V3Keys, key: Bytes, is_prefix: bool, revision: i64, count: Option<usize>)
        -> KeyDone = V3Keys::watch;
    v3_put(keys: V3Keys, key: Bytes, value: Bytes, ttl: Option<Duration>) -> KeyDone = V3Keys::put;
    v3_delete(keys: V3Keys, key: Bytes) -> KeyDone = V3Keys::delete;
    v3_delete_prefix(keys: V3Keys, prefix: Bytes, is_confirmed: bool)
        -> KeyDone = V3Keys::delete_prefix;
    v3_compact(keys: V3Keys, when: When) -> KeyDone = V3Keys::compact;
    v3_compact_all(keys: V3Keys) -> KeyDone = V3Keys::compact_all;
}
