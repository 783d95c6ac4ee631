//! The `conclave iam` commands for console passwords, which AWS calls login profiles.

use clap::Subcommand;
use client::console::{
    ChangePasswordRequest, CreateLoginProfileRequest, DeleteLoginProfileRequest, GetLoginProfileRequest, LoginProfile,
    UpdateLoginProfileRequest,
};
use serde_json::{Value, json};

use super::json::Json;
use crate::commands::connect;
use crate::connection::Connection;
use crate::prompt::password::{self, InlinePassword};

#[derive(Debug, Subcommand)]
pub enum PasswordCommand {
    /// Give a user a password for the console and for `conclave login`.
    ///
    /// Reads the password from a prompt or from stdin.
    CreateLoginProfile {
        /// User name.
        #[arg(long)]
        user_name: String,
        /// Require the user to choose a new password at the next sign-in.
        #[arg(long)]
        password_reset_required: bool,
        #[command(flatten)]
        refused: InlinePassword,
    },
    /// Show whether a user has a password.
    GetLoginProfile {
        /// User name [default: the caller].
        #[arg(long)]
        user_name: Option<String>,
    },
    /// Reset a user's password, and revoke the sessions that were started with the old one.
    ///
    /// Reads the password from a prompt or from stdin.
    UpdateLoginProfile {
        /// User name.
        #[arg(long)]
        user_name: String,
        /// Require the user to choose a new password at the next sign-in.
        #[arg(long, group = "reset")]
        password_reset_required: bool,
        /// Withdraw that requirement.
        #[arg(long, group = "reset")]
        no_password_reset_required: bool,
        /// Change only the requirement, and keep the current password.
        #[arg(long, requires = "reset")]
        keep_password: bool,
        #[command(flatten)]
        refused: InlinePassword,
    },
    /// Delete a user's password, and revoke the sessions that were started with it.
    DeleteLoginProfile {
        /// User name.
        #[arg(long)]
        user_name: String,
    },
    /// Change your own password, and revoke the sessions that were started with the old one.
    ///
    /// Reads the current password and then the new one, from prompts or from stdin.
    ChangePassword {
        #[command(flatten)]
        refused: InlinePassword,
    },
}

pub(super) async fn run(command: PasswordCommand, connection: &Connection) -> anyhow::Result<Value> {
    match command {
        PasswordCommand::CreateLoginProfile { user_name, password_reset_required, refused } => {
            refused.refuse()?;
            let profiles = connect(connection)?.login_profiles();
            let request = CreateLoginProfileRequest {
                user_name: Some(user_name),
                password: password::read_new()?.to_string(),
                password_reset_required: Some(password_reset_required),
            };
            return Ok(profile_json(profiles.create_login_profile(request).await?.login_profile));
        }
        PasswordCommand::GetLoginProfile { user_name } => {
            let profiles = connect(connection)?.login_profiles();
            return Ok(profile_json(
                profiles.get_login_profile(GetLoginProfileRequest { user_name }).await?.login_profile,
            ));
        }
        PasswordCommand::UpdateLoginProfile {
            user_name,
            password_reset_required: is_required,
            no_password_reset_required: is_withdrawn,
            keep_password,
            refused,
        } => {
            refused.refuse()?;
            let profiles = connect(connection)?.login_profiles();
            let request = UpdateLoginProfileRequest {
                user_name,
                password: if keep_password { None } else { Some(password::read_new()?.to_string()) },
                password_reset_required: (is_required || is_withdrawn).then_some(is_required),
            };
            profiles.update_login_profile(request).await?;
        }
        PasswordCommand::DeleteLoginProfile { user_name } => {
            let request = DeleteLoginProfileRequest { user_name: Some(user_name) };
            connect(connection)?.login_profiles().delete_login_profile(request).await?;
        }
        PasswordCommand::ChangePassword { refused } => {
            refused.refuse()?;
            let profiles = connect(connection)?.login_profiles();
            let old = password::read("Current password")?;
            let new = password::read_new()?;
            let request = ChangePasswordRequest { old_password: old.to_string(), new_password: new.to_string() };
            profiles.change_password(request).await?;
        }
    }
    Ok(json!({}))
}

fn profile_json(profile: Option<LoginProfile>) -> Value {
    let profile = profile.map(|profile| {
        json!({
            "UserName": profile.user_name,
            "CreateDate": profile.create_date.json(),
            "PasswordResetRequired": profile.password_reset_required,
        })
    });
    json!({ "LoginProfile": profile })
}
