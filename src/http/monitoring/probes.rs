//! etcd's probes, with their parameters and named checks.
//!
//! `gryadka-etcd`, the drop-in replacement for etcd, always responds as etcd does (`etcd_probes`).
//! The other server binaries do so when a request has one of etcd's parameters, and otherwise call
//! the handlers in `health.rs`. `v3()` is `None` on CASPaxos, where the checks of a Raft replica do
//! not apply.

use std::fmt::Write;

use ::health::Cause;
use actix_web::{HttpRequest, HttpResponse, web};
use kv::Key;
use serde_json::json;
use service::Service;
use service::v3::COUNTERS;

use super::health;
use crate::http::{ApiError, ApiResult, ClientState, State};

const LIVENESS: &[Check] = &[Check::SerializableRead];
const READINESS: &[Check] =
    &[Check::DataCorruption, Check::SerializableRead, Check::LinearizableRead, Check::NonLearner];

#[derive(Clone, Copy)]
enum Check {
    DataCorruption,
    SerializableRead,
    LinearizableRead,
    NonLearner,
}

impl Check {
    fn name(self) -> &'static str {
        match self {
            Check::DataCorruption => "data_corruption",
            Check::SerializableRead => "serializable_read",
            Check::LinearizableRead => "linearizable_read",
            Check::NonLearner => "non_learner",
        }
    }

    async fn run(self, state: &ClientState) -> Result<(), String> {
        let v3 = state.service.v3();
        match (self, &v3) {
            (Check::DataCorruption, _)
                if state.observe_health(None).await.has(Cause::CorruptAlarm) =>
            {
                Err("alarm activated: CORRUPT".into())
            }
            // This passes even before the member has caught up, since a restart would not help.
            (Check::SerializableRead, Some(v3)) => {
                let key = Key::try_from("health").expect("a constant");
                let applied = v3.replica().state();
                match applied.get(&key) {
                    Err(error) if !applied.is_being_replaced() => Err(error.to_string()),
                    _ => Ok(()),
                }
            }
            (Check::LinearizableRead, _) => {
                state.probe_health(Service::REQUEST_TIMEOUT).await.check_reads()
            }
            (Check::NonLearner, Some(v3))
                if v3.replica().state().members().is_learner(v3.header(0).member_id) =>
            {
                Err("not supported for learner".into())
            }
            // Like a learner, a member whose store does not count towards quorums is not ready.
            (Check::NonLearner, _) => state.check_store().await,
            _ => Ok(()),
        }
    }
}

#[derive(Default)]
struct Parameters {
    is_verbose: bool,
    serializable: Option<bool>,
    excluded: Vec<String>,
}

impl Parameters {
    fn of(request: &HttpRequest) -> Parameters {
        let mut parameters = Parameters::default();
        for (name, value) in form_urlencoded::parse(request.query_string().as_bytes()) {
            match &*name {
                "verbose" => parameters.is_verbose = true,
                "serializable" => parameters.serializable = Some(value == "true"),
                "exclude" => parameters.excluded.push(value.into()),
                _ => {}
            }
        }
        parameters
    }

    fn includes(&self, name: &str) -> bool {
        !self.excluded.iter().any(|excluded| excluded == name)
    }
}

/// `GET /health`. In etcd's format, it fails on an alarm, without a leader, or if a read fails.
pub async fn health(request: HttpRequest, state: State) -> HttpResponse {
    let parameters = Parameters::of(&request);
    if !state.api().etcd_probes
        && parameters.serializable.is_none()
        && parameters.excluded.is_empty()
    {
        return health::health(request, state).await;
    }
    let (mut response, health, reason) = match check_health(&parameters, &state).await {
        Ok(()) => (HttpResponse::Ok(), "true", String::new()),
        Err(reason) => (HttpResponse::ServiceUnavailable(), "false", reason),
    };
    if state.service.v3().is_some() {
        if reason.is_empty() { COUNTERS.healthy.inc() } else { COUNTERS.unhealthy.inc() }
    }
    response.json(json!({ "health": health, "reason": reason }))
}

async fn check_health(parameters: &Parameters, state: &ClientState) -> Result<(), String> {
    let health = state.observe_health(None).await;
    let alarms = [
        ("CORRUPT", health.has(Cause::CorruptAlarm)),
        ("NOSPACE", health.lack_of_space().is_some()),
    ];
    if let Some((name, _)) =
        alarms.iter().find(|(name, is_active)| *is_active && parameters.includes(name))
    {
        return Err(format!("ALARM {name}"));
    }
    let check = match parameters.serializable {
        // Liveness probes ask this way, so skip the checks below. If the data directory has been
        // deleted or moved, a restart would lose the data that the process still has open.
        Some(true) => Check::SerializableRead,
        // `Alone`: the member began as a cluster of one, but its settings list other members.
        _ if health.has(Cause::DataDirectory) || health.has(Cause::Alone) => {
            return health.check_writes();
        }
        _ if state.service.v3().is_some_and(|v3| !v3.replica().hears_leader()) => {
            return Err("RAFT NO LEADER".into());
        }
        _ => Check::LinearizableRead,
    };
    check.run(state).await.map_err(|why| format!("RANGE ERROR:{why}"))?;
    // `Stalled`: a quorum serves reads, but does not store writes.
    let stall = health.faults.into_iter().find(|fault| fault.cause == Cause::Stalled);
    stall.filter(|_| parameters.serializable != Some(true)).map_or(Ok(()), |it| Err(it.message))
}

/// `GET /readyz`: the readiness probe, which needs a quorum.
pub async fn ready(request: HttpRequest, state: State) -> HttpResponse {
    let parameters = Parameters::of(&request);
    if !state.api().etcd_probes && parameters.excluded.is_empty() {
        return health::health(request, state).await;
    }
    report(READINESS, &parameters, &state).await
}

/// `GET /livez`: the liveness probe, which needs no quorum.
pub async fn live(request: HttpRequest, state: State) -> HttpResponse {
    let parameters = Parameters::of(&request);
    if !state.api().etcd_probes && !parameters.is_verbose {
        return health::live().await;
    }
    report(LIVENESS, &parameters, &state).await
}

/// `GET /readyz/{check}` and `GET /livez/{check}`: runs one of etcd's named checks.
pub async fn one(request: HttpRequest, name: web::Path<String>, state: State) -> ApiResult {
    let checks = if request.path().starts_with("/livez/") { LIVENESS } else { READINESS };
    let Some(check) = checks.iter().find(|check| check.name() == *name) else {
        let names: Vec<&str> = checks.iter().map(|check| check.name()).collect();
        return Err(ApiError::NotFound(format!("the checks are {}", names.join(", "))));
    };
    let parameters = Parameters { excluded: Vec::new(), ..Parameters::of(&request) };
    Ok(report(&[*check], &parameters, &state).await)
}

async fn report(checks: &[Check], parameters: &Parameters, state: &ClientState) -> HttpResponse {
    let (mut lines, mut has_failed) = (String::new(), false);
    for check in checks.iter().filter(|check| parameters.includes(check.name())) {
        let result = check.run(state).await;
        has_failed |= result.is_err();
        let _ = match result {
            Ok(()) => writeln!(lines, "[+]{} ok", check.name()),
            Err(why) => writeln!(lines, "[-]{} failed: {why}", check.name()),
        };
    }
    let (mut response, body) = match has_failed {
        true => (HttpResponse::ServiceUnavailable(), lines),
        false if parameters.is_verbose => (HttpResponse::Ok(), lines + "ok\n"),
        false => (HttpResponse::Ok(), "ok\n".into()),
    };
    response.content_type("text/plain; charset=utf-8").body(body)
}
