//! Tracks what `add-person` and `add-service` create, so that a failed command can be repeated.

use client::Client;
use client::access::RemoveIdentityRequest;
use client::identity::{CreateUserRequest, DeleteGroupRequest, User};
use client::sessions::DeleteOidcProviderRequest;

use crate::output::warn;

#[derive(Default)]
pub(super) struct Created {
    /// The qualified name of the user or role.
    pub(super) identity: Option<String>,
    pub(super) groups: Vec<String>,
    pub(super) provider_arn: Option<String>,
}

impl Created {
    pub(super) async fn create_user(&mut self, client: &Client, name: &str) -> anyhow::Result<User> {
        let request = CreateUserRequest { user_name: name.to_owned(), ..Default::default() };
        let response = client.identity().create_user(request).await?;
        self.identity = Some(format!("user/{name}"));
        Ok(response.user.ok_or(client::Error::Incomplete("user"))?)
    }

    /// Deletes everything again, and warns about what is left.
    pub(super) async fn undo(self, client: &Client) {
        if let Some(name) = self.identity {
            let request = RemoveIdentityRequest { identity_name: name.clone(), dry_run: false };
            warn_if_left(client.access().remove_identity(request).await, "access remove --yes", &name);
        }
        for name in self.groups {
            let request = DeleteGroupRequest { group_name: name.clone() };
            warn_if_left(client.identity().delete_group(request).await, "iam delete-group", &name);
        }
        if let Some(arn) = self.provider_arn {
            let request = DeleteOidcProviderRequest { open_id_connect_provider_arn: arn.clone() };
            warn_if_left(client.oidc_providers().delete_oidc_provider(request).await, "iam oidc-provider delete", &arn);
        }
    }
}

fn warn_if_left<T>(deleted: Result<T, client::Error>, command: &str, name: &str) {
    if let Err(error) = deleted {
        warn(&format!("{name} was created and is left over. Delete it with `conclave {command} {name}`: {error}"));
    }
}
