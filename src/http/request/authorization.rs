//! Lets a streaming response repeat its request's access check.

use std::rc::Rc;

use actix_web::HttpRequest;
use actix_web::dev::ServiceRequest;

/// A listener's access check. If the node has users, each connection keeps it in its `conn_data`.
#[derive(Clone)]
pub(crate) struct Authorization(Rc<dyn Fn(&ServiceRequest) -> bool>);

impl Authorization {
    pub fn new(permits: impl Fn(&ServiceRequest) -> bool + 'static) -> Self {
        Authorization(Rc::new(permits))
    }

    /// Whether the request would be permitted now.
    pub fn permits(&self, request: &HttpRequest) -> bool {
        self.0(&ServiceRequest::from_request(request.clone()))
    }
}
