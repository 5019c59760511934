//! `gryadkactl chart`: the commands that the Helm chart's scripts run in its pods and jobs.
//! Read `release` first, whose `Release` they all use. `pod` starts servers; `hooks` runs upgrades.

mod attempts;
mod backups;
mod caspaxos_files;
mod caspaxos_users;
mod hooks;
mod kubernetes;
mod members;
mod pod;
mod reconciler;
mod release;
mod users;

use std::ffi::OsString;

use cli::helm_rollout::Ordinal;
use cli::say;
use structopt::StructOpt;
use structopt::clap::AppSettings;

use self::attempts::Result;
use self::release::Release;
use super::runtime;

/// For the scripts of the Helm chart only
#[derive(StructOpt)]
#[structopt(setting = AppSettings::Hidden)]
pub struct Arguments {
    #[structopt(flatten)]
    release: Release,
    #[structopt(subcommand)]
    command: Command,
}

#[derive(StructOpt)]
enum Command {
    /// Start a pod's server
    Start {
        ordinal: Ordinal,
        server: Vec<OsString>,
    },
    /// Run beside a pod's server, whose credentials had this digest at its start
    Attend {
        ordinal: Ordinal,
        credentials: u64,
    },
    /// Have a pod restart as the only member of a new cluster
    Recover {
        #[structopt(long)]
        yes_i_lose: bool,
    },
    /// Run gryadkactl with the cluster's addresses and credentials
    Ctl {
        words: Vec<String>,
    },
    /// Write a key, and read it through every member
    Test,
    Prepare(hooks::Prepare),
    Apply(hooks::Apply),
    Backup(backups::Command),
}

pub fn run(Arguments { release, command }: Arguments) -> ! {
    let work = async {
        release.secure()?;
        match command {
            Command::Start { ordinal, server } => pod::start(&release, ordinal, &server).await,
            Command::Attend { ordinal, credentials } => {
                pod::attend(&release, ordinal, credentials).await
            }
            Command::Recover { yes_i_lose } => pod::recover(&release, yes_i_lose).await,
            Command::Ctl { words } => {
                let status =
                    release.gryadkactl(0..release.replicas).await?.args(words).status().await;
                std::process::exit(status.map_err(|error| error.to_string())?.code().unwrap_or(1))
            }
            Command::Test => test(&release).await,
            Command::Prepare(arguments) => hooks::prepare(&release, arguments).await,
            Command::Apply(arguments) => hooks::apply(&release, arguments).await,
            Command::Backup(command) => backups::run(&release, command).await,
        }
    };
    // The chart's scripts report their errors on standard output.
    let work = async { work.await.map_err(|why| say(&format!("error: {why}"))).map_err(|()| "") };
    runtime::run(work, |_| 1, "stopped")
}

async fn test(release: &Release) -> Result {
    let members = members::confirmed(release).await?.members.all;
    let keyspace = release.is_raft().then_some("v3");
    let (key, value) =
        (format!("helm-test/{}", rand::random::<u32>()), rand::random::<u64>().to_string());
    let ask = async |words: &[&str]| {
        let output = release.gryadkactl([]).await?.args(keyspace).args(words).output().await;
        let output = output.map_err(|error| error.to_string())?;
        let text = |bytes| String::from_utf8_lossy(bytes).trim().to_owned();
        if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) }
    };
    ask(&["put", "--endpoints", &release.service(), "--ttl", "60s", &key, &value]).await?;
    for n in &members {
        let found = ask(&["get", "--endpoints", &release.url(*n), &key]).await?;
        if found != value {
            return Err(format!("{} has {found:?} in {key} instead of {value:?}", release.pod(*n)));
        }
    }
    say(&format!("wrote {key} and read it through {} members", members.len()));
    release.run(members.iter().copied(), &["status"]).await?;
    match members.len() == release.replicas as usize {
        true => Ok(()),
        false => Err(format!("there are {} replicas; run `helm upgrade` again", release.replicas)),
    }
}
