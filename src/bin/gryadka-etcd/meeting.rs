//! Runs a member's part in [founding](crate::founding) a cluster over the peer listeners.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use actix_web::http::StatusCode;
use gryadka::config::HttpUrl;
use gryadka::node::{self, EtcdFront};
use gryadka::rpc::{FOUNDING_PATH, Inquirer, MEMBERS_PATH, RepeatedWarning};
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout};

use crate::founding::{Candidate, Charter, Heard, Standing, Step, candidates};

const STEP_PAUSE: Duration = Duration::from_millis(20);
const ASK_PAUSE: Duration = Duration::from_millis(50);
const SILENCE_PAUSE: Duration = Duration::from_millis(200);
/// How long a majority waits at least for the other voters.
const MIN_PATIENCE: Duration = Duration::from_secs(1);
/// How long it waits for one that is converting, which otherwise needs a snapshot later.
const CONVERSION_PATIENCE: Duration = Duration::from_secs(60);
/// Bounds the URLs that other members can make this one ask.
const MAX_URLS: usize = 300;

/// A member that looks for its cluster.
pub struct Meeting<'a> {
    pub front: &'a EtcdFront,
    pub election_timeout: Duration,
    /// Whom to ask if its own data does not list it, because it had only begun to join etcd.
    pub initial_urls: Vec<HttpUrl>,
    /// Whether an emptied member returns to its cluster by itself.
    pub self_repair: bool,
    /// Makes a candidate durable.
    pub save: &'a dyn Fn(&Candidate) -> Result<(), String>,
}

#[derive(Default)]
struct Responses {
    heard: Heard,
    /// The URLs that have been asked at least once.
    tried: BTreeSet<HttpUrl>,
}

impl Meeting<'_> {
    /// Waits until a charter has been chosen. Meanwhile `prepare` runs on a thread of its own.
    /// There is none for a member that is to be repaired.
    pub fn run(
        &self,
        prepare: impl FnOnce() -> Result<Candidate, String> + Send + 'static,
    ) -> Result<(Candidate, Option<Charter>), String> {
        actix::System::new().block_on(async {
            let (shown, standing) = watch::channel(json(&Standing::Converting));
            let _listeners =
                node::listen_while_founding(self.front, standing).map_err(|it| it.to_string())?;
            let mut me = spawn_blocking(prepare).await.map_err(|error| error.to_string())??;
            let charter = self.agree(&mut me, &shown).await?;
            Ok((me, charter))
        })
    }

    async fn agree(
        &self,
        me: &mut Candidate,
        shown: &watch::Sender<String>,
    ) -> Result<Option<Charter>, String> {
        let (responses, inquirer) =
            (Rc::<RefCell<Responses>>::default(), Rc::<Inquirer>::default());
        let patience = self.election_timeout.max(MIN_PATIENCE);
        let (mut asked, mut warning) = (BTreeSet::new(), RepeatedWarning::default());
        let (began, mut has_notified) = (Instant::now(), false);
        // When the candidate or the number of other candidates changed last.
        let (mut since, mut count) = (began, 0);
        shown.send_replace(json(&Standing::Candidate(me.clone().into())));
        loop {
            let step = {
                let Responses { heard, tried } = &*responses.borrow();
                for url in self.urls(me, heard) {
                    if asked.len() < MAX_URLS && asked.insert(url.clone()) {
                        actix::spawn(keep_asking(
                            url,
                            inquirer.clone(),
                            responses.clone(),
                            patience,
                        ));
                    }
                }
                let now = candidates(heard).count();
                if std::mem::replace(&mut count, now) < now {
                    since = Instant::now();
                }
                let is_converting = heard.values().any(|it| *it == Standing::Converting);
                if self.self_repair && me.has_lost_its_data(heard) {
                    return Ok(None);
                }
                // The silent member may be the last one that has the cluster's data.
                let needs_all = self.self_repair && me.origin.data.is_none();
                let has_waited = !needs_all
                    && since.elapsed() >= patience
                    && (!is_converting || began.elapsed() >= CONVERSION_PATIENCE);
                (*tried == asked).then(|| me.next(heard, has_waited))
            };
            match step {
                Some(Step::Enter(charter)) => return Ok(Some(charter)),
                Some(Step::Promise(ballot)) => me.promise = ballot,
                Some(Step::Accept(ballot, charter)) => {
                    (me.promise, me.accepted) = (ballot, Some((ballot, charter)));
                }
                Some(Step::Exit(why)) => {
                    // The others log the reason too, if they see this member for long enough.
                    sleep(MIN_PATIENCE).await;
                    return Err(refusal(me, &why));
                }
                Some(Step::Wait(why)) if began.elapsed() >= patience => {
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
            (self.save)(me)?;
            shown.send_replace(json(&Standing::Candidate(me.clone().into())));
            since = Instant::now();
        }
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
    responses: Rc<RefCell<Responses>>,
    patience: Duration,
) {
    loop {
        let standing = ask(&inquirer, &url, 2 * patience).await;
        let pause = if standing.is_some() { ASK_PAUSE } else { SILENCE_PAUSE };
        {
            let Responses { heard, tried } = &mut *responses.borrow_mut();
            tried.insert(url.clone());
            match standing {
                Some(standing) => heard.insert(url.clone(), standing),
                None => heard.remove(&url),
            };
        }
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
        None => "restore its data directory",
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
