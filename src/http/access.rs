//! Authenticates and authorizes HTTP requests on a node with a users file.
//!
//! A user is identified by a token or by a certificate with the user's name. The token is sent as
//! `Authorization: Bearer TOKEN`, or as the password of `Basic` authentication (RFC 7617), which
//! etcd's v2 clients and browsers use. [`routes`](super::routes) lists the role each route needs.
//!
//! The users file may also restrict a user to one directory, which is its `keys` field. A `Caller`
//! is a client that has presented a trusted certificate.

use std::cell::RefCell;
use std::rc::Rc;

use actix_web::HttpMessage;
use actix_web::dev::ServiceRequest;
use actix_web::http::Method;
use actix_web::http::header::AUTHORIZATION;
use config::{Role, User, Users};
use health::status::{CLIENTS_PATH, STATUS_PATH};
use net::tls::Caller;

use super::ApiError;
use super::admin::viewer::{self, MayGet, Viewer};
use super::api::v2;
use super::request::authorization::Authorization;
use super::routes::{RAW_KEYS, Route, V2_KEYS, is_balancer_check};
use crate::frontend::{body, credentials};

/// Clients read these paths to fail over, so users who are limited to some keys may read them too.
pub(super) const DISCOVERY: [&str; 4] =
    ["/v2/machines", "/v2/members", "/v2/members/", "/v2/members/leader"];

/// The access control of one listener.
#[derive(Clone)]
pub struct Access {
    /// The users, which a reload may replace.
    pub users: Rc<RefCell<Users>>,
    /// The listener's routes.
    pub routes: &'static [Route],
}

impl Access {
    /// Returns an error unless the caller is authorized for the request.
    pub fn check(&self, request: &ServiceRequest) -> Result<(), ApiError> {
        // The path as the router sees it, which the request may have encoded differently.
        let path = request.match_info().as_str();
        if is_balancer_check(request.method(), path) {
            return Ok(());
        }
        let route = Route::find(self.routes, path);
        let Some(needed) = needed_role(route, request.method()) else { return Ok(()) };
        let users = self.users.borrow();
        let caller = request.conn_data::<Caller>();
        let Some((name, user)) = user(request, &users)?.or_else(|| named(caller, &users)) else {
            // Any node may read these paths, because its dashboard shows the other nodes' data.
            let is_shown = ["/metrics", STATUS_PATH, CLIENTS_PATH].contains(&path);
            return match is_shown && caller.is_some_and(Caller::is_any_node) {
                true => Ok(()),
                false => Err(ApiError::Unauthorized("Authentication is required.")),
            };
        };
        service::clients::identify(name);
        if user.role < needed {
            let why = format!("{} {path} needs the role {needed:?}", request.method());
            return Err(ApiError::Forbidden(why.to_lowercase()));
        }
        // This route reports what the dashboard's user may read, so restricted users may call it.
        if needed == Role::Read && route.is_some_and(|route| route.path == viewer::PATH) {
            let (routes, own) = (self.routes, user.clone());
            let may_get: MayGet =
                Box::new(move |path, key| may_get(&own, Route::find(routes, path), path, key));
            request.extensions_mut().insert(Viewer {
                name: name.clone(),
                user: user.clone(),
                may_get,
            });
            return Ok(());
        }
        check_keys(user, needed, path, || key(route, request))
    }
}

/// Whether [`Access::check`] admits a user's GET of a path other than [`viewer::PATH`].
fn may_get(user: &User, route: Option<&Route>, path: &str, key: Option<&str>) -> bool {
    needed_role(route, &Method::GET).is_none_or(|needed| {
        user.role >= needed && check_keys(user, needed, path, || key.map(str::to_owned)).is_ok()
    })
}

/// Returns the role that a request needs, or `None` if everybody may send it.
fn needed_role(route: Option<&Route>, method: &Method) -> Option<Role> {
    route.map_or(Some(Role::Admin), |route| route.role(method))
}

/// Fails if the user is restricted to a directory, and the request is for anything outside it.
fn check_keys(
    user: &User,
    needed: Role,
    path: &str,
    key: impl FnOnce() -> Option<String>,
) -> Result<(), ApiError> {
    let Some(own) = &user.keys else { return Ok(()) };
    let is_discovery = needed == Role::Read && DISCOVERY.contains(&path);
    if is_discovery || key().is_some_and(|key| user.may_use(&key)) {
        return Ok(());
    }
    Err(ApiError::Forbidden(format!(
        "this user may use {own:?} and what is below it, at /v2/keys/ and /, and nothing else"
    )))
}

impl From<Access> for Authorization {
    fn from(access: Access) -> Self {
        Authorization::new(move |request| access.check(request).is_ok())
    }
}

type Named<'a> = (&'a String, &'a User);

/// Returns the user in the `Authorization` header, if any. An unknown token is an error.
fn user<'a>(request: &ServiceRequest, users: &'a Users) -> Result<Option<Named<'a>>, ApiError> {
    let Some(given) = request.headers().get(AUTHORIZATION) else { return Ok(None) };
    let user = credentials::find_user(users, given.to_str().unwrap_or_default());
    user.map(Some).ok_or(ApiError::Unauthorized("No user has this token."))
}

fn named<'a>(caller: Option<&Caller>, users: &'a Users) -> Option<Named<'a>> {
    caller?.user(&users.0)
}

/// Returns the key or directory that a request addresses, decoded exactly as its handler does.
pub(super) fn key(route: Option<&Route>, request: &ServiceRequest) -> Option<String> {
    let path = request.uri().path();
    match route?.path {
        V2_KEYS => Some(v2::clean(&body::decode_path(path.strip_prefix("/v2/keys")?).ok()?)),
        RAW_KEYS => body::decode_path(path.strip_prefix('/')?).ok(),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use actix_web::test::TestRequest;
    use base64::Engine;
    use base64::engine::general_purpose::STANDARD;
    use config::Token;

    use super::*;
    use crate::http::{ADMIN_ROUTES, CLIENT_ROUTES};

    fn access(routes: &'static [Route]) -> Access {
        let user = |role, keys: Option<&str>, token: &str| User {
            role,
            keys: keys.map(str::to_owned),
            token: Some(Token::of(token)),
        };
        let users = [
            ("reader", user(Role::Read, None, "r")),
            ("writer", user(Role::Write, None, "w")),
            ("admin", user(Role::Admin, None, "a")),
            ("shop", user(Role::Write, Some("shop"), "s")),
        ];
        let users = users.map(|(name, user)| (name.to_owned(), user));
        Access { users: Rc::new(RefCell::new(Users(users.into()))), routes }
    }

    fn status(method: Method, path: &str, authorization: Option<String>) -> u16 {
        status_at(CLIENT_ROUTES, method, path, authorization)
    }

    fn status_at(
        routes: &'static [Route],
        method: Method,
        path: &str,
        authorization: Option<String>,
    ) -> u16 {
        let mut request = TestRequest::default().method(method).uri(path);
        if let Some(authorization) = authorization {
            request = request.insert_header((AUTHORIZATION, authorization));
        }
        let checked = access(routes).check(&request.to_srv_request());
        checked.map_or_else(|error| error.response().finish().status().as_u16(), |()| 200)
    }

    #[test]
    fn each_role_may_do_what_is_its_own() {
        // Without a token, with a wrong one, and each of the roles.
        for (method, path, expected) in [
            (Method::GET, "/health", [200, 200, 200, 200, 200]),
            (Method::OPTIONS, "/health", [200, 200, 200, 200, 200]),
            (Method::OPTIONS, "/", [200, 200, 200, 200, 200]),
            (Method::OPTIONS, "/k", [401, 401, 403, 403, 200]),
            (Method::GET, "/", [401, 401, 200, 200, 200]),
            (Method::GET, "/k", [401, 401, 200, 200, 200]),
            (Method::PUT, "/k", [401, 401, 403, 200, 200]),
            (Method::DELETE, "/v2/keys/k", [401, 401, 403, 200, 200]),
            (Method::DELETE, "/3", [401, 401, 403, 403, 200]),
            (Method::POST, "/configuration", [401, 401, 403, 403, 200]),
            (Method::POST, "/conf%69guration", [401, 401, 403, 403, 200]),
        ] {
            let tokens = [None, Some("x"), Some("r"), Some("w"), Some("a")];
            let found = tokens.map(|token| {
                status(method.clone(), path, token.map(|token| format!("Bearer {token}")))
            });
            assert_eq!(found, expected, "{method} {path}");
        }
    }

    /// Prints the full table of the access rules that docs/reference/security.md summarizes.
    #[test]
    fn each_route_wants_its_role() {
        const METHODS: [Method; 4] = [Method::GET, Method::PUT, Method::POST, Method::DELETE];
        let tokens = [(Role::Read, "r"), (Role::Write, "w"), (Role::Admin, "a")];
        for (listener, routes) in [("client", CLIENT_ROUTES), ("admin", ADMIN_ROUTES)] {
            println!("| {listener} listener | GET | PUT | POST | DELETE |\n|---|---|---|---|---|");
            for route in routes {
                let path = route.path.replace('*', "x").replace("{id}", "x");
                let path = path.replace("{file}", "x").replace("{variable}", "x");
                let roles = METHODS.map(|method| route.role(&method));
                println!("| {} |{}", route.path, roles.map(|role| format!(" {role:?} |")).concat());
                for (method, needed) in METHODS.iter().zip(roles) {
                    let ask = |authorization: Option<String>| {
                        status_at(routes, method.clone(), &path, authorization)
                    };
                    let nobody = if needed.is_none() { 200 } else { 401 };
                    assert_eq!(ask(None), nobody, "{method} {path}");
                    assert_eq!(ask(Some("Bearer wrong".into())), nobody, "{method} {path}");
                    for (role, token) in &tokens {
                        let expected = if needed.is_some_and(|it| it > *role) { 403 } else { 200 };
                        let found = ask(Some(format!("Bearer {token}")));
                        assert_eq!(found, expected, "{method} {path} as {role:?}");
                    }
                }
            }
        }
    }

    #[test]
    fn a_name_and_its_token_do_too() {
        let ask = |given: &str| {
            status(Method::GET, "/k", Some(format!("Basic {}", STANDARD.encode(given))))
        };
        let all = ["reader:r", "reader:w", "reader:", ":r", "reader", ""].map(ask);
        assert_eq!(all, [200, 401, 401, 401, 401, 401]);
        assert_eq!(ask("reader:r\r\n"), 200, "a token read from a file");
        for bad in ["", "Bearer", "Basic %", "Digest r", "bearer  r"] {
            let expected = if bad == "bearer  r" { 200 } else { 401 };
            assert_eq!(status(Method::GET, "/k", Some(bad.into())), expected, "{bad:?}");
        }
    }

    #[test]
    fn who_has_keys_of_its_own_may_use_no_others() {
        for (path, expected) in [
            ("/shop/1", 200),
            ("/shop", 200),
            ("/sh%6Fp/1", 200),
            ("/v2/keys/shop/1", 200),
            ("/v2/keys//shop", 200),
            ("/shopping", 403),
            ("/v2/keys/shop/../k", 403),
            ("/v2/keys/shop%2F..%2Fk", 403),
            ("/v2/keys", 403),
            ("/%76%32/keys/shop", 403),
            ("/v2/members", 200),
            ("/v2/members/leader", 200),
            ("/v2/machines", 200),
            ("/v2/machines/k", 403),
            ("/v2/stats/store", 403),
            ("/metrics", 403),
            ("/change", 403),
            ("/health", 200),
        ] {
            let found = status(Method::GET, path, Some("Bearer s".into()));
            assert_eq!(found, expected, "{path}");
        }
        for (path, expected) in [
            ("/", 200),
            ("/keys.js", 200),
            ("/viewer", 200),
            ("/nodes", 403),
            ("/n%6Fdes", 403),
            ("/copies", 403),
            ("/debug", 403),
            ("/v2/admin/backup", 403),
        ] {
            let found = status_at(ADMIN_ROUTES, Method::GET, path, Some("Bearer s".into()));
            assert_eq!(found, expected, "{path}");
        }
    }
}
