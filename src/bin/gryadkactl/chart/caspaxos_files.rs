//! Writes CASPaxos's configuration files. Pod N runs node pN.NAME, proposer pN and acceptor aN.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use cli::helm_rollout::Ordinal;
use config::{Cluster, write_deployment};
use serde_json::json;

use super::attempts::Result;
use super::caspaxos_users;
use super::release::{Release, failed};

type Ordinals = BTreeSet<Ordinal>;

fn node(release: &Release, n: Ordinal) -> String {
    format!("p{n}.{}", release.name)
}

pub fn data_dir(release: &Release) -> PathBuf {
    release.volume.join("caspaxos")
}

/// Writes a cluster file with a node and an acceptor for each pod in any of the three sets. The
/// pods in `proposers` also run a proposer, which starts with the `initial` acceptors.
pub fn write_cluster(
    release: &Release,
    others: &Ordinals,
    proposers: &Ordinals,
    initial: &Ordinals,
) -> Result<PathBuf> {
    let any = if Path::new("/proc/net/if_inet6").exists() { "[::]" } else { "0.0.0.0" };
    let mut file = json!({ "cluster": release.name, "insecure": true });
    let (acceptors, majority) =
        (Vec::from_iter(initial.iter().map(|n| format!("a{n}"))), initial.len() / 2 + 1);
    for n in &(others | proposers) | initial {
        let (name, mut listen) = (node(release, n), json!({ "peer": format!("{any}:2380") }));
        if proposers.contains(&n) {
            for (listener, port) in [("client", 2379), ("admin", 8200), ("redis", 6379)] {
                listen[listener] = format!("{any}:{port}").into();
            }
            let quorum = json!({ "read": majority, "write": majority });
            file["proposers"][format!("p{n}")] =
                json!({ "node": name, "acceptors": acceptors, "quorum": quorum });
        }
        file["acceptors"][format!("a{n}")] = json!({ "node": name, "storage": { "embedded": {} } });
        file["nodes"][name] =
            json!({ "host": release.host(n), "data_dir": data_dir(release), "listen": listen });
    }
    if release.kind().has_tls {
        file["tls"] = json!({ "directory": release.scratch.join("tls") });
    }
    if release.kind().has_users {
        file["users"] = json!(release.scratch.join("users.json"));
    }
    let path = release.scratch.join("cluster.json");
    fs::write(&path, file.to_string()).map_err(failed(&path))?;
    Ok(path)
}

/// Writes all files that a pod's server reads, and returns the path of its deployment file.
pub fn write_all(release: &Release, own: Ordinal, initial: &Ordinals) -> Result<PathBuf> {
    let (name, tls) = (node(release, own), release.scratch.join("tls"));
    caspaxos_users::write(release)?;
    fs::create_dir_all(&tls).map_err(failed(&tls))?;
    for (source, link) in [
        ("ca.crt", "ca.pem".into()),
        ("tls.crt", format!("{name}.pem")),
        ("tls.key", format!("{name}.key")),
    ] {
        let link = tls.join(link);
        if !link.is_symlink() {
            symlink(release.tls().join(source), &link).map_err(failed(&link))?;
        }
    }
    let proposers = (0..release.replicas).chain([own]).collect();
    let file = write_cluster(release, &Ordinals::new(), &proposers, initial)?;
    let cluster = Cluster::load(&file).map_err(|error| error.to_string())?;
    let path = release.scratch.join(format!("{name}.json"));
    write_deployment(&cluster, &[name], &release.scratch).map_err(|error| error.to_string())?;
    Ok(path)
}
