//! Counts each HTTP request for its client, and writes its line in the audit log.

use std::time::Instant;

use actix_web::body::{BodySize, MessageBody};
use actix_web::dev::{ServiceRequest, ServiceResponse};
use actix_web::http::header::{AUTHORIZATION, ETAG};
use actix_web::http::{Method, StatusCode};
use service::clients;
use service::clients::audit::{Action, Entry};
use service::clients::{RequestSummary, audit};

use super::access;
use super::routes::{RAW_KEYS, Route, V2_KEYS};
use crate::frontend::outcome::Outcome;

/// A request in flight. If it is dropped before its end, its outcome is unknown.
pub(crate) struct Accounting {
    api: &'static str,
    method: Method,
    outcome: Outcome,
    began: Instant,
}

impl Accounting {
    pub fn begin(request: &ServiceRequest, routes: &[Route]) -> Accounting {
        let (path, method) = (request.match_info().as_str(), request.method());
        let route = Route::find(routes, path);
        let is_member_change = matches!(*method, Method::POST | Method::DELETE);
        let (api, key) = match route.map(|route| route.path) {
            Some(V2_KEYS) => ("v2", path.strip_prefix("/v2/keys")),
            Some(RAW_KEYS) if !is_member_change && !route.is_some_and(Route::is_open) => {
                ("raw", path.strip_prefix('/'))
            }
            Some("/change" | "/register-change") => ("gryadka", None),
            _ => ("admin", None),
        };
        clients::note_key(key.unwrap_or_default().as_bytes());
        let is_read = matches!(*method, Method::GET | Method::HEAD | Method::OPTIONS);
        // Audit each write. The "gryadka" API is left out: only its handler knows if it writes.
        if !is_read && api != "gryadka" && audit::is_on() {
            clients::update_audit(|entry| match key.and_then(|_| access::key(route, request)) {
                Some(key) if api == "v2" => add_v2_key(entry, &key, request),
                Some(key) => entry.add(Action::Write, key.as_bytes(), &[]),
                None => entry.set_target(path.into()),
            });
        }
        Accounting { api, method: method.clone(), outcome: Outcome::Unknown, began: Instant::now() }
    }

    pub fn end(mut self, response: &ServiceResponse) {
        self.outcome = Outcome::of(response.response());
        if let BodySize::Sized(bytes) = response.response().body().size() {
            clients::note_bytes(bytes as usize);
        }
        // A browser first asks without credentials, which does not count as a failed login.
        if response.status() == StatusCode::UNAUTHORIZED
            && response.request().headers().contains_key(AUTHORIZATION)
        {
            clients::update_audit(|entry| {
                entry.login_failed = true;
                entry.set_target(response.request().path().into());
            });
        }
        if self.outcome == Outcome::Done {
            let headers = response.headers();
            clients::amend_audit(|entry| {
                let index = headers.get("x-etcd-index").or_else(|| headers.get(ETAG));
                let index = index.and_then(|it| it.to_str().ok()?.trim_matches('"').parse().ok());
                entry.revision = index.or(entry.revision);
            });
        }
    }
}

impl Drop for Accounting {
    fn drop(&mut self) {
        let (operation, outcome) = (self.method.as_str(), self.outcome.label());
        let took = self.began.elapsed();
        clients::end_request(RequestSummary { api: self.api, operation, outcome, took });
    }
}

/// Adds a v2 key to the audit entry. For a recursive delete, it also adds the range below the key.
fn add_v2_key(entry: &mut Entry, key: &str, request: &ServiceRequest) {
    let key = format!("/{key}");
    if request.method() != Method::DELETE {
        return entry.add(Action::Write, key.as_bytes(), &[]);
    }
    entry.add(Action::Delete, key.as_bytes(), &[]);
    let mut query = form_urlencoded::parse(request.query_string().as_bytes());
    if query.any(|(name, value)| name == "recursive" && value.starts_with(['t', 'T', '1'])) {
        entry.add(Action::Delete, format!("{key}/").as_bytes(), format!("{key}0").as_bytes());
    }
}
