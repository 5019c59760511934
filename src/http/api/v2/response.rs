//! The responses of etcd's v2 API: events, listings and errors as JSON.
//!
//! The numbers are etcd's error codes, and `message` lists their meanings. A *cursor* is this
//! server's token for resuming a prefix watch on CASPaxos, which has no index across keys.

use actix_web::http::StatusCode;
use actix_web::http::header::{ALLOW, HeaderName, HeaderValue};
use actix_web::{HttpResponse, HttpResponseBuilder, ResponseError};
use identity::OwnCluster;
use kv::RequestError;
use kv::v2::{Action, Cursor, Error, ErrorCode, Event, Failure, Indexed, Node};
use serde::Serialize;

use super::json;
use super::json::line;
use crate::frontend::outcome::Outcome;
use crate::http::ApiError;
use crate::http::api::indices::Indices;

const CLUSTER_HEADER: HeaderName = HeaderName::from_static("x-etcd-cluster-id");

/// The header that carries the cursor of a listing or a prefix watch.
const CURSOR_HEADER: HeaderName = HeaderName::from_static("x-gryadka-cursor");

/// The media type of a response that holds only the raw value.
pub const BYTES: &str = "application/octet-stream";

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ErrorBody<'a> {
    error_code: u16,
    message: &'a str,
    cause: &'a str,
    index: u64,
    /// An extension to etcd's format, which says whether the request may have taken effect.
    #[serde(skip_serializing_if = "Option::is_none")]
    outcome: Option<&'static str>,
}

/// Why a v2 request failed.
#[derive(Debug, derive_more::From)]
pub enum EtcdError {
    /// A parameter is wrong; the code says which kind.
    Invalid {
        /// etcd's error code.
        code: u16,
        /// The explanation that the response carries in its `cause` field.
        cause: String,
    },
    /// The root directory cannot be written.
    RootIsReadOnly,
    /// The state of the keys does not permit the request.
    Rejected(Error),
    /// etcd supports this method, but the cluster's protocol does not.
    Unsupported {
        /// The supported methods, for the `Allow` header.
        allowed: &'static str,
        /// Why, and what to use instead.
        cause: &'static str,
    },
    /// Any other failure.
    #[from]
    Api(ApiError),
}

impl From<Failure> for EtcdError {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::Rejected(error) => EtcdError::Rejected(error),
            Failure::Refused(rejection) => rejection.into(),
        }
    }
}

impl From<RequestError> for EtcdError {
    fn from(rejection: RequestError) -> Self {
        EtcdError::Api(rejection.into())
    }
}

/// Adds the cursor header to a finished response.
pub fn put_cursor(cursor: Option<&Cursor>, response: &mut HttpResponse) {
    if let Some(Ok(value)) = cursor.map(|cursor| HeaderValue::from_str(cursor.as_str())) {
        response.headers_mut().insert(CURSOR_HEADER, value);
    }
}

/// Adds the cluster ID header. Clients remember the first ID that they see, so the header is
/// omitted until the ID is known.
pub fn with_cluster(mut response: HttpResponseBuilder, id: &OwnCluster) -> HttpResponseBuilder {
    if let Some(id) = id.get() {
        response.insert_header((CLUSTER_HEADER, id.to_string()));
    }
    response
}

/// The response to a request that is rejected before routing. Below `/v2` it has an error code,
/// because some of etcd's clients treat a response without one as success.
pub fn refuse(path: &str, error: ApiError) -> HttpResponse {
    match path.starts_with("/v2/") {
        true => ResponseBuilder::new(&OwnCluster::default()).error(&error.into()),
        false => error.error_response(),
    }
}

/// Builds responses in etcd's format, with etcd's headers.
pub struct ResponseBuilder {
    cluster: OwnCluster,
}

impl ResponseBuilder {
    /// Creates a builder whose responses carry this cluster's ID.
    pub fn new(cluster: &OwnCluster) -> Self {
        ResponseBuilder { cluster: cluster.clone() }
    }

    fn head(&self, mut response: HttpResponseBuilder, indices: Indices) -> HttpResponseBuilder {
        indices.put_on(&mut response);
        let mut response = with_cluster(response, &self.cluster);
        response.content_type(HeaderValue::from_static("application/json"));
        response
    }

    /// The headers of a successful response.
    pub fn success<T>(&self, result: &Indexed<T>) -> HttpResponseBuilder {
        let mut response = self.head(HttpResponse::Ok(), result.into());
        if let Some(cursor) = &result.cursor {
            response.insert_header((CURSOR_HEADER, cursor.as_str()));
        }
        response
    }

    /// The response to a successful write.
    pub fn event(&self, written: &Indexed<Event>, no_value: bool) -> HttpResponse {
        let event = &written.value;
        let is_created =
            matches!(event.action, Action::Create | Action::Set) && event.prev_node.is_none();
        let status = if is_created { StatusCode::CREATED } else { StatusCode::OK };
        let text = match no_value && !event.action.is_removal() {
            true => json::action(event),
            false => json::event(event, None, None),
        };
        self.success(written).status(status).body(text)
    }

    /// The response to a read.
    pub fn read<T>(&self, read: &Indexed<T>, text: String) -> HttpResponse {
        self.success(read).body(text)
    }

    /// The response to a read that asks for the value alone.
    pub fn value<T>(&self, read: &Indexed<T>, node: &Node) -> HttpResponse {
        self.success(read).content_type(BYTES).body(node.value.clone().unwrap_or_default())
    }

    /// etcd's plain text for a method that it does not know.
    pub fn method_not_allowed(&self, allowed: &'static str) -> HttpResponse {
        HttpResponse::MethodNotAllowed()
            .insert_header((ALLOW, allowed))
            .content_type("text/plain; charset=utf-8")
            .body("Method Not Allowed\n")
    }

    /// The response to a failed request.
    pub fn error(&self, error: &EtcdError) -> HttpResponse {
        let none = Indices::default();
        let (response, code, cause, indices, outcome) = match error {
            EtcdError::Invalid { code, cause } => {
                (HttpResponse::BadRequest(), *code, cause.clone(), none, None)
            }
            EtcdError::RootIsReadOnly => (HttpResponse::BadRequest(), 107, "/".into(), none, None),
            EtcdError::Rejected(error) => {
                let mut response = HttpResponse::build(status(error.code));
                response.extensions_mut().insert(Outcome::Precondition);
                (response, error.code as u16, error.cause.clone(), error.into(), None)
            }
            EtcdError::Unsupported { allowed, cause } => {
                (ApiError::MethodNotAllowed(allowed).response(), 209, cause.to_string(), none, None)
            }
            EtcdError::Api(error) => {
                let code = match error {
                    ApiError::Unauthorized(_) | ApiError::Forbidden(_) => 110,
                    ApiError::Refused(RequestError::IdReused | RequestError::Superseded) => 209,
                    // The cluster could not serve the request. 300 is etcd's Raft internal error.
                    ApiError::Refused(_) => 300,
                    _ => 209,
                };
                (error.response(), code, error.to_string(), none, error.outcome())
            }
        };
        let (message, cause, index) = (message(code), cause.as_str(), indices.index);
        let body = ErrorBody { error_code: code, message, cause, index, outcome };
        self.head(response, indices).body(line(&body))
    }
}

/// etcd's message for an error code.
pub fn message(code: u16) -> &'static str {
    match code {
        100 => "Key not found",
        101 => "Compare failed",
        102 => "Not a file",
        104 => "Not a directory",
        105 => "Key already exists",
        107 => "Root is read only",
        108 => "Directory not empty",
        110 => "The request requires user authentication",
        201 => "PrevValue is Required in POST form",
        202 => "The given TTL in POST form is not a number",
        203 => "The given index in POST form is not a number",
        209 => "Invalid field",
        210 => "Invalid POST form",
        211 => "Value provided on refresh",
        212 => "A TTL must be provided on refresh",
        401 => "The event in requested index is outdated and cleared",
        _ => "Internal Error",
    }
}

fn status(code: ErrorCode) -> StatusCode {
    match code {
        ErrorCode::KeyNotFound => StatusCode::NOT_FOUND,
        ErrorCode::NotAFile | ErrorCode::DirectoryNotEmpty => StatusCode::FORBIDDEN,
        ErrorCode::CompareFailed | ErrorCode::NodeExists => StatusCode::PRECONDITION_FAILED,
        _ => StatusCode::BAD_REQUEST,
    }
}
