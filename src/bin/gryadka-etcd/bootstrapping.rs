//! Runs a member's part in [founding](crate::founding) a cluster over the peer listeners.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use actix_web::http::StatusCode;
use gryadka::config::HttpUrl;
use gryadka::identity::signs::Observation;
use gryadka::node::{self, ClusterCall, EtcdFront};
use gryadka::rpc::{FOUNDING_PATH, Inquirer, MEMBERS_PATH, RepeatedWarning, discover};
use tokio::net::TcpStream;
use tokio::sync::{mpsc, watch};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout};

use crate::founding::{Candidate, Charter, Heard, Standing, Step, candidates};
use crate::identity::Identity;
use crate::lookout::{Lookout, MAX_URLS, Peer};

const STEP_PAUSE: Duration = Duration::from_millis(20);
const ASK_PAUSE: Duration = Duration::from_millis(50);
const SILENCE_PAUSE: Duration = Duration::from_millis(200);
/// How long a majority waits at least for the other voters.
const MIN_PATIENCE: Duration = Duration::from_secs(1);
/// How long it waits for one that is converting, which otherwise needs a snapshot later.
const CONVERSION_PATIENCE: Duration = Duration::from_secs(60);
/// How long an emptied member tries to find itself in a running cluster before it may exit.
const LOOKUP_PATIENCE: Duration = Duration::from_secs(10);
const QUEUED_CALLS: usize = 64;

/// A member that looks for its cluster.
pub struct Meeting<'a> {
    pub front: &'a EtcdFront,
    pub election_timeout: Duration,
    /// Whom to ask if its own data does not list it, because it had only begun to join etcd.
    pub initial_urls: Vec<HttpUrl>,
    /// Whether an emptied member returns to its cluster by itself.
    pub self_repair: bool,
    /// Whether the operator wants a new cluster in place of an existing one.
    pub replaces_cluster: bool,
    /// Where earlier starts have seen members of a cluster.
    pub member_urls: Vec<HttpUrl>,
    /// Makes a candidate durable, with such URLs.
    pub save: &'a Save<'a>,
}

type Save<'a> = dyn Fn(&Candidate, &[HttpUrl]) -> Result<(), String> + 'a;

/// How a member has found its cluster.
pub enum Outcome {
    Bootstrap(Box<Charter>),
    /// It has lost its data, and is to be repaired.
    Rejoin(Identity),
}

impl Meeting<'_> {
    /// Waits until the member has a cluster. Meanwhile `prepare` runs on a thread of its own.
    pub fn run(
        &self,
        prepare: impl FnOnce() -> Result<Candidate, String> + Send + 'static,
    ) -> Result<(Candidate, Outcome), String> {
        actix::System::new().block_on(async {
            let (shown, standing) = watch::channel(json(&Standing::Converting));
            let (caller, calls) = mpsc::channel(QUEUED_CALLS);
            let _listeners = node::listen_while_founding(self.front, standing, caller)
                .map_err(|it| it.to_string())?;
            let mut me = spawn_blocking(prepare).await.map_err(|error| error.to_string())??;
            let outcome = self.agree(&mut me, &shown, calls).await?;
            Ok((me, outcome))
        })
    }

    async fn agree(
        &self,
        me: &mut Candidate,
        shown: &watch::Sender<String>,
        mut calls: mpsc::Receiver<ClusterCall>,
    ) -> Result<Outcome, String> {
        let (lookout, inquirer) = (Rc::<RefCell<Lookout>>::default(), Rc::<Inquirer>::default());
        let mut saved = self.member_urls.clone();
        for url in &saved {
            lookout.borrow_mut().signs.observe(Peer::At(url.clone()), Observation::Member);
        }
        let (mut asked, mut warning) = (BTreeSet::new(), RepeatedWarning::default());
        let (began, mut has_notified) = (Instant::now(), false);
        // When the candidate or the number of other candidates changed last.
        let (mut since, mut count) = (began, 0);
        shown.send_replace(json(&Standing::Candidate(me.clone().into())));
        loop {
            let (step, members) = {
                let seen = &mut *lookout.borrow_mut();
                while let Ok(call) = calls.try_recv() {
                    seen.note_call(me, call);
                }
                let members = if self.heeds_signs(me) { seen.member_urls() } else { Vec::new() };
                for url in self.urls(me, &seen.heard).into_iter().chain(members.clone()) {
                    if asked.len() < MAX_URLS && asked.insert(url.clone()) {
                        actix::spawn(keep_asking(
                            url,
                            inquirer.clone(),
                            lookout.clone(),
                            self.patience(),
                        ));
                    }
                }
                let now = candidates(&seen.heard).count();
                if std::mem::replace(&mut count, now) < now {
                    since = Instant::now();
                }
                let step = || self.next(me, seen, began.elapsed(), since.elapsed());
                ((seen.tried == asked).then(step), members)
            };
            if members != saved {
                (self.save)(me, &members)?;
                saved = members;
            }
            if matches!(step, Some(Step::Wait(_) | Step::Exit(_)))
                && let Some(identity) = self.find_itself(me, &lookout).await
            {
                return Ok(Outcome::Rejoin(identity));
            }
            match step {
                Some(Step::Enter(charter)) => return Ok(Outcome::Bootstrap(charter.into())),
                Some(Step::Promise(ballot)) => me.promise = ballot,
                Some(Step::Accept(ballot, charter)) => {
                    (me.promise, me.accepted) = (ballot, Some((ballot, charter)));
                }
                Some(Step::Exit(why)) => {
                    // The others log the reason too, if they see this member for long enough.
                    sleep(MIN_PATIENCE).await;
                    return Err(refusal(me, &why));
                }
                Some(Step::Wait(why)) if began.elapsed() >= self.patience() => {
                    warning.say(&format_args!("no cluster yet: {why}"));
                    // Operators start one member after another, and `systemctl start` waits.
                    if !std::mem::replace(&mut has_notified, true) {
                        node::notify_systemd("READY=1");
                    }
                    sleep(STEP_PAUSE).await;
                    continue;
                }
                Some(Step::Wait(_)) | None => {
                    sleep(STEP_PAUSE).await;
                    continue;
                }
            }
            (self.save)(me, &saved)?;
            shown.send_replace(json(&Standing::Candidate(me.clone().into())));
            since = Instant::now();
        }
    }

    fn patience(&self) -> Duration {
        self.election_timeout.max(MIN_PATIENCE)
    }

    fn heeds_signs(&self, me: &Candidate) -> bool {
        me.origin.data.is_none() && !self.replaces_cluster
    }

    /// The step of the protocol, unless there is a sign of an existing cluster.
    fn next(
        &self,
        me: &Candidate,
        seen: &Lookout,
        listened: Duration,
        unchanged: Duration,
    ) -> Step {
        let is_converting = seen.heard.values().any(|peer| *peer == Standing::Converting);
        // It needs all voters, because the silent one may be the last that has the cluster's data.
        let may_be_repaired = self.self_repair && me.origin.data.is_none();
        let has_waited = !may_be_repaired
            && unchanged >= self.patience()
            && (!is_converting || listened >= CONVERSION_PATIENCE);
        let obstacle = seen.signs.obstacle(me.origin.members.len() == 1, listened);
        let step =
            match (me.next(&seen.heard, has_waited), obstacle.filter(|_| self.heeds_signs(me))) {
                (Step::Promise(_) | Step::Accept(..), Some(_))
                    if !self.self_repair && me.has_lost_its_data(&seen.heard) =>
                {
                    Step::Exit("it was a member of a running cluster, but its data is gone".into())
                }
                (Step::Promise(_) | Step::Accept(..), Some(obstacle)) => {
                    Step::Wait(obstacle.to_string())
                }
                (step, _) => step,
            };
        match step {
            Step::Exit(why)
                if may_be_repaired
                    && (listened < LOOKUP_PATIENCE || me.has_lost_its_data(&seen.heard)) =>
            {
                Step::Wait(why)
            }
            step => step,
        }
    }

    /// Who an emptied member is in the running cluster. The ID from its flags is wrong after a
    /// change of its URL, or a restore with another token.
    async fn find_itself(&self, me: &Candidate, lookout: &RefCell<Lookout>) -> Option<Identity> {
        let peers = lookout.borrow().member_urls();
        if !self.self_repair || me.origin.data.is_some() || peers.is_empty() {
            return None;
        }
        let found = discover(me.origin.members.get(&me.id)?, &peers, Duration::ZERO).await;
        let (id, members) = match found {
            Ok(found) => found,
            // The cluster has no leader, or spells the URL differently.
            Err(_)
                if me.origin.members.len() > 1 && me.has_lost_its_data(&lookout.borrow().heard) =>
            {
                let first = |(id, urls): (&u64, &Vec<HttpUrl>)| Some((*id, urls.first()?.clone()));
                (me.id, me.origin.members.iter().filter_map(first).collect())
            }
            Err(_) => {
                sleep(SILENCE_PAUSE).await;
                return None;
            }
        };
        // A founder that is late has lost nothing, and enters with its nonce.
        lookout.borrow().knows_other_store(id, me.nonce).then_some(Identity {
            id,
            members,
            join: true,
        })
    }

    /// A member that lagged in etcd learns of newer members from the others. One with several URLs
    /// asks itself which of them work.
    fn urls(&self, me: &Candidate, heard: &Heard) -> Vec<HttpUrl> {
        let cluster = |it: &Candidate| it.origin.data.as_ref().map(|data| data.cluster);
        let others = candidates(heard).map(|(_, it)| it);
        let others = others.filter(|it| cluster(me).is_some() && cluster(it) == cluster(me));
        let members = others.chain([me]).flat_map(|it| &it.origin.members);
        let members = members.filter(|(id, urls)| **id != me.id || urls.len() > 1);
        let initial = self.initial_urls.iter().filter(|_| !me.origin.members.contains_key(&me.id));
        members.flat_map(|(_, urls)| urls).chain(initial).cloned().collect()
    }
}

async fn keep_asking(
    url: HttpUrl,
    inquirer: Rc<Inquirer>,
    lookout: Rc<RefCell<Lookout>>,
    patience: Duration,
) {
    let observe = |seen| lookout.borrow_mut().signs.observe(Peer::At(url.clone()), seen);
    loop {
        // A timeout does not tell a process that hangs from a host that is down.
        let probe = async {
            sleep(SILENCE_PAUSE).await;
            let accepts = TcpStream::connect((url.host(), url.port())).await.is_ok();
            observe(if accepts { Observation::Unresponsive } else { Observation::Absent });
            std::future::pending().await
        };
        let began = Instant::now();
        let standing = tokio::select! {
            standing = ask(&inquirer, &url, 2 * patience) => standing,
            never = probe => never,
        };
        if standing.is_none() && began.elapsed() < patience {
            observe(Observation::Absent);
        }
        let pause = if standing.is_some() { ASK_PAUSE } else { SILENCE_PAUSE };
        lookout.borrow_mut().note_response(&url, standing);
        sleep(pause).await;
    }
}

async fn ask(inquirer: &Inquirer, url: &HttpUrl, limit: Duration) -> Option<Standing> {
    let get = |path| timeout(limit, inquirer.get(url, path, ""));
    match get(FOUNDING_PATH).await.ok()?.inspect_err(|why| log::debug!("{url}: {why}")).ok()? {
        (StatusCode::OK, body) => Some(serde_json::from_slice(&body).unwrap_or(Standing::Foreign)),
        (StatusCode::NOT_FOUND, _) => match get(MEMBERS_PATH).await {
            Ok(Ok((StatusCode::OK, _))) => Some(Standing::Older),
            _ => Some(Standing::Foreign),
        },
        _ => None,
    }
}

fn json(standing: &Standing) -> String {
    serde_json::to_string(standing).expect("numbers and text")
}

fn refusal(Candidate { id, origin, .. }: &Candidate, why: &str) -> String {
    let first = match origin.data {
        None => "restore its data directory, start it with --self-repair",
        Some(_) => "stop all members and restore one snapshot on each",
    };
    format!("member {id:x} cannot take part: {why}; {first}, or {}", replacement(*id))
}

/// How an operator replaces a member.
pub fn replacement(id: u64) -> String {
    format!(
        "replace it: `etcdctl member remove {id:x}` if it is listed, delete member/, `etcdctl \
         member add`, and start it with the settings that this prints"
    )
}
