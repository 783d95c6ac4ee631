//! `conclave access add-person`.

use std::io::{self, Write};
use std::path::{Path, PathBuf};

use access::Login;
use client::Client;
use client::console::CreateLoginProfileRequest;
use client::identity::{
    AddUserToGroupRequest, AttachUserPolicyRequest, CreateGroupRequest, PutUserPolicyRequest, User,
};
use serde_json::json;
use types::ErrorCode;
use types::shell::{path_text, quoted};

use super::args::PersonArgs;
use super::certificate::{CERTIFICATE_FILE, Issuer, KEY_FILE};
use super::created::Created;
use super::settings;
use crate::commands::connect;
use crate::connection::Connection;
use crate::operator_dir::{discard, ensure_empty_dir};
use crate::output::Output;

/// The remedies of alerts need the auditor's access to metadata and audit records. That policy also denies values.
const OPERATOR_POLICIES: [&str; 2] = ["ConclaveAuditor", "ConclaveOperator"];

pub(super) async fn add(args: &PersonArgs, connection: &Connection, output: Output) -> anyhow::Result<()> {
    let client = connect(connection)?;
    let mut cluster = settings::find(&client, connection).await?;
    // An operator directory's `env` names `client-ca.pem`, but the manual tells people to use its copy.
    let copy = cluster.ca_file.with_file_name(settings::CA_FILE);
    if cluster.ca_file.ends_with("client-ca.pem") && copy.is_file() {
        cluster.ca_file = copy;
    }
    let password = access::one_time_password();
    let certificate_dir = args.out.clone().unwrap_or_else(|| PathBuf::from(&args.name));
    let issuer = args.operator_dir.as_deref().map(|operator_dir| Issuer {
        client: &client,
        connection,
        account: &cluster.account,
        operator_dir,
    });
    if issuer.is_some() {
        ensure_empty_dir(&certificate_dir)?;
    }
    let mut created = Created::default();
    let outcome = match (create(&client, args, &cluster.account, &password, &mut created).await, issuer) {
        (Ok(user), Some(issuer)) => issue_certificate(&issuer, user, &certificate_dir).await.map(Some),
        (outcome, _) => outcome.map(|_| None),
    };
    let certificate_uri = match outcome {
        Ok(uri) => uri,
        Err(error) => {
            created.undo(&client).await;
            return Err(error);
        }
    };
    let name = &args.name;
    let login = cluster.login_command(Login::Password(name));
    let json = json!({
        "identity": format!("user/{name}"),
        "groups": args.groups,
        "operator": args.operator,
        "password": password.as_str(),
        "login_command": login,
        "ca_fingerprint": cluster.ca_fingerprint,
        "ca_file": path_text(&cluster.ca_file),
        "certificate_uri": certificate_uri,
        "directory": certificate_uri.as_ref().map(|_| path_text(&certificate_dir)),
    });
    output.print(&json, |out| {
        created.groups.iter().try_for_each(|group| writeln!(out, "Created group/{group}"))?;
        let groups = if args.groups.is_empty() { String::new() } else { format!(" in {}", args.groups.join(", ")) };
        writeln!(out, "Created user/{name}{groups}")?;
        if args.operator {
            writeln!(out, "Attached {}. This login cannot read secret values.", OPERATOR_POLICIES.join(" and "))?;
        }
        writeln!(out)?;
        writeln!(out, "One-time password: {}", password.as_str())?;
        writeln!(out)?;
        let file = if cluster.ca_fingerprint.is_some() {
            ":"
        } else {
            " and a copy of the CA file. Change --ca to that copy."
        };
        writeln!(out, "Send it to {name} with this command{file}")?;
        writeln!(out)?;
        writeln!(out, "  {login}")?;
        match &certificate_uri {
            Some(uri) => write_certificate_usage(out, name, uri, &certificate_dir),
            None => Ok(()),
        }
    })
}

async fn issue_certificate(issuer: &Issuer<'_>, user: User, dir: &Path) -> anyhow::Result<String> {
    let existed = dir.exists();
    issuer.issue(user, dir).await.inspect_err(|_| discard(dir, existed))
}

fn write_certificate_usage(out: &mut dyn Write, name: &str, uri: &str, dir: &Path) -> io::Result<()> {
    let certificate = path_text(&dir.join(CERTIFICATE_FILE));
    let key = path_text(&dir.join(KEY_FILE));
    writeln!(out)?;
    writeln!(out, "Issued a client certificate for {uri}, which expires in a year.")?;
    writeln!(out, "Move {} to the workstation of {name}, who adds these options to use it:", dir.display())?;
    writeln!(out)?;
    writeln!(out, "  --cert {} --key {}", quoted(&certificate), quoted(&key))
}

async fn create(
    client: &Client,
    args: &PersonArgs,
    account: &str,
    password: &str,
    created: &mut Created,
) -> anyhow::Result<User> {
    let user = created.create_user(client, &args.name).await?;
    let request = CreateLoginProfileRequest {
        user_name: Some(args.name.clone()),
        password: password.to_owned(),
        password_reset_required: Some(true),
    };
    client.login_profiles().create_login_profile(request).await?;
    allow_own_credentials(client, &args.name, account).await?;
    if args.operator {
        for policy in OPERATOR_POLICIES {
            let policy_arn = format!("arn:aws:iam::aws:policy/{policy}");
            let request = AttachUserPolicyRequest { user_name: args.name.clone(), policy_arn };
            client.identity().attach_user_policy(request).await?;
        }
    }
    for group in &args.groups {
        join_group(client, &args.name, group, created).await?;
    }
    Ok(user)
}

async fn join_group(client: &Client, user: &str, group: &str, created: &mut Created) -> Result<(), client::Error> {
    let iam = client.identity();
    let membership = AddUserToGroupRequest { group_name: group.to_owned(), user_name: user.to_owned() };
    match iam.add_user_to_group(membership.clone()).await {
        Err(error) if error.code() == Some(ErrorCode::NoSuchEntity) => {}
        joined => return joined.map(drop),
    }
    match iam.create_group(CreateGroupRequest { group_name: group.to_owned(), path: None }).await {
        Ok(_) => created.groups.push(group.to_owned()),
        // A concurrent command has created it.
        Err(error) if error.code() == Some(ErrorCode::EntityAlreadyExists) => {}
        Err(error) => return Err(error),
    }
    iam.add_user_to_group(membership).await.map(drop)
}

async fn allow_own_credentials(client: &Client, user: &str, account: &str) -> Result<(), client::Error> {
    let (name, policy_document) = access::own_credentials_policy(account);
    let request = PutUserPolicyRequest { user_name: user.to_owned(), policy_name: name.to_owned(), policy_document };
    client.identity().put_user_policy(request).await.map(drop)
}
