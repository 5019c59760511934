//! The Lua steps, and how calls and replies look to them.

use std::collections::BTreeMap;

use redis::{Cmd, Connection, RedisResult, Script, Value as RedisValue};

use crate::encoding::{decode, encode};
use caspaxos::{
    AcceptorId, AcceptorStatus, Age, Annotation, Ballot, Call, CollectedKeys, Coverage, Epoch,
    FeedPosition, Fence, Hint, ListEntry, ListKind, ListPage, ListRequest, MembershipRequest,
    Observe, Observed, RegisterRequest, RegisterValue, Reply, Request, StoreClaim, StoreVersion,
    TombstoneFloor,
};
use disk::encode_at;
use identity::generation::{Claim, Generation};
use identity::{BadClusterId, FeatureLevel, Nonce};
use kv::Key;

/// The scripts, one per kind of request.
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

/// A script by its text and by its hash.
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

/// How the keys of one cluster are called in Redis. The braces keep them on
/// one node where Redis runs as a cluster.
pub struct Names {
    /// What the names of the registers begin with.
    registers: String,
    /// The sorted set of the keys with an accepted value.
    index: String,
    /// The membership of the acceptor.
    membership: String,
    /// The sorted set of the keys without a live record.
    dead: String,
    /// The acceptor that keeps its registers there.
    acceptor: String,
}

impl Names {
    /// The names for an acceptor of a cluster.
    pub fn new(cluster: &str, acceptor: &AcceptorId) -> Self {
        Names {
            registers: format!("gryadka:{{{cluster}}}:r:"),
            index: format!("gryadka:{{{cluster}}}:index"),
            membership: format!("gryadka:{{{cluster}}}:standing"),
            dead: format!("gryadka:{{{cluster}}}:dead"),
            acceptor: acceptor.to_string(),
        }
    }

    /// The key that a server has from the first connection on.
    pub fn membership(&self) -> &str {
        &self.membership
    }
}

impl Scripts {
    /// The scripts of this version.
    pub fn new() -> Self {
        macro_rules! step {
            ($($file:literal),*) => {{
                let text = concat!($(include_str!(concat!("../lua/", $file, ".lua"))),*);
                LuaScript { text, script: Script::new(text) }
            }};
        }
        /// Of an acceptor that serves.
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

    /// Loads all of them, so that they can be named by their hashes.
    pub fn load(&self, connection: &mut Connection) -> RedisResult<()> {
        let registers = [&self.prepare, &self.accept, &self.read, &self.list, &self.remove];
        let cluster = [&self.raise, &self.admit, &self.wipe, &self.status, &self.feed];
        let confirmation = [&self.note, &self.confirm, &self.mark];
        let mut all = registers.iter().chain(&cluster).chain(&confirmation);
        all.try_for_each(|step| step.script.load(connection).map(drop))
    }

    /// The command that begins the next generation of an acceptor, if its server
    /// was started since the last time; `run` is what the server drew then.
    pub fn begin(names: &Names, run: &str) -> Cmd {
        let mut command = redis::cmd("EVAL");
        command.arg(include_str!("../lua/begin.lua")).arg(1).arg(&names.membership);
        command.arg(run).arg(format!("{:020}", rand::random::<u64>()));
        command
    }

    /// The command that runs the step of a call.
    pub fn command(&self, names: &Names, call: &Call, naming: Naming) -> Cmd {
        let step = self.step(&call.request);
        let mut command = match naming {
            Naming::Hash => redis::cmd("EVALSHA").arg(step.script.get_hash()).clone(),
            Naming::Text => redis::cmd("EVAL").arg(step.text).clone(),
        };
        let key = call.request.key().map_or("", Key::as_str);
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

/// A number as the scripts compare it.
fn digits(number: u64) -> String {
    format!("{number:020}")
}

fn store_version(StoreVersion { epoch, generation }: StoreVersion) -> [String; 3] {
    [epoch.0, generation.count, generation.tag].map(digits)
}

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
    let is_valid = configuration.as_ref().is_none_or(|told| told.is_usable());
    command.arg(if is_valid { "valid" } else { "" });
}

/// The bounds of a listing for ZRANGEBYLEX. Keys are UTF-8, in which no byte
/// is 0xff, so all that begin with the prefix are below prefix and 0xff.
fn bounds(request: &ListRequest) -> (String, Vec<u8>) {
    let (least, is_excluded) = request.lower_bound();
    let from = format!("{}{least}", if is_excluded { '(' } else { '[' });
    let to = match request.prefix.as_bytes() {
        [] => b"+".to_vec(),
        prefix => [b"(", prefix, b"\xff"].concat(),
    };
    (from, to)
}

/// What a script answered.
pub struct ScriptReply {
    /// The reply to the call.
    pub reply: Reply,
    /// Two values came under one ballot.
    pub is_alarm: bool,
}

/// Reads the answer of a script; the error says what is wrong with it.
pub fn parse(answer: RedisValue) -> Result<ScriptReply, String> {
    let RedisValue::Array(fields) = answer else {
        return Err(format!("a script answered {answer:?}, which is no list"));
    };
    let mut fields = Fields(fields.into_iter());
    let kind = fields.text()?;
    let mut is_alarm = false;
    let reply = match kind.as_str() {
        "prepared" => Reply::Prepared { accepted: fields.ballot()?, value: fields.value()? },
        "accepted" => Reply::Accepted,
        "conflict" => {
            let seen = fields.ballot()?;
            is_alarm = fields.text()? == "alarm";
            Reply::Conflict { seen }
        }
        "was_read" => Reply::was_read(fields.ballot()?, &fields.value()?),
        "listed" => Reply::Listed(fields.page()?.0),
        "scanned" => {
            let (page, annotations) = fields.page()?;
            Reply::Observed(Observed::Scanned(page, annotations))
        }
        "gap" => Reply::Observed(Observed::Gap(fields.position()?)),
        "hints" => Reply::Observed(fields.hints()?),
        "full" => Reply::Full,
        "fenced" => Reply::Fenced(fields.fence()?),
        "raised" => {
            let is_aged = fields.text()? == "aged";
            Reply::FenceRaised { is_aged, fence: fields.fence()? }
        }
        "not_a_member" => Reply::NotAMember,
        "other_cluster" => Reply::OtherCluster {
            held: fields.text()?.parse().map_err(|bad: BadClusterId| bad.to_string())?,
        },
        "other_acceptor" => {
            let held = fields.text()?;
            let (held, level) = held.split_once(" at feature level ").unwrap_or((&held, "1"));
            if !level.parse().is_ok_and(|level| FeatureLevel::new(level).is_supported()) {
                return Err(format!("its data is at feature level {level}; upgrade this node"));
            }
            return Err(format!(
                "it keeps the registers of acceptor {held}; give each acceptor a server of its own"
            ));
        }
        "unconfirmed" => Reply::Unconfirmed(fields.claim()?),
        "noted" => Reply::Noted(fields.store_version()?),
        "confirmed" => Reply::Confirmed(fields.store_version()?),
        "marked" => Reply::Marked(fields.store_version()?),
        "behind" => Reply::Behind,
        "too_high" => Reply::TooHigh,
        "not_empty" => Reply::NotEmpty,
        "removed" => Reply::Removed { is_gone: fields.text()? == "gone" },
        "wiped" => Reply::Wiped,
        "status" => {
            let fence = fields.fence()?;
            let cluster = match fields.text()?.as_str() {
                "" => None,
                id => Some(id.parse().map_err(|bad: BadClusterId| bad.to_string())?),
            };
            let nonce = Nonce(fields.digits()?);
            let claim = fields.claim()?;
            let is_confirmed = fields.text()? == "yes";
            let known = fields.known()?;
            let (registers, dead) = (fields.integer()?, fields.integer()?);
            Reply::Status(AcceptorStatus {
                fence,
                cluster,
                nonce,
                claim,
                is_confirmed,
                known,
                registers,
                dead,
            })
        }
        kind => return Err(format!("a script answered an unknown {kind:?}")),
    };
    Ok(ScriptReply { reply, is_alarm })
}

/// True when a wipe has more to remove.
pub fn is_wiping(answer: &RedisValue) -> bool {
    let RedisValue::Array(fields) = answer else { return false };
    fields.first() == Some(&RedisValue::BulkString(b"wiping".to_vec()))
}

/// The fields of a script's answer that are not read yet.
struct Fields(std::vec::IntoIter<RedisValue>);

impl Fields {
    /// `None` for Lua's `false`: a field of the register that is missing.
    fn bytes(&mut self) -> Result<Option<Vec<u8>>, String> {
        match self.0.next() {
            Some(RedisValue::BulkString(bytes)) => Ok(Some(bytes)),
            Some(RedisValue::Nil) => Ok(None),
            Some(other) => Err(format!("a script answered {other:?} where text belongs")),
            None => Err("the answer of a script ends too soon".into()),
        }
    }

    fn text(&mut self) -> Result<String, String> {
        let bytes = self.bytes()?.unwrap_or_default();
        String::from_utf8(bytes).map_err(|error| format!("{error}"))
    }

    fn digits(&mut self) -> Result<u64, String> {
        let digits = self.text()?;
        digits.parse().map_err(|_| format!("the number {digits:?} is damaged"))
    }

    fn integer(&mut self) -> Result<u64, String> {
        match self.0.next() {
            Some(RedisValue::Int(number)) => u64::try_from(number).map_err(|e| e.to_string()),
            other => Err(format!("a script answered {other:?} where a number belongs")),
        }
    }

    /// What the acceptor knows of others: a list of names and store versions.
    fn known(&mut self) -> Result<BTreeMap<AcceptorId, StoreVersion>, String> {
        let Some(RedisValue::Array(fields)) = self.0.next() else {
            return Err("a script answered no list of acceptors".into());
        };
        let (mut fields, mut known) = (Fields(fields.into_iter()), BTreeMap::new());
        while fields.0.len() > 0 {
            let (id, text) = (AcceptorId::from(fields.text()?.as_str()), fields.text()?);
            let part = |at: usize| {
                let digits = text.get(20 * at..20 * at + 20).and_then(|it| it.parse().ok());
                digits.ok_or_else(|| format!("the store version {text:?} is damaged"))
            };
            let generation = Generation { count: part(1)?, tag: part(2)? };
            known.insert(id, StoreVersion { epoch: Epoch(part(0)?), generation });
        }
        Ok(known)
    }

    fn claim(&mut self) -> Result<StoreClaim, String> {
        let StoreVersion { epoch, generation } = self.store_version()?;
        let tried = self.text()?;
        let tag = |text: &str| text.parse().map_err(|_| format!("the tag {text:?} is damaged"));
        let tried = tried.split_whitespace().map(tag).collect::<Result<_, String>>()?;
        Ok(StoreClaim { epoch, claim: Claim { generation, tried } })
    }

    fn store_version(&mut self) -> Result<StoreVersion, String> {
        let epoch = Epoch(self.digits()?);
        let generation = Generation { count: self.digits()?, tag: self.digits()? };
        Ok(StoreVersion { epoch, generation })
    }

    fn fence(&mut self) -> Result<Fence, String> {
        let (epoch, age) = (Epoch(self.digits()?), Age(self.digits()?));
        let floor = TombstoneFloor { counter: self.digits()?, index: self.digits()? };
        let collected = match self.bytes()?.unwrap_or_default().as_slice() {
            [] => CollectedKeys::default(),
            bytes => decode(bytes).map_err(|why| format!("a batch is damaged: {why}"))?,
        };
        let configuration = match self.bytes()? {
            None => None,
            Some(text) => {
                let parsed = serde_json::from_slice(&text);
                Some(parsed.map_err(|error| {
                    format!("the configuration is damaged, or of another release: {error}")
                })?)
            }
        };
        Ok(Fence { epoch, configuration, age, floor, collected })
    }

    fn ballot(&mut self) -> Result<Ballot, String> {
        let text = self.text()?;
        Ballot::from_sortable(&text).ok_or_else(|| format!("the ballot {text:?} is damaged"))
    }

    fn value(&mut self) -> Result<RegisterValue, String> {
        match self.bytes()? {
            None => Ok(RegisterValue::default()),
            Some(bytes) => decode(&bytes).map_err(|why| format!("a value is damaged: {why}")),
        }
    }

    fn position(&mut self) -> Result<FeedPosition, String> {
        let feed = u64::from_str_radix(&self.text()?, 16).map_err(|error| error.to_string())?;
        Ok(FeedPosition::new(feed, self.integer()?))
    }

    fn hints(&mut self) -> Result<Observed, String> {
        let next = self.position()?;
        let hints = (0..self.0.len()).map(|_| decode(&self.bytes()?.unwrap_or_default()));
        // A feed is expendable: a corrupt hint only costs a scan.
        let hints: Result<Vec<Hint>, String> = hints.collect();
        Ok(hints.map_or(Observed::Gap(next), |hints| Observed::Hints(hints, next)))
    }

    fn page(&mut self) -> Result<(ListPage, Vec<Option<Annotation>>), String> {
        let mut annotations = Vec::new();
        let is_cut = self.text()? == "more";
        let mut entries = Vec::with_capacity(self.0.len() / 3);
        while self.0.len() > 0 {
            let text = self.text()?;
            let key = Key::try_from(text.as_str()).map_err(|error| error.to_string())?;
            let accepted = self.ballot()?;
            let RegisterValue { record, lineage, .. } = self.value()?;
            entries.push(ListEntry { key, accepted, record });
            annotations.push(lineage.annotation());
        }
        let last = entries.last().map(|entry| entry.key.clone());
        Ok((ListPage { entries, more_after: last.filter(|_| is_cut) }, annotations))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_scripts_know_the_zero_ballot() {
        assert!(include_str!("../lua/common.lua").contains(&Ballot::ZERO.to_sortable()));
    }

    #[test]
    fn the_scripts_know_the_newest_feature_level() {
        let line = format!("local NEWEST_LEVEL = {}\n", FeatureLevel::NEWEST);
        assert!(include_str!("../lua/common.lua").contains(&line));
    }

    #[test]
    fn answers_that_no_script_gives_are_errors() {
        let text = |text: &str| RedisValue::BulkString(text.into());
        let zero = text(&Ballot::ZERO.to_sortable());
        let bad = [
            RedisValue::Nil,
            RedisValue::Array(vec![]),
            RedisValue::Array(vec![text("promised")]),
            RedisValue::Array(vec![text("prepared"), text("7")]),
            RedisValue::Array(vec![text("prepared"), zero.clone()]),
            RedisValue::Array(vec![text("prepared"), zero.clone(), text("\u{9}")]),
            RedisValue::Array(vec![text("fenced"), text("seven")]),
            RedisValue::Array(vec![text("listed"), text(""), text(""), zero]),
        ];
        for answer in bad {
            assert!(parse(answer.clone()).is_err(), "{answer:?}");
        }
    }
}
