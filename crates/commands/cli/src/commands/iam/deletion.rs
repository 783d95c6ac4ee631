//! `conclave iam delete-user` and `delete-role`. Unlike the AWS operations, they also revoke derived role sessions.
//!
//! The revocation comes second, so that a refused deletion changes nothing and no new session can follow it.

use client::Client;
use client::identity::{DeleteRoleRequest, DeleteUserRequest};
use client::sessions::{RevokeRoleSessionsRequest, RevokeUserSessionsRequest};
use serde_json::Value;

use super::json::Json;
use crate::output::warn;

pub(super) async fn delete_user(client: &Client, name: String) -> anyhow::Result<Value> {
    let deleted = client.identity().delete_user(DeleteUserRequest { user_name: name.clone() }).await?;
    let request = RevokeUserSessionsRequest { user_name: name.clone() };
    warn_unless_revoked(client.sessions().revoke_user_sessions(request).await, "user", &name);
    Ok(deleted.json())
}

pub(super) async fn delete_role(client: &Client, name: String) -> anyhow::Result<Value> {
    let deleted = client.identity().delete_role(DeleteRoleRequest { role_name: name.clone() }).await?;
    let request = RevokeRoleSessionsRequest { role_name: name.clone() };
    warn_unless_revoked(client.sessions().revoke_role_sessions(request).await, "role", &name);
    Ok(deleted.json())
}

fn warn_unless_revoked<T>(revoked: Result<T, client::Error>, kind: &str, name: &str) {
    if let Err(error) = revoked {
        warn(&format!(
            "the {kind} was deleted, but the role sessions that it started remain valid until someone runs `conclave \
             iam revoke-sessions --{kind}-name {name}`: {error}"
        ));
    }
}
