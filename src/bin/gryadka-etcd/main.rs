//! A Raft member that takes etcd's flags, variables and configuration file. `config::etcd` reads
//! and translates them. Start reading at `serve` below.
//!
//! | file or folder | job |
//! |---|---|
//! | `action` | the subcommands, and `--check` |
//! | `plan`, `initial_cluster`, `logging` | what this program derives from the settings |
//! | `data_directory` | inspecting, converting and recovering the data before the replica starts |
//! | `bootstrap` | the calls by which a majority agrees on a new cluster |
//! | `check` | `--check` and `--rehearse` |
//! | `snapshots` | the way back: `--check-return`, `snapshot save` and `snapshot restore` |
//!
//! The member can start on etcd's data directory, which it then *converts* to its own format. The
//! *way back* is the return from this server to etcd.

mod action;
mod bootstrap;
mod check;
mod data_directory;
mod initial_cluster;
mod logging;
mod plan;
mod snapshots;
#[cfg(test)]
mod tests;

use std::env;
use std::error::Error;
use std::fmt::Display;
use std::fs::File;
use std::io::{Read, Write};
use std::path::Path;
use std::sync::Arc;

use config::EXIT_BAD_CONFIG;
use config::etcd::certificates::Certificates;
use config::etcd::raw_settings::RawSettings;
use config::etcd::sources::Request;
use config::etcd::way_back::Quota;
use config::etcd::{help, sources};
use gryadka::node::{self, OpenedEarly, ReservedPorts, StartError};
use gryadka::process;
use identity::ReplicaId;

use self::action::Action;
use self::plan::Plan;

#[global_allocator]
static ALLOCATOR: os::allocator::Allocator = os::allocator::Allocator;

const MAX_FILE_BYTES: u64 = 1 << 20;

fn main() {
    gryadka::process::end_on_panic();

    let (action, given) = read_arguments().unwrap_or_else(|why| fail(EXIT_BAD_CONFIG, why));

    let plan = || Plan::new(&given).unwrap_or_else(|why| fail(EXIT_BAD_CONFIG, why));
    let said = match action {
        Action::Serve => return run(plan()),
        Action::Check => unless_failed(check::check(given, false)),
        Action::Rehearse => unless_failed(check::check(given, true)),
        Action::CheckReturn(release) => unless_failed(snapshots::check::check(given, release)),
        Action::UndoConversion => data_directory::undo::undo_conversion(&plan().member),
        Action::Save(file) => snapshots::save(&plan().member, Quota::of(&given), &file),
        Action::Restore { file, drops_later_writes } => {
            snapshots::restore(&plan().member, Quota::of(&given), &file, drops_later_writes)
        }
    };
    process::show(&said.unwrap_or_else(|why| fail(1, why)))
}

/// Returns the report of a check that has passed. Otherwise prints it, and exits.
fn unless_failed((report, has_passed): (String, bool)) -> Result<String, String> {
    if !has_passed {
        let _ = writeln!(std::io::stdout(), "{report}");
        std::process::exit(1)
    }
    Ok(report)
}

fn fail(status: i32, why: impl Display) -> ! {
    process::fail(status, format!("error: {why}"))
}

fn read_arguments() -> Result<(Action, RawSettings), String> {
    let mut words = Vec::from_iter(env::args_os().skip(1));
    let action = Action::take(&mut words)?;
    match sources::read(words, env::vars_os(), read_file)? {
        Request::Help => process::show(&help::help()),
        Request::Version(reported) => process::show(&help::version(reported, &process::version())),
        Request::Serve(given) => Ok((action, *given)),
    }
}

fn run(plan: Plan) {
    plan.logging.start().unwrap_or_else(|why| fail(EXIT_BAD_CONFIG, why));
    process::start_audit_log(plan.audit_log.as_deref());
    if let Err(error) = serve(&plan) {
        if plan.logging.outputs != ["stderr"] {
            log::error!("{error}");
        }
        fail(1, error);
    }
}

fn read_file(path: &Path) -> Result<String, String> {
    let unreadable = |error| format!("cannot be read: {error}");
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|it| it.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes));
    match read.map_err(unreadable)? as u64 > MAX_FILE_BYTES {
        true => Err("is larger than the limit of 1 MiB".into()),
        false => Ok(os::text::decode(&bytes).map_err(unreadable)?.into()),
    }
}

fn serve(plan: &Plan) -> Result<(), Box<dyn Error>> {
    let (member, layout, stop) = (&plan.member, &plan.member.layout, process::stop_signal());
    for (level, line) in &plan.notes {
        log::log!(*level, "{line}");
    }
    // Test the listen addresses first. If etcd still runs, this fails before its files are read.
    actix::System::new().block_on(async { node::try_endpoints(&plan.node.listeners.endpoints) })?;
    // The default directory may be in a container's own file system, which does not outlive it.
    if let Some(source) = plan.ignored_data_dir.as_ref().filter(|_| !layout.data_dir.exists()) {
        let why = format!(
            "{source} has no effect, so the data would go to {}; set data-dir in the configuration \
             file or, if there is none, --data-dir or ETCD_DATA_DIR",
            layout.data_dir.display()
        );
        return Err(why.into());
    }
    data_directory::layout::create_private(&layout.data_dir)?;
    let _lock = layout.lock()?;
    // If etcd's database is there, it must be converted first, while etcd's clients are trying to
    // reconnect. Open the ports now, so that they wait in the accept queue instead of backing off.
    let endpoints =
        if layout.database().is_file() { &plan.node.listeners.endpoints[..] } else { &[] };
    let ports = actix::System::new().block_on(async { ReservedPorts::open(endpoints) })?;
    let mut early = OpenedEarly { ports, store: None };

    let mut config = plan.node.clone();
    config.client_tls = plan.client_tls.clone().map(Certificates::load).transpose()?;
    config.peer_tls = match plan.peer_tls.clone().map(Certificates::load).transpose() {
        Err(why) if !plan.peers_need_tls() => {
            log::warn!("members that use https cannot be called: {why}");
            None
        }
        loaded => loaded?,
    };
    client::secure(client::Security { tls: config.peer_tls.clone(), token: None });
    // The member learns its ID and its cluster under these preliminary settings.
    let context = Arc::new(config.clone().into());

    // `--force-new-cluster` makes this member the only member of a new cluster. It acts only once,
    // so that a flag left in the configuration cannot split the cluster at a later restart.
    // - `plan.forces_new_cluster`: the flag was given.
    // - `forces_new_cluster`: this start obeys it.
    // - `uses_flag`: this start uses it up, so later starts ignore it until one omits it.
    let mut forces_new_cluster = plan.forces_new_cluster;
    let mut uses_flag = forces_new_cluster;
    if uses_flag && let Some(why) = data_directory::forced_recovery::why_ignored(&context, member)?
    {
        (forces_new_cluster, uses_flag) = (false, why.uses_flag(layout.database().is_file()));
        // The flag stays usable only if it was ignored because the other members are running and
        // form a quorum. "Them" in the warning means those members.
        let risk = if uses_flag {
            ""
        } else {
            "; it acts if you start again without them within ten minutes"
        };
        log::warn!("ignoring --force-new-cluster, because {why}{risk}");
    }
    config.member.advice_without_quorum =
        plan.forces_new_cluster.then(|| data_directory::forced_recovery::advice(layout));
    let (mut identity, has_data) =
        data_directory::prepare::prepare(plan, &context, forces_new_cluster, &mut early)?;
    let (id, bootstrap_record) = (identity.id, data_directory::prepare::bootstrap_record(layout));
    config.member.bootstrap_record = serde_json::to_value(&bootstrap_record)?;
    // `origin.data` describes the etcd data that the cluster was bootstrapped from, if any.
    let began_empty =
        bootstrap_record.filter(|bootstrap_record| bootstrap_record.origin.data.is_none());
    config.member.empty_cluster = began_empty.map(|bootstrap_record| bootstrap_record.cluster);
    // Error messages quote these instructions for replacing this member.
    config.member.replacement = Some(bootstrap::replacement(id));
    // Use the URL from the flags, because the directory may come from another member.
    identity.members.insert(id, member.peer_url.clone());
    config.deployment = member.deployment(identity);
    if forces_new_cluster && has_data {
        // `bump` is how many revisions to skip, since clients may have seen some that were lost.
        data_directory::forced_recovery::recover(
            &mut config.deployment,
            &member.peer_url,
            plan.bump,
        )?;
    }
    data_directory::forced_recovery::record(layout, plan.forces_new_cluster, uses_flag)?;
    node::run(config, early, stop).map_err(|error| with_etcds_remedy(error, id, member.self_repair))
}

/// Rewords a start error for etcd's operators, with a hexadecimal ID and, for corruption, a remedy.
fn with_etcds_remedy(error: StartError, id: ReplicaId, self_repair: bool) -> Box<dyn Error> {
    match (error.damage(), error) {
        (Some(damage), _) => {
            let replacement = bootstrap::replacement(id);
            let repair = if self_repair { "" } else { "start it with self-repair on, or " };
            format!(
                "member {id:x}: {damage}; if its data is damaged, {repair}{replacement}; without other members, restore a snapshot"
            )
            .into()
        }
        (_, StartError::Stranger(why)) => format!("member {id:x} cannot take part: {why}").into(),
        (_, error) => error.into(),
    }
}
