//! The part of the Auth service that clients need to log in.

use etcd_proto::{
    AuthStatusRequest, AuthStatusResponse, AuthenticateRequest, AuthenticateResponse, Error,
};

use crate::grpc::call::Call;
use crate::http::request::credentials;

/// The token holds the name and password, which every node can verify, so there are no sessions
/// to replicate or expire.
pub async fn authenticate(
    call: Call,
    request: AuthenticateRequest,
) -> Result<AuthenticateResponse, Error> {
    let users = call.users().ok_or(Error::AuthNotEnabled)?;
    users.by_name(&request.name, &request.password).ok_or(Error::AuthFailed)?;
    let token = credentials::with_name(&request.name, &request.password);
    Ok(AuthenticateResponse { header: Some(call.header()), token })
}

pub async fn status(call: Call, _: AuthStatusRequest) -> Result<AuthStatusResponse, Error> {
    let enabled = call.users().is_some();
    Ok(AuthStatusResponse { header: Some(call.header()), enabled, ..Default::default() })
}
