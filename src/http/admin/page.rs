//! The page of a cluster, at `/` of the admin listener: it is in the program, and asks
//! nobody but this node.

use std::time::Duration;

use actix_web::http::header::{CACHE_CONTROL, CONTENT_SECURITY_POLICY};
use actix_web::{HttpResponse, web};
use futures::future::join_all;
use serde_json::{Value, json};

use crate::client::{Bounds, ErrorKind, http_client};
use crate::http::ClientState;
use crate::http::api::members;
use crate::http::resources::{JSON, otherwise};
use charts::uplot;

/// Path, content and type of each file.
const FILES: [(&str, &str, &str); 6] = [
    ("/", include_str!("page/index.html"), "text/html; charset=utf-8"),
    ("/page.css", include_str!("page/page.css"), "text/css; charset=utf-8"),
    ("/page.js", include_str!("page/page.js"), "text/javascript; charset=utf-8"),
    ("/keys.js", include_str!("page/keys.js"), "text/javascript; charset=utf-8"),
    ("/uplot.css", uplot::STYLE, "text/css; charset=utf-8"),
    ("/uplot.js", uplot::SCRIPT, "text/javascript; charset=utf-8"),
];

/// How long another node may take to tell its figures, which includes probing its acceptors.
const TIMEOUT: Duration = Duration::from_millis(1400);
/// The most that it may tell, in bytes.
const MAX_BYTES: usize = 1 << 20;

/// The files of the page.
pub fn routes(config: &mut web::ServiceConfig) {
    for (path, content, content_type) in FILES {
        let file = move || async move {
            HttpResponse::Ok()
                .content_type(content_type)
                .insert_header((CACHE_CONTROL, "no-cache"))
                // A value of a key that got into the page as markup could do nothing.
                .insert_header((
                    CONTENT_SECURITY_POLICY,
                    "default-src 'self'; img-src data:; frame-ancestors 'none'",
                ))
                .body(content)
        };
        let resource = web::resource(path).route(web::get().to(file)).route(web::head().to(file));
        config.service(resource.default_service(otherwise("GET, HEAD", JSON)));
    }
}

/// `GET /nodes`: what `GET /metrics` of each node says, or why it says nothing.
pub async fn nodes(state: web::Data<ClientState>) -> HttpResponse {
    let urls = members::client_urls(&state);
    // The limit covers all nodes together, and a slow one must not make the rest time out.
    let bounds = Bounds {
        connections: urls.len().max(1),
        connect: TIMEOUT,
        handshake: TIMEOUT,
        idle: TIMEOUT,
    };
    let client = http_client(bounds);
    let each = urls.into_iter().map(async |(node, url)| match metrics(&client, &url).await {
        Ok(metrics) => json!({ "node": node, "url": url, "metrics": metrics }),
        Err(why) => json!({ "node": node, "url": url, "error": why }),
    });
    let each: Vec<Value> = join_all(each).await;
    HttpResponse::Ok().json(each)
}

async fn metrics(client: &awc::Client, url: &str) -> Result<String, String> {
    let answer = client.get(format!("{url}/metrics")).send();
    let answer = tokio::time::timeout(TIMEOUT, answer).await.map_err(|_| "no answer in time")?;
    let mut answer = answer.map_err(|error| ErrorKind::from(error).to_string())?;
    let body = tokio::time::timeout(TIMEOUT, answer.body().limit(MAX_BYTES)).await;
    let body = body.map_err(|_| "no answer in time")?.map_err(|error| error.to_string())?;
    match answer.status().is_success() {
        true => Ok(String::from_utf8_lossy(&body).into_owned()),
        false => Err(answer.status().to_string()),
    }
}
