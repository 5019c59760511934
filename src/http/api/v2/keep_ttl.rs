//! `keepTtl=true`: a compare-and-swap that leaves the key's countdown running, as Redis's `KEEPTTL`
//! does. Writing back the remaining time instead would round it, and start it again.

use actix_web::HttpResponse;
use kv::Compare;
use kv::v2::{Error, ErrorCode, Indexed, Operation, Write};
use redis_commands::{Lifetime, Swap};

use crate::frontend::body;
use crate::http::api::v2::response::{EtcdError, ResponseBuilder};
use crate::http::{ClientState, Protocol};

/// Swaps the value. The response omits the nodes, as with `noValueOnSuccess`.
pub async fn swap(
    state: &ClientState,
    answerer: &ResponseBuilder,
    write: Write,
) -> Result<HttpResponse, EtcdError> {
    let invalid = |why| EtcdError::Invalid { code: 209, cause: format!("\"keepTtl\" {why}") };
    if state.protocol != Protocol::Caspaxos {
        return Err(invalid("requires CASPaxos; send the remaining time as \"ttl\""));
    }
    let Operation::CompareAndSwap(Compare { value: None, index: Some(index) }) = write.operation
    else {
        return Err(invalid("requires a PUT with \"prevIndex\" as its only condition"));
    };
    if !write.is_plain() || write.request_id.is_some() {
        return Err(invalid("cannot be used with \"ttl\" or an Idempotency-Key"));
    }
    let (key, change) =
        (body::key(&write.name)?, redis_commands::Write::Set(write.value, Lifetime::Keep));
    match state.service.registers().swap(key, Some(index), change).await? {
        Swap::Done(after) => {
            let mut response = answerer.success(&Indexed::new((), after.index, None));
            Ok(response.body("{\"action\":\"compareAndSwap\"}\n"))
        }
        Swap::Conflict(found) => {
            let code = found.value.map_or(ErrorCode::KeyNotFound, |_| ErrorCode::CompareFailed);
            Err(EtcdError::Rejected(Error::at(code, &write.name, found.index)))
        }
    }
}
