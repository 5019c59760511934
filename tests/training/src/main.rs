//! Runs the workloads from which `bin/optimize` takes its profile.
//!
//! The compiler optimizes code for size if the training never reaches it. So a workload belongs
//! here if users wait for it, even if it is rare. `train` lists the workloads, and `cluster` starts
//! the servers.

mod cluster;
mod grpc;
mod http;
mod load;
mod locks;

use std::path::Path;
use std::process::ExitCode;

use cluster::{Cluster, Server};
use tokio::signal::unix::{SignalKind, signal};

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error>>;

fn main() -> ExitCode {
    let arguments = Vec::from_iter(std::env::args_os().skip(1));
    let [programs, directory] = &arguments[..] else {
        eprintln!("usage: training PROGRAMS_DIRECTORY EMPTY_DIRECTORY");
        return ExitCode::from(2);
    };
    let result = actix::System::new().block_on(async {
        // Dropping the training kills its servers, which the signal alone would leave running.
        let mut terminate = signal(SignalKind::terminate())?;
        tokio::select! {
            result = train(Path::new(programs), Path::new(directory)) => result,
            _ = terminate.recv() => Err("received SIGTERM".into()),
        }
    });
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error}\nThe servers' logs are in {}.", directory.display());
            ExitCode::FAILURE
        }
    }
}

async fn train(programs: &Path, directory: &Path) -> Result {
    let (programs, directory) = (std::path::absolute(programs)?, std::path::absolute(directory)?);
    let start = async |server| Cluster::start(server, &programs, &directory).await;

    let mut etcd = start(Server::EtcdWithTls).await?;
    grpc::keys(&etcd).await?;
    grpc::kubernetes(&etcd).await?;
    grpc::catch_up(&mut etcd).await?;
    etcd.restart().await?;
    let v3_backup = etcd.back_up()?;
    etcd.stop()?;

    let mut raft = start(Server::Raftkvd).await?;
    grpc::keys(&raft).await?;
    grpc::kubernetes(&raft).await?;
    http::keys(&raft).await?;
    raft.restart().await?;
    raft.stop()?;

    let mut raft = start(Server::Raft).await?;
    raft.restore(&v3_backup)?;
    grpc::keys(&raft).await?;
    raft.stop()?;

    let mut caspaxos = start(Server::Caspaxos).await?;
    locks::commands(&caspaxos)?;
    http::keys(&caspaxos).await?;
    caspaxos.restart().await?;
    let caspaxos_backup = caspaxos.back_up()?;
    caspaxos.stop()?;

    let mut caspaxos = start(Server::CaspaxosWithTls).await?;
    caspaxos.restore(&caspaxos_backup)?;
    http::v2(&caspaxos).await?;
    caspaxos.stop()
}
