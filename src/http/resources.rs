//! Builders for actix resources, which set the allowed methods and the responses to other methods.

use actix_web::body::BoxBody;
use actix_web::dev::ServiceRequest;
use actix_web::http::Method;
use actix_web::middleware::{Next, from_fn};
use actix_web::{FromRequest, Handler, HttpRequest, Resource, Responder, web};

use super::ApiError;
use super::request::write_options;
use crate::frontend::cross_site;
pub use crate::frontend::cross_site::JSON;

/// A handler whose arguments are `A`, and whose output actix can send.
pub trait Respond<A>: Handler<A, Output: Responder + 'static> {}

impl<A, F: Handler<A, Output: Responder + 'static>> Respond<A> for F {}

/// A resource that is read with GET and HEAD, and nothing else.
pub fn readable<A: FromRequest + 'static>(path: &str, handler: impl Respond<A>) -> Resource {
    web::resource(path)
        .route(web::get().to(handler.clone()))
        .route(web::head().to(handler))
        .default_service(otherwise("GET, HEAD", JSON))
}

/// A readable resource that treats OPTIONS as GET, because HAProxy's checks send that by default.
pub fn probed<A: FromRequest + 'static>(path: &str, handler: impl Respond<A>) -> Resource {
    readable(path, handler.clone())
        .route(web::method(Method::OPTIONS).to(handler))
        .default_service(otherwise("GET, HEAD, OPTIONS", JSON))
}

/// A resource that takes POST of JSON, and nothing else.
pub fn writable<A: FromRequest + 'static>(path: &str, handler: impl Respond<A>) -> Resource {
    web::resource(path)
        .route(json(web::post().to(handler)))
        .default_service(otherwise("POST", JSON))
}

/// A writable resource that is also read with GET.
pub fn editable<R: FromRequest + 'static, W: FromRequest + 'static>(
    path: &str,
    read: impl Respond<R>,
    write: impl Respond<W>,
) -> Resource {
    writable(path, write).route(web::get().to(read)).default_service(otherwise("GET, POST", JSON))
}

/// Wraps `route` so that it rejects write conditions, and browser requests that are not JSON.
pub fn json(route: actix_web::Route) -> actix_web::Route {
    route.wrap(from_fn(|request: ServiceRequest, next: Next<BoxBody>| async move {
        let checked = cross_site::check_json(request.headers())
            .and_then(|()| write_options::check_unconditional(request.request()));
        match checked {
            Ok(()) => next.call(request).await,
            Err(error) => Ok(request.error_response(error)),
        }
    }))
}

/// The fallback for a request that none of a resource's routes matches, because it has the wrong
/// method or the wrong `Content-Type`.
pub fn otherwise(allowed: &'static str, content_type: &'static str) -> actix_web::Route {
    web::to(move |request: HttpRequest| async move {
        let is_allowed = allowed.split(", ").any(|method| method == request.method().as_str());
        Err::<(), _>(match is_allowed {
            true => ApiError::MediaType(content_type),
            false => ApiError::MethodNotAllowed(allowed),
        })
    })
}

pub fn not_here() -> ApiError {
    ApiError::NotFound("no such API here; the v2 API is at /v2/keys/".into())
}
