//! `GET /copies?key=KEY` on the admin listener: each acceptor's copy of a key, or this replica's.
//! It helps operators find a member that is behind.

use actix_web::{HttpResponse, web};
use kv::{Consistency, Key, Record};
use serde::Deserialize;
use serde_json::{Map, Value, json};
use xxhash_rust::xxh3::xxh3_64;

use crate::http::{ApiResult, Configurations, State};

#[derive(Deserialize)]
pub struct CopiesQuery {
    key: String,
}

/// Returns a JSON object with an entry per acceptor or replica, null if it does not respond.
pub async fn all(asked: web::Query<CopiesQuery>, state: State) -> ApiResult {
    let key = Key::try_from(asked.key.as_str())?;
    let copies: Map<String, Value> = match &state.configuration {
        Configurations::Acceptors { acceptors, .. } => {
            let copies = acceptors.copies(&key).await.into_iter();
            let shown = copies.map(|(id, copy)| {
                let shown = copy.map(|copy| {
                    let mut shown = describe(&copy.record);
                    shown["accepted"] = copy.accepted.to_string().into();
                    shown["promised"] = copy.promised.to_string().into();
                    shown
                });
                (id.to_string(), shown.unwrap_or_default())
            });
            shown.collect()
        }
        Configurations::Fixed(_) => {
            let answer = state.service.get(key, Consistency::Stale).await?;
            let mut shown = describe(&answer.outcome.after);
            shown["appliedIndex"] = answer.position.map(|position| position.index).into();
            Map::from_iter([(state.node.clone(), shown)])
        }
    };
    Ok(HttpResponse::Ok().json(copies))
}

fn describe(record: &Record) -> Value {
    let value = record.value.as_ref();
    json!({
        "modifiedIndex": record.modified_index,
        "bytes": value.map(|value| value.len()),
        "hash": value.map(|value| format!("{:016x}", xxh3_64(value))),
    })
}
