//! "Store a new secret": the four steps of AWS's console.
//!
//! The steps are one form, which the script shows one step at a time. So the value travels once, with "Store".

use std::collections::BTreeSet;

use api::console::PreviewScheduleInput;
use api::keys::{DescribeKeyInput, ListAliasesInput};
use api::rotations::ListRotatorsInput;
use api::secrets::{
    CreateSecretInput, DescribeSecretInput, PutResourcePolicyInput, ReplicaRegionInput, TagInput,
    ValidateResourcePolicyInput,
};
use askama::Template;
use axum::response::Response;
use http::StatusCode;
use types::{ApiError, ErrorCode, Plaintext, SecretName};
use zeroize::Zeroizing;

use super::{keys, rotation};
use crate::doc::Doc;
use crate::fields::{Fields, with_line_feeds};
use crate::frame::{shown, status_of};
use crate::visit::{Visit, ask, ask_for_part, go, input, is_signed_out, new_token, refused};

#[derive(Template)]
#[template(path = "store.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
    token: String,
    aliases: Doc,
    rotators: Doc,
}

impl Page<'_> {
    /// The rows that were typed, or an empty one.
    fn rows(&self) -> Vec<(&str, &str)> {
        let rows = rows(&self.visit.form);
        if rows.is_empty() { vec![("", "")] } else { rows }
    }

    fn has_replica(&self, region: &str) -> bool {
        self.visit.form.all("replica").any(|chosen| chosen == region)
    }
}

pub(super) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let (aliases, rotators) =
        (ask_for_part!(visit, ListAliasesInput { limit: 100 })?, ask_for_part!(visit, ListRotatorsInput {})?);
    visit.show(&Page { visit, token: visit.form.some("token").unwrap_or_else(new_token), aliases, rotators })
}

pub(super) async fn act(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let (form, name) = (&visit.form, visit.form.some("name").unwrap_or_default());
    // All that can be checked is checked before anything is made.
    SecretName::parse(&name).map_err(|error| refused(format!("Secret name: {error}")))?;
    let (value, policy) = (value(form)?, form.some("policy"));
    if let Some(policy) = &policy {
        let checked = ask!(visit, ValidateResourcePolicyInput { resource_policy: policy.as_str() });
        checked.or_else(|error| if error.code == ErrorCode::AccessDenied { Ok(Doc::Absent) } else { Err(error) })?;
    }
    if form.has("rotates") {
        form.some("rotator").ok_or_else(|| refused("Choose a rotation function, or switch rotation off."))?;
        ask!(
            visit,
            PreviewScheduleInput { schedule_expression: form.get("schedule").trim(), duration: form.some("window") }
        )?;
    }
    let replicas: Vec<_> = form.all("replica").map(|region| input!(ReplicaRegionInput { region: region })).collect();
    ask!(
        visit,
        CreateSecretInput {
            name: name.as_str(),
            client_request_token: form.get("token"),
            description: form.some("description"),
            kms_key_id: key(visit).await?,
            secret_string: value,
            tags: tags(form.get("tags")),
            add_replica_regions: Some(replicas).filter(|replicas| !replicas.is_empty()),
        }
    )?;

    let url = visit.secret_url(&name);
    let lacking = |error: &ApiError, what: &str, tab: &str| {
        let title = format!("The secret is stored, without its {what}");
        Ok(visit.notice(status_of(error), &title, &error.message, ("Try that again", &format!("{url}&tab={tab}"))))
    };
    if let Some(policy) = policy
        && let Err(error) = ask!(
            visit,
            PutResourcePolicyInput { secret_id: name.as_str(), resource_policy: policy, block_public_policy: true }
        )
    {
        return lacking(&error, if form.has("rotates") { "policy and its rotation" } else { "policy" }, "access");
    }
    if form.has("rotates")
        && let Err(error) = rotation::configure(visit, &name, format!("{}-rotation", form.get("token"))).await
    {
        return lacking(&error, "rotation", "rotation");
    }
    Ok(go(&url, "stored"))
}

/// The key that the form names. A new one is made, unless a first click has made it.
async fn key(visit: &Visit<'_>) -> Result<Option<String>, ApiError> {
    if visit.form.get("kms") != "new" {
        return Ok(visit.form.some("kms"));
    }
    let alias = keys::alias(&visit.form.some("alias").ok_or_else(|| refused("Give the new key an alias."))?)?;
    if ask!(visit, DescribeKeyInput { key_id: alias.as_str() }).is_err() {
        keys::create(visit, &alias, None).await?;
    }
    Ok(Some(alias))
}

fn rows(form: &Fields) -> Vec<(&str, &str)> {
    form.all("key").zip(form.all("value")).filter(|(key, value)| !key.trim().is_empty() || !value.is_empty()).collect()
}

/// The value in the form that was chosen.
fn value(form: &Fields) -> Result<Plaintext, ApiError> {
    let quoted = |text: &str| Zeroizing::new(serde_json::to_string(&*with_line_feeds(text)).unwrap_or_default());
    let members: Vec<(&str, Zeroizing<String>)> = match (form.get("type"), form.get("form")) {
        ("database", _) => {
            let port = form
                .some("port")
                .map(|port| port.parse::<u16>().map_err(|_| refused("A port is a number up to 65535.")));
            let texts = ["engine", "host", "dbname", "username"]
                .into_iter()
                .filter_map(|key| Some((key, quoted(&form.some(key)?))));
            if !["host", "username", "password"].iter().all(|key| form.has(key)) {
                return Err(refused("Credentials for a database have a user name, a password and a server address."));
            }
            let port = port.transpose()?.map(|port| ("port", port.to_string().into()));
            texts.chain([("password", quoted(form.get("password")))]).chain(port).collect()
        }
        (_, "plain") if form.has("plaintext") => return Ok(Plaintext::copy_from(form.lines("plaintext").as_bytes())),
        (_, "plain") => Vec::new(),
        _ => rows(form).into_iter().map(|(key, value)| (key.trim(), quoted(value))).collect(),
    };
    let keys: BTreeSet<&str> = members.iter().map(|(key, _)| *key).filter(|key| !key.is_empty()).collect();
    if members.is_empty() {
        return Err(refused("Enter the value of the secret."));
    } else if keys.len() < members.len() {
        return Err(refused("Each row needs a key of its own."));
    }
    let members: Vec<_> =
        members.iter().map(|(key, value)| Zeroizing::new(format!("{}:{}", *quoted(key), **value))).collect();
    let joined = Zeroizing::new(members.iter().map(|member| member.as_str()).collect::<Vec<_>>().join(","));
    Ok(Plaintext::new([b"{", joined.as_bytes(), b"}"].concat()))
}

/// Tags from lines of the form `KEY=VALUE`.
fn tags(lines: &str) -> Option<Vec<TagInput>> {
    let tag = |line: &str| {
        let (key, value) = line.split_once('=').unwrap_or((line, ""));
        input!(TagInput { key: key.trim(), value: value.trim() })
    };
    Some(lines.lines().filter(|line| !line.trim().is_empty()).map(tag).collect::<Vec<_>>())
        .filter(|tags| !tags.is_empty())
}

/// The answer to a name while it is typed.
#[derive(Template)]
#[template(path = "name_check.html")]
struct NameCheck {
    text: String,
    /// The page of the secret that has the name.
    taken_by: Option<String>,
}

pub(super) async fn check_name(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let name = visit.name().trim();
    let (text, is_taken) = match SecretName::parse(name) {
        Err(_) if name.is_empty() => (String::new(), false),
        Err(error) => (error.to_string(), false),
        Ok(_) => match ask!(visit, DescribeSecretInput { secret_id: name }) {
            Ok(found) if found["Secret"]["DeletedDate"].is_there() => {
                ("A secret that is scheduled for deletion has this name.".to_owned(), true)
            }
            Ok(_) => ("A secret has this name.".to_owned(), true),
            Err(error) if is_signed_out(&error) => return Err(error),
            Err(error) if error.code == ErrorCode::ResourceNotFound => ("The name is free.".to_owned(), false),
            Err(_) => (String::new(), false),
        },
    };
    Ok(shown(StatusCode::OK, &NameCheck { text, taken_by: is_taken.then(|| visit.secret_url(name)) }))
}
