//! etcd's Auth service, which manages the users and roles in the replicated state. A node may
//! instead have its users in gryadka's *users file*, and then offers only login and status.
//!
//! The table in `methods.rs` says who may call each handler, which is checked before it runs.

use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use etcd_proto as pb;
use etcd_proto::{Code, Error, ResponseHeader, User};
use mvcc::{Auth, AuthChange};
use raft::AUTH_LEVEL;
use service::clients;
use service::v3::decoding::malformed;

use crate::frontend::credentials;
use crate::grpc::call::Call;
use crate::grpc::error::{Result, api_error};

/// Logs a user in, and returns a token. With a users file the token holds the name and password,
/// which every node can verify, so there are no sessions to replicate or expire.
pub async fn authenticate(
    call: Call,
    pb::AuthenticateRequest { name, password }: pb::AuthenticateRequest,
) -> Result<pb::AuthenticateResponse> {
    let is_in_file = call.users().map(|users| users.by_name(&name, &password).is_some());
    let token = match is_in_file {
        Some(true) => credentials::with_name(&name, &password),
        Some(false) => return Err(Error::AuthFailed),
        None => call.v3().log_in(name.clone(), &password).await?,
    };
    // Reset the request's record. This drops the audit entry that was prepared for a failed login.
    clients::begin_request();
    clients::identify(&name);
    Ok(pb::AuthenticateResponse { header: Some(call.header()), token })
}

pub async fn status(call: Call, _: pb::AuthStatusRequest) -> Result<pb::AuthStatusResponse> {
    let has_file = call.users().is_some();
    let (enabled, auth_revision) = match has_file {
        true => (true, 0),
        false => current(&call).await.map(|auth| (auth.is_enabled(), auth.revision()))?,
    };
    Ok(pb::AuthStatusResponse { header: Some(call.header()), enabled, auth_revision })
}

pub async fn enable(call: Call, _: pb::AuthEnableRequest) -> Result<pb::AuthEnableResponse> {
    Ok(pb::AuthEnableResponse { header: change(&call, AuthChange::SetEnabled(true)).await? })
}

pub async fn disable(call: Call, _: pb::AuthDisableRequest) -> Result<pb::AuthDisableResponse> {
    if call.state().api().root_password_file.is_some() {
        let why = "authentication must stay on while a member runs with --root-password-file";
        return Err(Error::new(Code::FailedPrecondition, why));
    }
    Ok(pb::AuthDisableResponse { header: change(&call, AuthChange::SetEnabled(false)).await? })
}

pub async fn add_user(
    call: Call,
    request: pb::AuthUserAddRequest,
) -> Result<pb::AuthUserAddResponse> {
    let options = request.options.unwrap_or_default();
    let password = match options.no_password {
        true => Bytes::new(),
        false => hash(&call, request.password, &request.hashed_password).await?,
    };
    let user =
        User { name: request.name.into(), password, roles: Vec::new(), options: Some(options) };
    Ok(pb::AuthUserAddResponse { header: change(&call, AuthChange::AddUser(user)).await? })
}

/// Sets a user's password. As in etcd, an empty one disables login by password. Setting the
/// current password again changes nothing, so existing logins stay valid.
pub async fn change_password(
    call: Call,
    request: pb::AuthUserChangePasswordRequest,
) -> Result<pb::AuthUserChangePasswordResponse> {
    let password = match request.password.is_empty() && request.hashed_password.is_empty() {
        true => Bytes::new(),
        false => hash(&call, request.password.clone(), &request.hashed_password).await?,
    };
    if call.v3().has_password(&request.name, &request.password, &password).await? {
        call.state().check_not_restoring().await.map_err(api_error)?;
        return Ok(pb::AuthUserChangePasswordResponse { header: Some(call.header()) });
    }
    let user = User { name: request.name.into(), password, ..User::default() };
    let header = change(&call, AuthChange::SetPassword(user)).await?;
    Ok(pb::AuthUserChangePasswordResponse { header })
}

pub async fn delete_user(
    call: Call,
    request: pb::AuthUserDeleteRequest,
) -> Result<pb::AuthUserDeleteResponse> {
    let header = change(&call, AuthChange::DeleteUser(request.name)).await?;
    Ok(pb::AuthUserDeleteResponse { header })
}

/// Returns a user's roles. Only root may ask about other users.
pub async fn get_user(
    call: Call,
    request: pb::AuthUserGetRequest,
) -> Result<pb::AuthUserGetResponse> {
    let auth = current(&call).await?;
    if request.name != call.v3().principal().name {
        call.v3().rights(&auth)?.check_root()?;
    }
    let roles = auth.account(&request.name)?.user.roles.clone();
    Ok(pb::AuthUserGetResponse { header: Some(call.header()), roles })
}

pub async fn list_users(
    call: Call,
    _: pb::AuthUserListRequest,
) -> Result<pb::AuthUserListResponse> {
    let users = current(&call).await?.user_names();
    Ok(pb::AuthUserListResponse { header: Some(call.header()), users })
}

pub async fn grant_role(
    call: Call,
    request: pb::AuthUserGrantRoleRequest,
) -> Result<pb::AuthUserGrantRoleResponse> {
    let header = change(&call, AuthChange::GrantRole(request)).await?;
    Ok(pb::AuthUserGrantRoleResponse { header })
}

pub async fn revoke_role(
    call: Call,
    request: pb::AuthUserRevokeRoleRequest,
) -> Result<pb::AuthUserRevokeRoleResponse> {
    let header = change(&call, AuthChange::RevokeRole(request)).await?;
    Ok(pb::AuthUserRevokeRoleResponse { header })
}

pub async fn add_role(
    call: Call,
    request: pb::AuthRoleAddRequest,
) -> Result<pb::AuthRoleAddResponse> {
    Ok(pb::AuthRoleAddResponse { header: change(&call, AuthChange::AddRole(request.name)).await? })
}

pub async fn delete_role(
    call: Call,
    request: pb::AuthRoleDeleteRequest,
) -> Result<pb::AuthRoleDeleteResponse> {
    let header = change(&call, AuthChange::DeleteRole(request.role)).await?;
    Ok(pb::AuthRoleDeleteResponse { header })
}

/// Returns a role's permissions. Only root may ask about roles that the caller does not have.
pub async fn get_role(
    call: Call,
    request: pb::AuthRoleGetRequest,
) -> Result<pb::AuthRoleGetResponse> {
    let auth = current(&call).await?;
    let rights = call.v3().rights(&auth)?;
    if !rights.account().is_some_and(|account| account.has_role(&request.role)) {
        rights.check_root()?;
    }
    let perm = auth.role(&request.role)?.key_permission.clone();
    Ok(pb::AuthRoleGetResponse { header: Some(call.header()), perm })
}

pub async fn list_roles(
    call: Call,
    _: pb::AuthRoleListRequest,
) -> Result<pb::AuthRoleListResponse> {
    let roles = current(&call).await?.role_names();
    Ok(pb::AuthRoleListResponse { header: Some(call.header()), roles })
}

pub async fn grant_permission(
    call: Call,
    request: pb::AuthRoleGrantPermissionRequest,
) -> Result<pb::AuthRoleGrantPermissionResponse> {
    let header = change(&call, AuthChange::GrantPermission(request)).await?;
    Ok(pb::AuthRoleGrantPermissionResponse { header })
}

pub async fn revoke_permission(
    call: Call,
    request: pb::AuthRoleRevokePermissionRequest,
) -> Result<pb::AuthRoleRevokePermissionResponse> {
    let header = change(&call, AuthChange::RevokePermission(request)).await?;
    Ok(pb::AuthRoleRevokePermissionResponse { header })
}

async fn hash(call: &Call, password: String, hashed: &str) -> Result<Bytes> {
    require_no_users_file(call)?;
    let hashed = STANDARD.decode(hashed).map_err(|_| malformed("hashedPassword is not base64"))?;
    call.v3().password_hash(password, hashed).await
}

/// Reads the users and roles linearizably.
async fn current(call: &Call) -> Result<Arc<Auth>> {
    require_no_users_file(call)?;
    call.v3().catch_up().await?;
    Ok(call.v3().auth())
}

/// Commits a change through Raft. It fails during a restore, or while the cluster's feature level,
/// which rises only once all members are upgraded, is too low for users.
async fn change(call: &Call, change: AuthChange) -> Result<Option<ResponseHeader>> {
    require_no_users_file(call)?;
    call.state().upgrader().require(AUTH_LEVEL).await.map_err(api_error)?;
    call.state().check_not_restoring().await.map_err(api_error)?;
    Ok(Some(call.v3().header(call.v3().execute(change.into()).await?.revision)))
}

fn require_no_users_file(call: &Call) -> Result<()> {
    let why = "users and roles are kept in the users file: change it with `gryadkactl user`, then \
               send SIGHUP to each node. A cluster cannot also use etcd's users";
    call.users().map_or(Ok(()), |_| Err(Error::new(Code::Unimplemented, why)))
}
