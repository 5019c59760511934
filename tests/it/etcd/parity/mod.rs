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

use crate::support::site::Site;
use crate::support::{Process, wait_for_log};

fn wait_until_ready(member: &Process) {
    wait_for_log(member, "ready to serve client requests");
}
