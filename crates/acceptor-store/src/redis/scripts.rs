//! The acceptor's Lua scripts, and the encoding of calls as their arguments. Each script, also
//! called a *step*, serves one kind of request atomically inside Redis.
//!
//! Scripts take their arguments by position, so the order here must match `ARGV` in `lua/`.
//! `caspaxos::Request` describes the requests, and `replies.rs` parses the results.

use caspaxos::{
    AcceptorId, Call, Coverage, FeedPosition, Fence, Hint, ListKind, ListRequest,
    MembershipRequest, Observe, RegisterRequest, Request, StoreVersion,
};
use identity::generation::Claim;
use kv::Key;
use redis::{Cmd, Connection, RedisResult, Script};
use storage::encode_at;
use storage::encoding::encode;

pub struct Scripts {
    prepare: LuaScript,
    accept: LuaScript,
    read: LuaScript,
    list: LuaScript,
    feed: LuaScript,
    remove: LuaScript,
    raise: LuaScript,
    admit: LuaScript,
    note: LuaScript,
    confirm: LuaScript,
    mark: LuaScript,
    wipe: LuaScript,
    status: LuaScript,
}

struct LuaScript {
    text: &'static str,
    script: Script,
}

/// How a command names its script.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Naming {
    /// By its hash, which works once the script is loaded.
    Hash,
    /// By its whole text, which always works.
    Text,
}

/// The names of a cluster's keys in Redis. The braces are a hash tag, which keeps the keys on one
/// node in Redis Cluster.
pub struct Names {
    /// The prefix of the registers' names.
    registers: String,
    /// The sorted set of the keys with an accepted value.
    index: String,
    /// The hash that holds the acceptor's cluster membership.
    membership: String,
    /// The sorted set of the keys without a live record.
    dead: String,
    /// The ID of the acceptor that owns these keys.
    acceptor: String,
}

impl Names {
    pub fn new(cluster: &str, acceptor: &AcceptorId) -> Self {
        Names {
            registers: format!("gryadka:{{{cluster}}}:r:"),
            index: format!("gryadka:{{{cluster}}}:index"),
            membership: format!("gryadka:{{{cluster}}}:standing"),
            dead: format!("gryadka:{{{cluster}}}:dead"),
            acceptor: acceptor.to_string(),
        }
    }

    pub fn registers(&self) -> &str {
        &self.registers
    }

    /// Three sorted sets of keys: with an accepted value, without a live record, and with a TTL.
    pub fn sets(&self) -> [String; 3] {
        [self.index.clone(), self.dead.clone(), format!("{}:leased", self.index)]
    }

    /// The name of the membership key, which exists from the first connection on.
    pub fn membership(&self) -> &str {
        &self.membership
    }
}

impl Scripts {
    /// Assembles each script by concatenating files in `lua/`: shared helpers, guards that return a
    /// rejection early, and last the step itself.
    pub fn new() -> Self {
        macro_rules! step {
            ($($file:literal),*) => {{
                let text = concat!($(include_str!(concat!("lua/", $file, ".lua"))),*);
                LuaScript { text, script: Script::new(text) }
            }};
        }
        /// Assembles a script that runs only on a member whose store is confirmed not to be stale.
        macro_rules! serving {
            ($($file:literal),*) => {
                step!("common", "check", "member", "confirmed", "fenced", $($file),*)
            };
        }
        Scripts {
            prepare: serving!("current", "prepare"),
            accept: serving!("current", "feeds", "accept"),
            read: serving!("current", "read"),
            list: serving!("current", "feeds", "list"),
            feed: serving!("current", "feeds", "feed"),
            remove: serving!("current", "remove"),
            raise: step!("common", "check", "member", "fenced", "told", "raise"),
            mark: serving!("current", "mark"),
            note: step!("common", "check", "member", "fenced", "note"),
            confirm: step!("common", "check", "member", "fenced", "confirm"),
            admit: step!("common", "check", "fenced", "same_store", "told", "admit"),
            wipe: step!("common", "check", "fenced", "feeds", "wipe"),
            status: step!("common", "status"),
        }
    }

    /// Loads all scripts into the server, so that commands can name them by their hashes.
    pub fn load(&self, connection: &mut Connection) -> RedisResult<()> {
        let registers = [&self.prepare, &self.accept, &self.read, &self.list, &self.remove];
        let cluster = [&self.raise, &self.admit, &self.wipe, &self.status, &self.feed];
        let confirmation = [&self.note, &self.confirm, &self.mark];
        let mut all = registers.iter().chain(&cluster).chain(&confirmation);
        all.try_for_each(|step| step.script.load(connection).map(drop))
    }

    /// The command that advances the store's generation if the Redis server has restarted. The
    /// generation is the counter that reveals stale copies. `run` is the server's `run_id`.
    pub fn begin(names: &Names, run: &str) -> Cmd {
        let mut command = redis::cmd("EVAL");
        command.arg(include_str!("lua/begin.lua")).arg(1).arg(&names.membership);
        command.arg(run).arg(format!("{:020}", rand::random::<u64>()));
        command
    }

    /// The Redis command that runs the script for `call`.
    pub fn command(&self, names: &Names, call: &Call, naming: Naming) -> Cmd {
        let step = self.step(&call.request);
        let mut command = match naming {
            Naming::Hash => redis::cmd("EVALSHA").arg(step.script.get_hash()).clone(),
            Naming::Text => redis::cmd("EVAL").arg(step.text).clone(),
        };
        let key = call.request.key().map_or("", Key::as_str);
        // Every step gets four Redis keys, and then the caller's epoch (configuration version), age
        // (garbage collection number) and cluster, and the acceptor's ID.
        command.arg(4).arg(format!("{}{key}", names.registers));
        command.arg(&names.index).arg(&names.membership).arg(&names.dead);
        command.arg(digits(call.epoch.0)).arg(digits(call.age.0));
        let cluster = call.cluster.map_or_else(String::new, |cluster| cluster.to_string());
        command.arg(cluster).arg(&names.acceptor);
        match &call.request {
            Request::Register(key, request) => add_register_step(&mut command, key, request),
            Request::List(request) => add_listing(&mut command, Coverage::All, request, "listed"),
            Request::Observe(Observe::Scan(coverage, request)) => {
                add_listing(&mut command, *coverage, request, "scanned");
            }
            Request::Observe(Observe::Feed(coverage, from)) => {
                let from = from.map(|it| [format!("{:016x}", it.feed), it.sequence.to_string()]);
                command.arg(if *coverage == Coverage::All { "all" } else { "leased" });
                command.arg(&from.unwrap_or_default()).arg(FeedPosition::PAGE_HINTS);
            }
            Request::Membership(request) => add_membership_step(&mut command, request),
            // The random number becomes the store's nonce, if it has none yet.
            Request::Status => drop(command.arg(digits(rand::random()))),
        }
        command
    }

    fn step(&self, request: &Request) -> &LuaScript {
        match request {
            Request::Register(_, RegisterRequest::Prepare { .. }) => &self.prepare,
            Request::Register(_, RegisterRequest::Accept { .. }) => &self.accept,
            Request::Register(_, RegisterRequest::Read) => &self.read,
            Request::Register(_, RegisterRequest::Remove { .. }) => &self.remove,
            Request::List(_) | Request::Observe(Observe::Scan(..)) => &self.list,
            Request::Observe(Observe::Feed(..)) => &self.feed,
            Request::Membership(MembershipRequest::RaiseFence { .. }) => &self.raise,
            Request::Membership(
                MembershipRequest::Admit { .. } | MembershipRequest::AdmitStore { .. },
            ) => &self.admit,
            Request::Membership(MembershipRequest::Note { .. }) => &self.note,
            Request::Membership(MembershipRequest::Confirm { .. }) => &self.confirm,
            Request::Membership(MembershipRequest::Mark { .. }) => &self.mark,
            Request::Membership(MembershipRequest::Wipe) => &self.wipe,
            Request::Status => &self.status,
        }
    }
}

/// Pads a number to a fixed width, because the scripts compare numbers as strings.
fn digits(number: u64) -> String {
    format!("{number:020}")
}

fn store_version(StoreVersion { epoch, generation }: StoreVersion) -> [String; 3] {
    [epoch.0, generation.count, generation.tag].map(digits)
}

/// Adds the arguments of the list script. `reply` is the word with which its reply must begin.
fn add_listing(command: &mut Cmd, coverage: Coverage, request: &ListRequest, reply: &str) {
    let (from, to) = bounds(request);
    let set = match (coverage, request.kind) {
        (Coverage::All, ListKind::Accepted) => "accepted",
        (Coverage::All, ListKind::Dead) => "dead",
        (Coverage::Leased, _) => "leased",
    };
    command.arg(from).arg(to).arg(request.page_bytes()).arg(set).arg(reply);
}

fn add_register_step(command: &mut Cmd, key: &Key, request: &RegisterRequest) {
    match request {
        RegisterRequest::Prepare { ballot } => {
            command.arg(ballot.to_sortable()).arg(key.as_str());
        }
        RegisterRequest::Accept { ballot, value, next } => {
            command.arg(ballot.to_sortable()).arg(next.to_sortable());
            command.arg(encode_at(value.feature_level(), value)).arg(key.as_str());
            let live = if value.lineage.lease().is_some() { "leased" } else { "live" };
            command.arg(if value.record.is_live() { live } else { "dead" });
            command.arg(if request.is_consistent() { "consistent" } else { "" });
            command.arg(encode(&Hint::new(key.clone(), *ballot, value)));
        }
        RegisterRequest::Read => {}
        RegisterRequest::Remove { accepted, floor } => {
            command.arg(accepted.to_sortable()).arg(digits(*floor)).arg(key.as_str());
        }
    }
}

fn add_membership_step(command: &mut Cmd, request: &MembershipRequest) {
    match request {
        MembershipRequest::RaiseFence { fence } => add_fence(command, fence),
        MembershipRequest::Admit { fence, counter, is_founding }
        | MembershipRequest::AdmitStore { fence, counter, is_founding, .. } => {
            add_fence(command, fence);
            command.arg(digits(*counter)).arg(if *is_founding { "founding" } else { "" });
            if let MembershipRequest::AdmitStore { nonce, .. } = request {
                command.arg(digits(nonce.0));
            }
        }
        MembershipRequest::Note { of, claim } => {
            let tried: Vec<String> = claim.claim.tried.iter().copied().map(digits).collect();
            command.arg(&*of.0).arg(&store_version(claim.store_version())).arg(tried.join(" "));
            command.arg(if tried.len() > Claim::MAX_TRIED { "too many" } else { "" });
        }
        MembershipRequest::Confirm { store_version: confirmed, tag } => {
            command.arg(&store_version(*confirmed)).arg(digits(*tag));
        }
        MembershipRequest::Mark { tag } => drop(command.arg(digits(*tag))),
        MembershipRequest::Wipe => {}
    }
}

fn add_fence(command: &mut Cmd, fence: &Fence) {
    let Fence { epoch, configuration, age, floor, collected } = fence;
    command.arg(digits(epoch.0)).arg(digits(age.0)).arg(digits(floor.counter));
    command.arg(digits(floor.index));
    command.arg(digits(configuration.as_ref().map_or(0, |known| known.epoch.0)));
    let text = configuration.as_ref().map(serde_json::to_vec);
    let text = text.transpose().expect("a configuration can be written");
    command.arg(text.unwrap_or_default()).arg(encode(collected));
    let is_valid = configuration.as_ref().is_none_or(|sent| sent.is_usable());
    command.arg(if is_valid { "valid" } else { "" });
}

/// The bounds of a listing for ZRANGEBYLEX. Keys are UTF-8, which never contains the byte 0xff, so
/// every key with the prefix sorts below the prefix followed by 0xff.
fn bounds(request: &ListRequest) -> (String, Vec<u8>) {
    let (least, is_excluded) = request.lower_bound();
    let from = format!("{}{least}", if is_excluded { '(' } else { '[' });
    let to = match request.prefix.as_bytes() {
        [] => b"+".to_vec(),
        prefix => [b"(", prefix, b"\xff"].concat(),
    };
    (from, to)
}

#[cfg(test)]
mod tests {
    use caspaxos::Ballot;
    use identity::FeatureLevel;

    #[test]
    fn the_scripts_know_the_zero_ballot() {
        assert!(include_str!("lua/common.lua").contains(&Ballot::ZERO.to_sortable()));
    }

    #[test]
    fn the_scripts_know_the_newest_feature_level() {
        let line = format!("local NEWEST_LEVEL = {}\n", FeatureLevel::NEWEST);
        assert!(include_str!("lua/common.lua").contains(&line));
    }
}
