//! `GET /viewer`: the dashboard's user, and the keys that the dashboard can list for that user.
//!
//! The dashboard has no permission logic. It just sends each read or write of a key, and shows any
//! rejection. But it must know which ranges it may list. So this route tries candidate paths and
//! ranges on the functions that check requests, and returns the permitted ones.
//!
//! A node has at most one of two kinds of users. A *users file* gives each user a role, and may
//! limit the user to the keys below one path (`keys`). etcd's Auth service has *logins*, whose
//! roles grant v3 key ranges. The middleware attaches a `Viewer` to the request for the first kind,
//! and a `V3` handle and `LoginRights` for the second.

use actix_web::http::header::CACHE_CONTROL;
use actix_web::{HttpMessage, HttpRequest, HttpResponse};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use config::User;
use serde_json::{Map, Value, json};
use service::V3;

use crate::grpc::{is_within, ranges_within};
use crate::http::State;
use crate::http::api::members;

pub(in crate::http) const PATH: &str = "/viewer";
/// The dashboard has a tab or a button for each of these paths.
const OPTIONAL_PATHS: [&str; 3] = ["/nodes", "/clients", "/copies"];

/// The users file entry under which a dashboard request was admitted.
pub(in crate::http) struct Viewer {
    pub name: String,
    pub user: User,
    pub may_get: MayGet,
}

/// Whether the caller may GET a path. The second argument is the key or directory, if any.
pub(in crate::http) type MayGet = Box<dyn Fn(&str, Option<&str>) -> bool>;

/// Checks paths against the etcd Auth login of the caller of [`PATH`].
pub(in crate::http) struct LoginRights(pub MayGet);

/// Describes the caller and the features of this listener.
pub(in crate::http) async fn describe(request: HttpRequest, state: State) -> HttpResponse {
    let extensions = request.extensions();
    let (listed, login) = (extensions.get::<Viewer>(), extensions.get::<V3>());
    let caller = Caller { listed, login, rights: extensions.get() };
    let paths: Vec<&str> =
        OPTIONAL_PATHS.into_iter().filter(|path| caller.may_get(path, None)).collect();
    let api = state.api();
    HttpResponse::Ok().insert_header((CACHE_CONTROL, "no-store")).json(json!({
        "user": listed.map(|it| &it.name),
        "role": listed.map(|it| it.user.role),
        "keys": caller.keys(),
        "etcdUser": login.map(|it| it.principal().name.to_string()),
        "etcdRoles": login.and_then(permissions_by_role),
        "redis": state.service.redis_address.is_some(),
        "replacesEtcd": api.etcd_dashboard,
        "v2": api.serves_v2,
        "v3": state.service.v3().is_some() && state.service.has_keyspace(),
        "v3Writes": state.context().config.dashboard_writes,
        "clientUrl": members::client_urls(&state).get(&state.node),
        "readablePaths": paths,
        "readableDirectory": caller.readable_directory(),
        "readableRanges": caller.readable_ranges(),
    }))
}

/// Reads the caller's roles from this member's own state, because the gateway would need a quorum.
fn permissions_by_role(login: &V3) -> Option<Map<String, Value>> {
    let auth = login.auth();
    let roles = auth.account(&login.principal().name).ok()?.user.roles.iter();
    let permissions = |name| auth.role(name).map_or(&[][..], |role| &role.key_permission);
    Some(roles.map(|name| (name.clone(), json!(permissions(name)))).collect())
}

/// The restrictions on a caller. There are none if it is not in a users file and has no login.
struct Caller<'a> {
    /// The caller's entry in the users file.
    listed: Option<&'a Viewer>,
    /// The caller's login, while etcd's authentication is enabled.
    login: Option<&'a V3>,
    rights: Option<&'a LoginRights>,
}

impl Caller<'_> {
    fn keys(&self) -> Option<&str> {
        self.listed?.user.keys.as_deref()
    }

    fn may_get(&self, path: &str, key: Option<&str>) -> bool {
        self.listed.is_none_or(|it| (it.may_get)(path, key))
            && self.rights.is_none_or(|LoginRights(may_get)| may_get(path, key))
    }

    /// The highest v2 directory that the caller may list, with a slash at both ends.
    fn readable_directory(&self) -> Option<String> {
        let may_list = |directory: &str| self.may_get("/v2/keys/", Some(directory));
        if may_list("") {
            return Some("/".into());
        }
        self.keys().filter(|own| may_list(own)).map(|own| format!("/{own}/"))
    }

    /// The v3 ranges that the caller may read, in the gateway's format. They may overlap.
    fn readable_ranges(&self) -> Vec<Value> {
        // In etcd's notation, the range from `\0` to `\0` covers all keys.
        let mut ranges: Vec<(Vec<u8>, Vec<u8>)> = vec![(vec![0], vec![0])];
        ranges.extend(self.keys().into_iter().flat_map(ranges_within));
        if let Some(login) = self.login {
            let auth = login.auth();
            let account = auth.account(&login.principal().name).ok();
            let names = account.into_iter().flat_map(|account| &account.user.roles);
            for role in names.filter_map(|name| auth.role(name).ok()) {
                let granted = role.key_permission.iter();
                ranges.extend(granted.map(|it| (it.key.to_vec(), it.range_end.to_vec())));
            }
            let rights = auth.rights(login.principal()).ok();
            ranges.retain(|(key, end)| rights.is_some_and(|it| it.check_read(key, end).is_ok()));
        }
        ranges.retain(|(key, end)| self.keys().is_none_or(|own| is_within(own, key, end)));
        let encode = |(key, end): (Vec<u8>, Vec<u8>)| {
            let (key, end) = (STANDARD.encode(key), STANDARD.encode(end));
            json!({ "key": key, "range_end": end })
        };
        ranges.into_iter().map(encode).collect()
    }
}
