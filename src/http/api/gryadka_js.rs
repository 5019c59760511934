//! The proposer API of the upstream Gryadka JS: named change functions on JSON values.
//!
//! `read`, `write` and `id` are built in, so its clients never need to register them. No other
//! name can be registered: Gryadka JS evaluates a function that the client sends, but this server
//! runs no code from clients.
//!
//! `write` stores `{ver, val}` if the key has the expected version. `read` and `id` both return the
//! value, and differ only for an absent key, for which `id` returns `null`.

use actix_web::http::StatusCode;
use actix_web::{HttpRequest, HttpResponse, web};
use futures::TryFutureExt;
use kv::{Command, Key, Record, RequestError, Submission, VersionedJson};
use serde::Deserialize;
use serde_json::json;
use serde_json::value::RawValue;
use service::clients;
use service::clients::audit::Action;
use service::v3::decoding::Document;

use crate::frontend::body;
use crate::frontend::body::MAX_JSON_BYTES;
use crate::frontend::connection::sending;
use crate::frontend::idempotency::request_id;
use crate::frontend::outcome::Outcome;
use crate::http::request::write_options;
use crate::http::{ApiResult, ClientState, State};

/// The body limit of `POST /register-change`. The function's source is never evaluated.
const MAX_FUNCTION_BYTES: usize = 64 << 10;

const CHANGES: [&str; 3] = ["read", "write", "id"];

#[derive(Deserialize)]
#[serde(expecting = "an object with name and key")]
struct Change<'a> {
    name: String,
    key: String,
    #[serde(borrow, default)]
    params: Option<&'a RawValue>,
}

#[derive(Deserialize)]
#[serde(expecting = "an object with ver and val")]
struct WriteParams<'a> {
    #[serde(borrow)]
    ver: &'a RawValue,
    #[serde(borrow)]
    val: &'a RawValue,
}

#[derive(Deserialize)]
#[serde(expecting = "an object with name and body")]
struct RegisterChange {
    name: String,
}

/// Builds an error response in Gryadka JS's format. The attached `Outcome` tells the metrics and
/// logs whether the request may have taken effect, which the status alone does not show.
pub(crate) fn refuse(
    status: StatusCode,
    code: &str,
    message: impl std::fmt::Display,
) -> HttpResponse {
    let outcome = match code {
        "CommitError" => Outcome::Unknown,
        "PrepareError" | "ConcurrentRequestError" => Outcome::Failed,
        "UnknownChangeFunction" => Outcome::Refused,
        _ => status.into(),
    };
    let body = json!({ "code": code, "message": message.to_string() });
    outcome.attach(HttpResponse::build(status).json(body))
}

/// The arguments of [`refuse`], as an error value.
pub(crate) struct Refused {
    pub status: StatusCode,
    pub code: &'static str,
    pub why: String,
}

impl Refused {
    pub(crate) fn answer(self) -> HttpResponse {
        refuse(self.status, self.code, self.why)
    }
}

/// `POST /change {"name", "key", "params"}`: runs `read`, `write` or `id` on a key.
pub async fn change(request: HttpRequest, payload: web::Payload, state: State) -> ApiResult {
    let (body, _memory) =
        body::read_reserved(state.context(), request.headers(), payload, MAX_JSON_BYTES).await?;
    let change: Change = match parse(&body) {
        Ok(change) => change,
        Err(error) => return Ok(malformed(&error)),
    };
    let key = body::key(&change.key)?;
    clients::note_key(change.key.as_bytes());
    if change.name == "write" {
        clients::update_audit(|entry| entry.add(Action::Write, change.key.as_bytes(), &[]));
    }
    let answered = match change.name.as_str() {
        name @ ("read" | "id") => {
            sending::read(state.context(), async || {
                run(&state, name, key.clone(), Command::Get.into()).await
            })
            .await
        }
        "write" => match write_command(change.params)? {
            Ok(command) => {
                check_extra_fields(&body, &["name", "key", "params"])?;
                let submission = Submission::new(command, request_id(&request)?);
                run(&state, "write", key, submission)
                    .and_then(|response| sending::write(state.context(), response))
                    .await
            }
            Err(why) => return Ok(refuse(StatusCode::BAD_REQUEST, "UpdateError", why)),
        },
        other => {
            let why = format!("\"{other:.64}\" is not one of {CHANGES:?}");
            return Ok(refuse(StatusCode::NOT_FOUND, "UnknownChangeFunction", why));
        }
    };
    match answered {
        Ok(response) => Ok(response),
        // Gryadka JS responds with 400 to the next three errors. Clients tell them apart by `code`.
        Err(
            RequestError::Failed(why)
            | RequestError::Blocked(why)
            | RequestError::Stopped(why)
            | RequestError::Full(why),
        ) => Ok(refuse(StatusCode::BAD_REQUEST, "PrepareError", why)),
        Err(RequestError::Unknown(why)) => Ok(refuse(StatusCode::BAD_REQUEST, "CommitError", why)),
        Err(rejection @ RequestError::Overloaded) => {
            Ok(refuse(StatusCode::BAD_REQUEST, "ConcurrentRequestError", rejection))
        }
        Err(rejection @ RequestError::Stopping) => {
            Ok(refuse(StatusCode::INTERNAL_SERVER_ERROR, "ProposerIsOff", rejection))
        }
        Err(
            rejection @ (RequestError::TooLarge(_)
            | RequestError::IdReused
            | RequestError::Superseded),
        ) => Err(rejection.into()),
    }
}

async fn run(
    state: &ClientState,
    name: &str,
    key: Key,
    submission: Submission,
) -> Result<HttpResponse, RequestError> {
    state.check_not_restoring().await?;
    let outcome = state.service.submit(key, submission).await?.outcome;
    // Check again, since a lagging node may have just learned of a restore. The argument says
    // whether the request is a read.
    state.check_no_restore_began(name != "write")?;
    let value = render(&outcome.after, if name == "id" { "null" } else { VersionedJson::ABSENT });
    let body = format!(r#"{{"value":{value}}}"#);
    let response = HttpResponse::Ok().content_type("application/json").body(body);
    // A write with the wrong version changes nothing, yet returns 200.
    let is_done = name != "write" || outcome.before.modified_index != outcome.after.modified_index;
    Ok(if is_done { response } else { Outcome::Precondition.attach(response) })
}

/// Parses an object or a number. A JSON string is always an error here, so it is replaced with a
/// short one first: serde would quote it in the error, escaped to up to six times its size.
fn parse<'a, T: Deserialize<'a>>(json: &'a [u8]) -> serde_json::Result<T> {
    serde_json::from_slice(if json.trim_ascii_start().starts_with(b"\"") {
        b"\"...\""
    } else {
        json
    })
}

fn malformed(error: &serde_json::Error) -> HttpResponse {
    let why = format!("invalid JSON body: {error}");
    refuse(StatusCode::BAD_REQUEST, "BadRequest", why)
}

/// Parses the `params` of a write. The inner error is reported as Gryadka JS's `UpdateError`.
fn write_command(params: Option<&RawValue>) -> ApiResult<Result<Command, String>> {
    let params = params.map_or("null", RawValue::get);
    let parsed = parse(params.as_bytes())
        .and_then(|WriteParams { ver, val }| Ok((parse(ver.get().as_bytes())?, val)));
    let (ver, val) = match parsed {
        Ok(params) => params,
        Err(error) => {
            let form = r#"{"ver": a version, "val": any JSON}"#;
            return Ok(Err(format!("the params of write are {form}: {error}")));
        }
    };
    check_extra_fields(params.as_bytes(), &["ver", "val"])?;
    body::check_value(val.get().as_bytes())?;
    Ok(Ok(Command::WriteVersion(VersionedJson { ver, val: val.get().to_string() })))
}

/// Rejects unsupported write options, such as `ttl`, among the other fields of an object.
fn check_extra_fields(json: &[u8], known: &[&str]) -> ApiResult<()> {
    // serde also reads a struct from an array, which has no field names.
    let document = Document::parse(json);
    let fields = document.iter().filter_map(|it| it.root().entries()).flatten();
    let mut extra = fields.filter(|(name, _)| !known.contains(&&**name));
    extra.try_for_each(|(name, value)| write_options::check_parameter(&name, value.text()))
}

/// Renders the value as JSON. A non-JSON value that another API has stored becomes a string.
fn render(record: &Record, absent: &str) -> String {
    let Some(value) = &record.value else { return absent.to_string() };
    match serde_json::from_slice::<&RawValue>(value) {
        Ok(json) => json.get().to_string(),
        Err(_) => json!(String::from_utf8_lossy(value)).to_string(),
    }
}

/// `POST /register-change {"name", "body"}`: accepts only built-in names, and stores nothing.
pub async fn register_change(payload: web::Payload, state: State) -> ApiResult {
    let body = body::read(state.context(), payload, MAX_FUNCTION_BYTES).await?;
    let change: RegisterChange = match parse(&body) {
        Ok(change) => change,
        Err(error) => return Ok(malformed(&error)),
    };
    if CHANGES.contains(&change.name.as_str()) {
        return Ok(HttpResponse::Ok().finish());
    }
    let why = format!("this server runs no code from clients; built in are {CHANGES:?}");
    Ok(refuse(StatusCode::BAD_REQUEST, "CantEvalBody", why))
}
