//! Finds the members that the user has not named, so that commands such as `scrub` and `top` cover
//! the whole cluster. It asks a named node for the member list, and checks that each advertised
//! address really leads to that member. Start at `with_all_members`.

use std::time::Duration;

use client::{Operator, OperatorError, Security};
use futures::future::join_all;
use serde_json::Value;

use super::identity::members_over_grpc;
use super::{ClusterHandle, Node};
use crate::error::ControlError;
use crate::error::login::explain;

/// The members that a report leaves out: each one's name, and the reason.
#[derive(Default)]
pub(crate) struct Skipped(pub Vec<(String, String)>);

impl Skipped {
    /// Fails unless the report is complete.
    pub(crate) fn require_none(&self) -> Result<(), ControlError> {
        let each = Vec::from_iter(self.0.iter().map(|(name, why)| format!("{name} ({why})")));
        match each.is_empty() {
            true => Ok(()),
            false => Err(ControlError::NotNow(format!("not included: {}", each.join(", ")))),
        }
    }
}

struct Member {
    name: String,
    /// The advertised client URL, which a member gets when it first starts.
    url: Option<String>,
    /// Whether this is a CASPaxos node whose acceptor has been removed, so that it need not run.
    is_removed: bool,
}

/// One node's list of the members.
struct MemberList {
    members: Vec<Member>,
    /// The CASPaxos acceptors for which this node knows no client address.
    unlisted: Vec<String>,
}

impl ClusterHandle {
    /// Returns a handle for these nodes, followed by all other members that respond. A node
    /// that was given only by its address gets its own name. Without discovery, nothing changes.
    pub(crate) async fn with_all_members(&self) -> (ClusterHandle, Skipped) {
        if !self.discovers {
            return (self.clone(), Skipped::default());
        }
        let timeout = self.timeouts.dial;
        let given = self.ask_all(async |node| identify(node, None, timeout).await).await;
        let mut live =
            self.nodes.iter().zip(&given).filter_map(|it| Some((it.0, it.1.as_ref().ok()?)));
        // If no node responds, the command fails with their own errors.
        let Some((source, (_, cluster))) = live.next() else {
            return (self.clone(), Skipped::default());
        };
        let mut listed = match list(source, timeout).await {
            Ok(listed) => listed,
            Err(error) => {
                let why = format!("they cannot be listed: {}", explain(error));
                return (self.clone(), Skipped(vec![("other members".into(), why)]));
            }
        };
        // Another node may know more, such as the new node itself.
        while !listed.unlisted.is_empty()
            && let Some((node, _)) = live.find(|(_, (_, id))| id == cluster)
        {
            let other = list(node, timeout).await.ok();
            listed = other.filter(|it| it.unlisted.len() < listed.unlisted.len()).unwrap_or(listed);
        }
        let MemberList { mut members, unlisted } = listed;
        // The user may reach a member at another address than it advertises.
        members.retain(|member| {
            !self.nodes.iter().zip(&given).any(|(node, identity)| match identity {
                Ok((name, _)) => *name == member.name,
                Err(_) => member.url.as_deref() == Some(node.url()),
            })
        });
        members.sort_by(|one, other| one.name.cmp(&other.name));
        let reached = join_all(members.iter().map(|it| it.reach(source, cluster, timeout))).await;
        let named = self.nodes.iter().zip(&given).map(|(node, identity)| match identity {
            Ok((name, _)) => node.or_named(name),
            Err(_) => node.clone(),
        });
        let (mut nodes, mut skipped) = (Vec::from_iter(named), Skipped::default());
        for (Member { name, is_removed, .. }, reached) in members.into_iter().zip(reached) {
            match reached {
                Ok(node) => nodes.push(Node::new(name, node.with_pin(self.pin()))),
                Err(_) if is_removed => {}
                Err(why) => skipped.0.push((name, why)),
            }
        }
        let why = "the node of this acceptor has not given the others its client address; start it, \
                   or give it in --endpoints";
        skipped.0.extend(unlisted.into_iter().map(|acceptor| (acceptor, why.into())));
        (ClusterHandle { nodes: nodes.into(), ..self.clone() }, skipped)
    }
}

impl Member {
    /// Connects to the member that `source` has listed. An address such as `localhost` may lead to
    /// another program instead, so the login is sent only once the member has identified itself.
    async fn reach(
        &self,
        source: &Operator,
        cluster: &Value,
        timeout: Duration,
    ) -> Result<Operator, String> {
        let node = Operator::new(self.url.as_ref().ok_or("it was added, but has not started")?);
        let (url, remedy) = (node.url(), "give its own in --endpoints");
        if source.url().starts_with("https:") && !url.starts_with("https:") {
            return Err(format!("its advertised address {url} has no TLS; {remedy}"));
        }
        let anonymous = Security { tls: Security::tls_of_process(), token: None };
        match identify(&node.clone().with_security(&anonymous), Some(&anonymous), timeout).await {
            Ok((name, id)) if name == self.name && id == *cluster => Ok(node),
            Err(OperatorError::Refused { status: 505, .. }) => Err(format!(
                "its advertised address {url} serves only gRPC; give its HTTP address in --endpoints"
            )),
            Err(error) => Err(error.to_string()),
            Ok((name, _)) if name.is_empty() => {
                Err(format!("{url} does not name itself without a login; give it in --endpoints"))
            }
            Ok(_) => Err(format!("its advertised address {url} leads to another node; {remedy}")),
        }
    }
}

/// Returns the name and the cluster ID of a node of gryadka or etcd.
async fn identify(
    node: &Operator,
    security: Option<&Security>,
    timeout: Duration,
) -> Result<(String, Value), OperatorError> {
    let version = node.get("/version", timeout).await?;
    if let Some(name) = version["node"].as_str() {
        return Ok((name.into(), version["clusterId"].clone()));
    }
    let list = members_over_grpc(node, security, timeout).await.unwrap_or_default();
    let header = list.header.unwrap_or_default();
    let own = list.members.into_iter().find(|member| member.id == header.member_id);
    Ok((own.unwrap_or_default().name, header.cluster_id.into()))
}

/// Lists the members over HTTP, or else over gRPC. CASPaxos has no gRPC member list, and the HTTP
/// route may be missing, as on etcd, or may require a login.
async fn list(node: &Operator, timeout: Duration) -> Result<MemberList, OperatorError> {
    let member = |name: &str, id: &str, url: Option<&str>| Member {
        name: if name.is_empty() { id } else { name }.into(),
        url: url.map(str::to_owned),
        is_removed: false,
    };
    match node.get("/v2/members", timeout).await {
        Ok(list) => {
            let members = list["members"].as_array().into_iter().flatten().map(|it| {
                let [name, id] = ["name", "id"].map(|field| it[field].as_str().unwrap_or_default());
                let is_removed = it["isRemoved"] == true;
                Member { is_removed, ..member(name, id, it["clientURLs"][0].as_str()) }
            });
            let unlisted = list["unlistedAcceptors"].as_array().into_iter().flatten();
            let unlisted = unlisted.filter_map(Value::as_str).map(str::to_owned).collect();
            Ok(MemberList { members: members.collect(), unlisted })
        }
        Err(error) => {
            let list = members_over_grpc(node, None, timeout).await.ok_or(error)?;
            let members = list.members.iter().map(|it| {
                let url = it.client_ur_ls.first().map(String::as_str);
                member(&it.name, &format!("{:x}", it.id), url)
            });
            Ok(MemberList { members: members.collect(), unlisted: Vec::new() })
        }
    }
}
