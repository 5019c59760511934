//! Tells `gryadka-etcd --check-return` what a snapshot for etcd would hold. The command asks at the
//! peer listener, because a member's settings have the credentials for that, but no user's login.

use std::io;

use actix_web::{HttpResponse, web};
use backup::etcd::{Fit, Snapshot};
use kv::RequestError;
use serde::{Deserialize, Serialize};

use crate::frontend::backup::{Local, take_turn};
use crate::http::resources::readable;
use crate::http::{ApiResult, ClientState};

/// What `gryadka-etcd snapshot save` would find now.
#[derive(Serialize, Deserialize)]
pub struct WayBack {
    /// The file's size and history.
    pub fit: Fit,
    /// Whether there are v2 keys, which the file lacks.
    pub has_v2_keys: bool,
    /// The number of learners.
    pub learners: usize,
    /// Whether authentication is on.
    #[serde(default)]
    pub has_logins: bool,
}

impl WayBack {
    /// The route's path. The most bytes that the file may have follow it, after a slash.
    pub const PATH: &str = "/peer/v1/way-back";

    /// Adds the route to a peer listener.
    pub(crate) fn add(config: &mut web::ServiceConfig, state: ClientState) {
        let handler = move |max_bytes: web::Path<u64>| respond(state.clone(), *max_bytes);
        config.service(readable(&format!("{}/{{max_bytes}}", WayBack::PATH), handler));
    }

    fn measure(local: &Local, max_bytes: u64, has_logins: bool) -> io::Result<WayBack> {
        let (reader, provenance, has_v2_keys) = local.for_etcd()?;
        let members = provenance.iter().flat_map(|it| &it.members);
        let learners = members.filter(|it| it.is_learner).count();
        let fit = Snapshot::new(&reader, provenance)?.fit(max_bytes)?;
        Ok(WayBack { fit, has_v2_keys, learners, has_logins })
    }
}

async fn respond(state: ClientState, max_bytes: u64) -> ApiResult {
    let (local, context) = (Local::of(&state, true).await?, state.context());
    let has_logins = state.service.v3().is_some_and(|v3| v3.auth().is_enabled());
    let measure = move || WayBack::measure(&local, max_bytes, has_logins);
    let measured = context.blocking(take_turn(context)?, measure).await?;
    Ok(HttpResponse::Ok().json(measured.map_err(|it| RequestError::Failed(it.to_string()))?))
}
