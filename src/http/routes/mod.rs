//! The routes of each listener, and who may use them.
//!
//! A resource cannot be added without stating the roles that it needs. [`Access`](super::Access)
//! enforces them on a node with a *users file*, a static list of users and their roles. A route
//! without handlers only states roles. The first route that matches a path applies.
//!
//! `route(path, A, B, ..)` needs role A for GET and HEAD, and role B for other methods. `readable`,
//! `writable`, `editable` and `probed` build resources for different sets of methods. `/chaos`
//! controls fault injection.

pub(crate) mod etcd;

use ::health::status::STATUS_PATH;
use ::peer::{BATCH_CONTENT_TYPE, BATCH_PATH, TYPED_ERRORS_HEADER, WIRE_HEADER, WIRE_VERSION};
use actix_web::dev::RequestHead;
use actix_web::guard::{Options, Post, fn_guard};
use actix_web::http::Method;
use actix_web::middleware::DefaultHeaders;
use actix_web::{FromRequest, HttpRequest, HttpResponse, Resource, web};
use config::Role;
use config::Role::{Admin, Read, Write};

use self::Handlers::{At, Custom, Earlier};
use super::admin::{
    acceptors, backup, chaos, clients, configuration, copies, dashboard, restore, restore_batch,
    scrub, upgrade, viewer,
};
use super::api::{gryadka_js, member_changes, members, raw, stats, v2};
use super::monitoring::{debug, health, metrics, probes};
use super::resources::{JSON, Respond, editable, json, otherwise, probed, readable, writable};
use super::{State, peer};
use crate::frontend::cross_site;

/// A resource, and which role each request for it needs.
#[derive(Clone)]
pub struct Route {
    /// The path pattern. `{name}` matches one segment, and `*` matches all remaining segments.
    pub path: &'static str,
    /// The roles for GET and HEAD (`None` if they need no authentication), and for PUT.
    read: Option<Role>,
    put: Role,
    /// The role for methods other than GET, HEAD and PUT.
    other: Role,
    handlers: Handlers,
}

#[derive(Clone, Copy)]
enum Handlers {
    /// The handlers form one resource at the route's path.
    At(fn(&'static str) -> Resource),
    Custom(fn(&mut web::ServiceConfig)),
    /// Another route in the list registers the handlers; this route only states the roles.
    Earlier,
}

/// The path under which etcd's clients find keys.
pub const V2_KEYS: &str = "/v2/keys/*";
/// The path of a key in the raw API: any path that no other route matches.
pub const RAW_KEYS: &str = "/*";

// The routes that the client and admin listeners share.
const V2: Route = keys(V2_KEYS, Write, Custom(add_v2));
// A backup exposes all values, so only admins may read it.
const V2_BACKUP: Route = route("/v2/admin/backup", Admin, Admin, Earlier);
const V2_RESTORE: Route = route("/v2/admin/restore/*", Admin, Admin, Earlier);
// The client list shows every user's keys, so it is for admins.
const V2_CLIENTS: Route = route("/v2/admin/clients/*", Admin, Admin, Earlier);
// Only a listener that has the metrics lists this route, which needs the same login as they do.
const STATUS: Route = route(STATUS_PATH, Read, Admin, Earlier);
const V2_ADMIN: Route = route("/v2/admin/*", Read, Admin, Earlier);
const V2_MEMBERS: Route = route("/v2/members/*", Read, Admin, Earlier);
const V2_OTHERS: Route = keys("/v2/*", Write, Earlier);
const METRICS: Route = route("/metrics", Read, Admin, At(|path| readable(path, metrics::all)));
const HEALTH: Route = open("/health", At(|path| probed(path, probes::health)));
const READY: Route = open("/readyz", At(|path| probed(path, probes::ready)));
const LIVE: Route = open("/livez", At(|path| probed(path, probes::live)));
// `CLIENT_ROUTES` omits these two routes, because their paths may already be in use as raw keys.
const READY_CHECK: Route = open("/readyz/{check}", At(|path| probed(path, probes::one)));
const LIVE_CHECK: Route = open("/livez/{check}", At(|path| probed(path, probes::one)));
const VERSION: Route = open("/version", At(|path| probed(path, version)));

// The dashboard.
const NODES: Route = route("/nodes", Read, Admin, At(|path| readable(path, dashboard::nodes)));
const CLIENTS: Route =
    route("/clients", Admin, Admin, At(|path| readable(path, clients::of_cluster)));
const VIEWER: Route = route(viewer::PATH, Read, Admin, At(|path| readable(path, viewer::describe)));
// The page's files hold no data, and a browser needs them to show the login form.
const PAGE: Route = open("/", Custom(dashboard::routes));
const PAGE_FILES: Route = open("/{file}", Earlier);

/// The client listener's routes. Fixed routes take precedence over raw keys, and so does everything
/// below `/v2`, so that a request for another etcd API is never treated as a key.
pub const CLIENT_ROUTES: &[Route] = &[
    V2,
    V2_BACKUP,
    V2_RESTORE,
    V2_CLIENTS,
    STATUS,
    V2_ADMIN,
    V2_MEMBERS,
    V2_OTHERS,
    METRICS,
    route("/change", Write, Write, At(|path| writable(path, gryadka_js::change))),
    route("/register-change", Write, Write, At(|path| writable(path, gryadka_js::register_change))),
    route(
        "/configuration",
        Read,
        Admin,
        At(|path| configurable(path, configuration::change_among_known)),
    ),
    HEALTH,
    READY,
    LIVE,
    VERSION,
    // On a raw key's path, POST and DELETE change the cluster's members, so they need `Admin`.
    keys(RAW_KEYS, Admin, Custom(add_raw_keys)),
];

/// The admin listener's routes.
pub const ADMIN_ROUTES: &[Route] = &[
    V2,
    V2_BACKUP,
    V2_RESTORE,
    V2_CLIENTS,
    STATUS,
    V2_ADMIN,
    V2_MEMBERS,
    V2_OTHERS,
    route("/configuration", Read, Admin, At(|path| configurable(path, configuration::change))),
    route("/acceptors", Read, Admin, At(|path| readable(path, acceptors::all))),
    route("/acceptors/{id}/keys", Read, Admin, At(|path| readable(path, acceptors::keys))),
    route("/acceptors/status", Admin, Admin, At(|path| writable(path, acceptors::status))),
    route("/acceptors/wipe", Admin, Admin, At(|path| writable(path, acceptors::wipe))),
    route("/rescan", Admin, Admin, At(|path| writable(path, acceptors::rescan))),
    route("/collector", Read, Admin, At(|path| readable(path, acceptors::collector))),
    METRICS,
    NODES,
    CLIENTS,
    route("/copies", Read, Admin, At(|path| readable(path, copies::all))),
    route("/debug", Read, Admin, At(|path| readable(path, debug::all))),
    route("/debug/{variable}", Read, Admin, At(|path| readable(path, debug::one))),
    route("/raft", Read, Admin, At(|path| readable(path, debug::replica))),
    route("/raft/hash", Read, Admin, At(|path| readable(path, debug::replica_hash))),
    route("/chaos", Read, Admin, At(chaos_resource)),
    route("/chaos/cluster", Read, Admin, At(cluster_chaos_resource)),
    route("/chaos/kill", Admin, Admin, At(|path| writable(path, chaos::kill))),
    route("/chaos/revive", Admin, Admin, At(|path| writable(path, chaos::revive))),
    HEALTH,
    READY,
    LIVE,
    READY_CHECK,
    LIVE_CHECK,
    VERSION,
    VIEWER,
    PAGE,
    PAGE_FILES,
];

const fn route(path: &'static str, read: Role, change: Role, handlers: Handlers) -> Route {
    Route { path, read: Some(read), put: change, other: change, handlers }
}

/// A route for keys. `other` is the role for methods other than GET, HEAD and PUT.
const fn keys(path: &'static str, other: Role, handlers: Handlers) -> Route {
    Route { path, read: Some(Read), put: Write, other, handlers }
}

/// A route that can be read without authentication.
const fn open(path: &'static str, handlers: Handlers) -> Route {
    Route { path, read: None, put: Admin, other: Admin, handlers }
}

/// `GET /version`. It also names the kind of listener, so that tools can explain a wrong address.
async fn version(request: HttpRequest, state: State) -> HttpResponse {
    let routes = request.app_data::<Vec<Route>>().map_or(&[][..], Vec::as_slice);
    let has = |path: &str| routes.iter().any(|route| route.path == path);
    let listener = match (has("/debug"), has(VIEWER.path)) {
        (true, _) => "admin",
        (false, true) => "dashboard",
        (false, false) => "client",
    };
    health::version(state, listener)
}

impl Route {
    /// Returns the first route that matches `path`.
    pub(crate) fn find<'a>(routes: &'a [Route], path: &str) -> Option<&'a Route> {
        routes.iter().find(|route| route.has(path))
    }

    fn has(&self, path: &str) -> bool {
        let (mut parts, mut found) = (self.path.split('/'), path.split('/'));
        loop {
            match (parts.next(), found.next()) {
                (Some("*"), _) => return true,
                (Some(part), Some(found)) if part == found || part.starts_with('{') => {}
                (None, None) => return true,
                _ => return false,
            }
        }
    }

    pub(super) fn is_open(&self) -> bool {
        self.read.is_none()
    }

    /// The role that a request needs, or `None` if it needs no authentication.
    pub(crate) fn role(&self, method: &Method) -> Option<Role> {
        match *method {
            Method::GET | Method::HEAD => self.read,
            Method::OPTIONS if self.is_open() => None,
            Method::PUT => Some(self.put),
            _ => Some(self.other),
        }
    }
}

/// Whether a request is HAProxy's default check, `OPTIONS /`. As in etcd, it gets an empty 200.
pub(super) fn is_balancer_check(method: &Method, path: &str) -> bool {
    *method == Method::OPTIONS && path == "/"
}

/// Whether a request only asks for the node's health or version.
pub(crate) fn is_health_check(routes: &[Route], head: &RequestHead) -> bool {
    let path = head.uri.path();
    let is_one_check = |route: &Route| [READY_CHECK.path, LIVE_CHECK.path].contains(&route.path);
    let is_open = cross_site::OPEN_PATHS.contains(&path)
        || Route::find(routes, path).is_some_and(is_one_check);
    is_open && head.method.is_safe() || is_balancer_check(&head.method, path)
}

/// Adds the routes of a listener.
pub fn add_all(routes: &[Route], config: &mut web::ServiceConfig) {
    config.app_data(routes.to_vec());
    config.service(web::resource("/").guard(Options()).to(HttpResponse::Ok));
    for route in routes {
        match route.handlers {
            At(resource) => {
                config.service(resource(route.path));
            }
            Custom(add) => add(config),
            Earlier => {}
        }
    }
}

fn add_raw_keys(config: &mut web::ServiceConfig) {
    config.default_service(web::to(raw::key));
}

/// Adds the routes below `/v2`. It uses scopes, which match by prefix, so that requests for v2
/// keys and for paths outside `/v2` need no regex search.
fn add_v2(config: &mut web::ServiceConfig) {
    let scope = web::scope("/v2")
        .service(web::scope("/keys").default_service(web::to(v2::keys)))
        .service(
            web::resource(["/members", "/members/"])
                .route(web::get().to(members::all))
                .route(web::head().to(members::all))
                .to(member_changes::change),
        )
        .service(web::resource("/members/leader").to(members::leader))
        .service(web::resource("/members/{id}").to(member_changes::change))
        .service(web::resource("/stats/self").to(stats::own))
        .service(web::resource("/stats/leader").to(stats::leader))
        .service(web::resource("/stats/store").to(stats::store))
        .service(web::resource("/machines").to(members::machines));
    config.service(with_v2_admin(scope).default_service(web::to(v2::nothing)));
}

fn with_v2_admin(scope: actix_web::Scope) -> actix_web::Scope {
    scope
        .service(readable("/admin/status", debug::public))
        .service(editable("/admin/upgrade", upgrade::level, upgrade::raise_level))
        .service(writable("/admin/index-floor", upgrade::raise_index_floor))
        .service(editable("/admin/scrub", scrub::show, scrub::start))
        .service(writable("/admin/compare", scrub::compare))
        .service(readable("/admin/clients", clients::of_node))
        .service(writable("/admin/clients/disconnect", clients::disconnect))
        .service(readable("/admin/backup", backup::all))
        .service(editable("/admin/restore", restore::status, restore::step))
        .service(writable("/admin/restore/keys", restore_batch::batch))
}

fn cluster_chaos_resource(path: &str) -> Resource {
    editable(path, chaos::of_cluster, chaos::order)
}

fn chaos_resource(path: &str) -> Resource {
    web::resource(path)
        .route(web::get().to(chaos::read))
        .route(json(web::put().to(chaos::install)))
        .default_service(otherwise("GET, PUT", JSON))
}

fn configurable<A: FromRequest + 'static>(path: &str, change: impl Respond<A>) -> Resource {
    readable(path, configuration::read)
        .route(json(web::post().to(change)))
        .default_service(otherwise("GET, HEAD, POST", JSON))
}

/// The routes of the peer listener.
pub fn peer_routes(config: &mut web::ServiceConfig) {
    let version = DefaultHeaders::new().add((WIRE_HEADER, WIRE_VERSION.to_string()));
    let version = version.add((TYPED_ERRORS_HEADER, "1"));
    // A scope matches by prefix. A pattern for the batch ID would cost each batch a regex search.
    let scope = || web::scope(BATCH_PATH).wrap(version.clone());
    let batches = scope().guard(Post()).guard(fn_guard(cross_site::is_batch));
    config.service(batches.default_service(web::to(peer::batch)));
    config.service(scope().default_service(otherwise("POST", BATCH_CONTENT_TYPE)));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_request_has_its_role() {
        for (routes, method, path, expected) in [
            (CLIENT_ROUTES, Method::GET, "/k", Some(Read)),
            (CLIENT_ROUTES, Method::PUT, "/dir/k", Some(Write)),
            (CLIENT_ROUTES, Method::DELETE, "/4", Some(Admin)),
            (CLIENT_ROUTES, Method::DELETE, "/v2/keys/k", Some(Write)),
            (CLIENT_ROUTES, Method::GET, "/v2/keys", Some(Read)),
            (CLIENT_ROUTES, Method::GET, "/v2/members", Some(Read)),
            (CLIENT_ROUTES, Method::POST, "/v2/members", Some(Admin)),
            (ADMIN_ROUTES, Method::PUT, "/v2/members/2", Some(Admin)),
            (CLIENT_ROUTES, Method::POST, "/v2/admin/upgrade", Some(Admin)),
            (ADMIN_ROUTES, Method::POST, "/v2/admin/index-floor", Some(Admin)),
            (CLIENT_ROUTES, Method::GET, "/v2/admin/backup", Some(Admin)),
            (CLIENT_ROUTES, Method::GET, "/v2/admin/restore", Some(Admin)),
            (CLIENT_ROUTES, Method::POST, "/v2/admin/restore/keys", Some(Admin)),
            (CLIENT_ROUTES, Method::GET, "/health", None),
            (CLIENT_ROUTES, Method::GET, "/health/k", Some(Read)),
            (CLIENT_ROUTES, Method::GET, "/backup", Some(Read)),
            (CLIENT_ROUTES, Method::POST, "/configuration", Some(Admin)),
            (ADMIN_ROUTES, Method::GET, "/", None),
            (ADMIN_ROUTES, Method::GET, "/page.js", None),
            (ADMIN_ROUTES, Method::GET, "/viewer", Some(Read)),
            (ADMIN_ROUTES, Method::GET, "/v2/admin/backup", Some(Admin)),
            (ADMIN_ROUTES, Method::GET, "/debug/acceptors", Some(Read)),
            (ADMIN_ROUTES, Method::GET, "/acceptors/a1/keys", Some(Read)),
            (ADMIN_ROUTES, Method::POST, "/chaos/kill", Some(Admin)),
            (ADMIN_ROUTES, Method::PUT, "/chaos", Some(Admin)),
            (ADMIN_ROUTES, Method::PUT, "/v2/keys/k", Some(Write)),
        ] {
            let route = Route::find(routes, path).unwrap();
            assert_eq!(route.role(&method), expected, "{method} {path}: {}", route.path);
        }
        assert!(Route::find(ADMIN_ROUTES, "/dir/k").is_none());
    }
}
