//! What etcd accepts and rejects, in its settings, certificates and changes of members.

mod applications;
mod automation;
mod balancers;
mod bootstrap;
mod certificates;
mod clients;
mod directories;
mod failures;
mod health;
mod limits;
mod members;
mod quota_shares;
mod rescues;
mod root_password;
mod settings;
mod stopping;
mod tokens;

use crate::support::site::Site;
use crate::support::{Process, wait_for_log};

const THREE: &str =
    "--initial-cluster=m1=http://HOST:11380,m2=http://HOST:12380,m3=http://HOST:13380";

fn wait_until_ready(member: &Process) {
    wait_for_log(member, "ready to serve client requests");
}
