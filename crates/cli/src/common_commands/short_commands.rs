//! The key commands that name no keyspace, such as `gryadkactl get`, unlike `gryadkactl v3 get`. v2
//! and v3 keys are separate. These commands use the v2 keys if the nodes serve the v2 API, and the
//! v3 keys otherwise. A v3 revision of 0 means the current one.

use std::time::Duration;

use client::OperatorError;
use tokio::time::{Instant, sleep};

use crate::cluster::{ClusterHandle, Node, RETRY_AFTER, may_pass};
use crate::error::KeyError;
use crate::etcd_commands::v3_keys::V3Keys;
use crate::gryadka_commands::v2_keys::watch::show_changes;
use crate::gryadka_commands::v2_keys::{KeyCommand, Keys, needs_v3};
use crate::output::format::KeyFormat;

/// Whether the nodes serve v2 keys. Fails if they disagree, because a command's keyspace would then
/// depend on the node that it reaches.
pub async fn serves_v2(cluster: &ClusterHandle) -> Result<bool, KeyError> {
    let states = v2_states(cluster).await?;
    let node = |is_on| states.iter().position(|it| *it == Some(is_on));
    match [true, false].map(|is_on| Some(cluster.nodes()[node(is_on)?].url())) {
        [Some(on), Some(off)] => Err(KeyError::Failed(format!(
            "{on} serves v2 keys, but {off} does not; use `gryadkactl v3`, or name only nodes that \
             serve v2"
        ))),
        [on, _] => Ok(on.is_some()),
    }
}

/// Whether each node serves v2 keys, if it responds. Fails if none does.
pub(crate) async fn v2_states(cluster: &ClusterHandle) -> Result<Vec<Option<bool>>, KeyError> {
    let (began, timeout) = (Instant::now(), cluster.timeouts().request);
    cluster.check().await.map_err(KeyError::Failed)?;
    // Every user may read this path.
    let ask = async |node: &Node| match node
        .download("/v2/machines", cluster.share_of(timeout), |_| Ok(()))
        .await
    {
        Err(OperatorError::Refused { status: 404, .. }) => Ok(false),
        result => result.map(|()| true),
    };
    loop {
        let responses = cluster.ask_all(ask).await;
        if responses.iter().any(Result::is_ok) {
            return Ok(responses.into_iter().map(Result::ok).collect());
        }
        let may_retry = responses.iter().any(|it| it.as_ref().is_err_and(may_pass));
        if !may_retry || began.elapsed() + RETRY_AFTER >= timeout {
            let errors = responses.iter().filter_map(|it| Some(it.as_ref().err()?.to_string()));
            let why = Vec::from_iter(errors).join("; ");
            return Err(if may_retry { KeyError::Failed(why) } else { KeyError::Arguments(why) });
        }
        sleep(RETRY_AFTER).await;
    }
}

fn needs_v2<T>(what: &str, instead: &str) -> Result<T, KeyError> {
    Err(KeyError::Arguments(format!(
        "{what} is only for v2 keys, and this cluster's v2 API is off; {instead}"
    )))
}

/// Runs a key command, and prints its result. A put makes its key expire after `ttl`.
pub async fn perform(
    cluster: &ClusterHandle,
    command: KeyCommand,
    format: KeyFormat,
    ttl: Option<Duration>,
) -> Result<(), KeyError> {
    if serves_v2(cluster).await? {
        return Keys::of(cluster, format).with_ttl(ttl).perform(command).await;
    }
    let keys = V3Keys::new(cluster, format).await?;
    match command {
        KeyCommand::Get(key) => keys.get(key.into(), 0).await,
        KeyCommand::Save(key, path) => keys.save(key.into(), &path).await,
        KeyCommand::List { all: true, .. } => needs_v2("--all", "v3 has no hidden keys"),
        KeyCommand::List { directory, limit, .. } => keys.list(directory.into(), 0, limit).await,
        KeyCommand::Swap(..) => needs_v2("`cas`", "use `etcdctl txn`"),
        KeyCommand::Increment(_) => needs_v2("`incr`", "use `etcdctl txn`"),
        KeyCommand::DeleteAll { .. } => needs_v2("--recursive", "use --prefix"),
        _ if format == KeyFormat::Table => needs_v2("a write's table", "use -w simple or -w json"),
        KeyCommand::Put(key, value) => keys.put(key.into(), value, ttl).await,
        KeyCommand::Delete(key) => keys.delete(key.into()).await,
        KeyCommand::DeletePrefix { prefix, is_confirmed } => {
            keys.delete_prefix(prefix.into(), is_confirmed).await
        }
    }
}

/// The arguments of `gryadkactl watch`.
pub struct WatchCommand {
    pub key: String,
    pub is_recursive: bool,
    pub is_prefix: bool,
    /// Whether the current values are printed first.
    pub has_initial: bool,
    pub count: Option<usize>,
    pub format: KeyFormat,
}

/// Prints changes.
pub async fn watch(cluster: &ClusterHandle, command: WatchCommand) -> Result<(), KeyError> {
    let WatchCommand { key, is_recursive, is_prefix, has_initial, count, format } = command;
    let watcher = match serves_v2(cluster).await? {
        false if is_recursive => return needs_v2("--recursive", "use --prefix"),
        false if has_initial => return needs_v2("--initial", "use `gryadkactl v3 watch --rev`"),
        false => {
            return V3Keys::new(cluster, format)
                .await?
                .watch(key.into(), is_prefix, 0, count)
                .await;
        }
        true if is_prefix => return needs_v3("watch"),
        true if is_recursive => {
            Keys::of(cluster, format).into_connection().await?.watch_directory(&key).await?
        }
        true => Keys::of(cluster, format).watch(&key).await?,
    };
    show_changes(watcher, has_initial, count, format).await
}
