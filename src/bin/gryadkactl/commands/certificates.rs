//! `gryadkactl certs`: generates a CA and certificates for nodes and users.

use std::path::PathBuf;
use std::time::Duration;

use cli::say;
use config::{Cluster, Deployment, EXIT_BAD_CONFIG, Role, TlsFiles, User, Users};
use gryadka::process::{fail, input_path};
use net::tls::{Authority, Holder, TlsError};
use os::address::HttpUrl;
use structopt::StructOpt;

use crate::runtime;

/// Generate TLS certificates for nodes and users
///
/// Certificates are written to the directory set in the cluster file ("tls": {"directory":
/// "certs"}). They are signed by the certificate authority (CA) in ca.pem, which is created
/// if missing. Nodes do not need the CA's private key, ca.key.
#[derive(StructOpt)]
#[structopt(after_help = "EXAMPLES:
    gryadkactl certs cluster.json
        issues a certificate for each node that has none
    gryadkactl certs cluster.json p2 --days 90
        renews p2's certificate, which p2 loads without a restart
    gryadkactl certs cluster.json --client ann
        issues a client certificate: ann.pem and ann.key

EXIT CODES:
    0  success
    1  a file cannot be read or written
    2  invalid arguments or files")]
pub struct Certificates {
    /// The cluster file
    #[structopt(name = "CLUSTER.json", parse(from_os_str = input_path))]
    cluster: PathBuf,
    /// Nodes to issue new certificates for (default: nodes without one)
    #[structopt(name = "NODE")]
    nodes: Vec<String>,
    /// Issue a client certificate for this user instead
    #[structopt(long, value_name = "NAME", conflicts_with = "NODE")]
    client: Option<String>,
    /// Validity period in days (default: 365)
    #[structopt(long, value_name = "DAYS")]
    days: Option<u16>,
}

/// Generates the certificates, and exits.
pub fn run(arguments: Certificates) -> ! {
    let file = &arguments.cluster;
    let cluster = Cluster::load(file).unwrap_or_else(|error| fail(EXIT_BAD_CONFIG, error));
    let refuse = |why: String| -> ! { fail(EXIT_BAD_CONFIG, format!("{}: {why}", file.display())) };
    if let Some(unknown) =
        arguments.nodes.iter().find(|it| !cluster.deployments().contains_key(*it))
    {
        refuse(format!("there is no node {unknown:?}"));
    }
    let Some(first) = cluster.in_order().find_map(|node| node.tls.as_ref()) else {
        refuse("has no certificates; add \"tls\": {\"directory\": \"certs\"}".into());
    };
    if let Some(name) = &arguments.client
        && (name == "ca" || cluster.deployments().contains_key(name))
    {
        refuse(format!("{name:?} cannot be a user name: the CA or a node already uses it"));
    }
    if let Some(name) = &arguments.client {
        // Validate the name by the rules of the users file. The role is a placeholder.
        let user = User { role: Role::Read, keys: None, token: None };
        Users([(name.clone(), user)].into())
            .check()
            .unwrap_or_else(|why| fail(EXIT_BAD_CONFIG, why));
    }
    if arguments.days == Some(0) {
        fail(EXIT_BAD_CONFIG, "error: --days must be at least 1");
    }
    let validity = Duration::from_secs(86_400) * arguments.days.unwrap_or(365).into();
    match make(&arguments, &cluster, first, validity) {
        Ok(()) => runtime::end(),
        Err(error) => fail(1, error),
    }
}

/// Issues the certificates. `first` has the first node's TLS files, whose CA signs all of them.
fn make(
    arguments: &Certificates,
    cluster: &Cluster,
    first: &TlsFiles,
    validity: Duration,
) -> Result<(), TlsError> {
    let authority = Authority::open(&first.ca)?;
    if let Some(name) = &arguments.client {
        let certificate = first.ca.with_file_name(format!("{name}.pem"));
        let key = certificate.with_extension("key");
        authority.issue(&Holder::Client { name }, validity, (&certificate, &key))?;
        say(&certificate.display().to_string());
        return Ok(());
    }
    for node in cluster.in_order() {
        let Some(TlsFiles { cert, key, .. }) = &node.tls else { continue };
        let is_wanted = match arguments.nodes.is_empty() {
            true => !cert.exists(),
            false => arguments.nodes.contains(&node.node),
        };
        if is_wanted {
            let hosts = hosts(node);
            let holder = Holder::Node { name: &node.node, hosts: &hosts };
            authority.issue(&holder, validity, (cert, key))?;
            say(&cert.display().to_string());
        }
    }
    Ok(())
}

/// The host names and IP addresses that a node's certificate must cover.
fn hosts(node: &Deployment) -> Vec<String> {
    let urls = [node.peer_url(), node.client_url(), node.admin_url()];
    let mut hosts: Vec<String> =
        urls.iter().flatten().map(HttpUrl::host).map(str::to_owned).collect();
    let redis = node.listen.redis.map(|address| address.ip());
    hosts.extend(
        redis.filter(|ip| !ip.is_unspecified() && node.host.is_none()).map(|ip| ip.to_string()),
    );
    hosts.sort();
    hosts.dedup();
    hosts
}
