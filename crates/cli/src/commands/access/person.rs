//! `conclave access add-person`.

use client::Client;
use client::console::CreateLoginProfileRequest;
use client::identity::{AddUserToGroupRequest, CreateGroupRequest, PutUserPolicyRequest};
use serde_json::json;
use types::ErrorCode;
use types::shell::{path_text, quoted};
use zeroize::Zeroizing;

use super::args::PersonArgs;
use super::created::Created;
use super::settings::ClusterSettings;
use crate::commands::connect;
use crate::output::{Output, warn};

/// The name under which the login command saves the cluster, unless the administrator uses another.
const DEFAULT_CLUSTER_NAME: &str = "default";

pub(super) async fn add(args: &PersonArgs, output: Output) -> anyhow::Result<()> {
    let client = connect(&args.connection)?;
    let cluster = ClusterSettings::find(&client, &args.connection).await?;
    let password = generate_password();
    let mut created = Created::default();
    if let Err(error) = create(&client, args, &password, &mut created).await {
        created.undo(&client).await;
        return Err(error);
    }
    let name = &args.name;
    if let Err(error) = allow_own_credentials(&client, name, &cluster.account).await {
        warn(&format!("after the first login, {name} cannot change the password or add an MFA device: {error}"));
    }
    let login = login_command(args, &cluster);
    let json = json!({
        "identity": format!("user/{name}"),
        "groups": args.groups,
        "password": password.as_str(),
        "login_command": login,
        "ca_file": path_text(&cluster.ca_file),
    });
    output.print(&json, |out| {
        created.groups.iter().try_for_each(|group| writeln!(out, "Created group/{group}"))?;
        let groups = if args.groups.is_empty() { String::new() } else { format!(" in {}", args.groups.join(", ")) };
        writeln!(out, "Created user/{name}{groups}")?;
        writeln!(out)?;
        writeln!(out, "One-time password: {}", password.as_str())?;
        writeln!(out)?;
        writeln!(out, "Send it to {name} with this command. On another machine, --ca must name a copy of that file.")?;
        writeln!(out)?;
        writeln!(out, "  {login}")
    })
}

async fn create(client: &Client, args: &PersonArgs, password: &str, created: &mut Created) -> anyhow::Result<()> {
    created.create_user(client, &args.name).await?;
    let request = CreateLoginProfileRequest {
        user_name: Some(args.name.clone()),
        password: password.to_owned(),
        password_reset_required: Some(true),
    };
    client.login_profiles().create_login_profile(request).await?;
    for group in &args.groups {
        join_group(client, &args.name, group, created).await?;
    }
    Ok(())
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
    let own = |resource: &str| format!("arn:aws:iam::{account}:{resource}/${{aws:username}}");
    let policy = json!({
        "Version": "2012-10-17",
        "Statement": [
            {
                "Effect": "Allow",
                "Action": ["iam:ChangePassword", "iam:EnableMFADevice", "iam:ListMFADevices"],
                "Resource": [own("user"), own("user/*")],
            },
            {
                "Effect": "Allow",
                "Action": ["iam:CreateVirtualMFADevice", "iam:DeleteVirtualMFADevice"],
                "Resource": [own("mfa"), own("mfa") + "-*"],
            },
        ],
    });
    let request = PutUserPolicyRequest {
        user_name: user.to_owned(),
        policy_name: "own-credentials".to_owned(),
        policy_document: format!("{policy:#}"),
    };
    client.identity().put_user_policy(request).await.map(drop)
}

/// Returns 120 random bits, in characters that are hard to confuse.
fn generate_password() -> Zeroizing<String> {
    const ALPHABET: &[u8; 32] = b"abcdefghijkmnpqrstuvwxyz23456789";
    let random = Zeroizing::new(key_service::random::<24>());
    Zeroizing::new(random.iter().map(|byte| char::from(ALPHABET[usize::from(byte % 32)])).collect())
}

fn login_command(args: &PersonArgs, cluster: &ClusterSettings) -> String {
    let ca = path_text(&cluster.ca_file);
    let options = [
        ("cluster", args.connection.details.cluster.as_deref().unwrap_or(DEFAULT_CLUSTER_NAME)),
        ("endpoints", &cluster.endpoints),
        ("ca", &ca),
        ("region", &cluster.region),
        ("account", &cluster.account),
        ("user", &args.name),
    ];
    format!("conclave login {}", options.map(|(option, value)| format!("--{option} {}", quoted(value))).join(" "))
}
