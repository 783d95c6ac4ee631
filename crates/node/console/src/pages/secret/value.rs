//! The Value tab. A GET lists the value's field names; revealing, copying and downloading a value use POST.

use access::Login;
use api::secrets::GetSecretValueInput;
use askama::Template;
use axum::response::{IntoResponse, Response};
use diff::Part;
use http::header::{CONTENT_DISPOSITION, CONTENT_TYPE};
use service::Action;
use types::shell::quoted;
use types::{ApiError, ErrorCode, Principal};

use super::readers::Readers;
use super::tabs::Head;
use super::{key_state, namesakes};
use crate::fetch;
use crate::form::query;
use crate::request::{Visit, call, form_error, inline_error, unknown_action};
use crate::response_tree::{Doc, last_segment};

pub(super) struct Value {
    pub(super) version: String,
    /// The text, or hex if the value is binary.
    pub(super) text: Part,
    pub(super) is_binary: bool,
}

impl Value {
    /// Fetches the value of `version`, or of the current version if `version` is `None`.
    pub(super) async fn read(visit: &Visit<'_>, version: Option<String>) -> Result<Self, ApiError> {
        let response = call!(visit, GetSecretValueInput { secret_id: visit.name(), version_id: version })?;
        let bytes = response["SecretBinary"].bytes();
        let text = bytes.map_or_else(|| response["SecretString"].to_string(), hex::encode).into();
        Ok(Self { version: response["VersionId"].to_string(), text, is_binary: bytes.is_some() })
    }

    fn fields(&self) -> Vec<(String, Part)> {
        diff::json_fields(&self.text).unwrap_or_default()
    }
}

struct Row {
    key: String,
    /// `None` while the value is masked.
    value: Option<Part>,
}

impl Row {
    fn id(&self) -> String {
        field_id(&self.key)
    }
}

/// Encodes a field name so that a form returns it unchanged. Fields are selected by name, because their positions may
/// have changed since the page was rendered.
fn field_id(key: &str) -> String {
    format!("x{}", hex::encode(key))
}

#[derive(Template)]
#[template(path = "secret_value.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
    head: Head,
    rows: Vec<Row>,
    is_binary: bool,
    /// The entire value, if revealed.
    whole: Option<Part>,
    /// Why the value cannot be read.
    obstacle: Option<String>,
    /// The KMS key whose state is the obstacle.
    unusable_key: Option<String>,
    readers: Readers,
    namesakes: Doc,
}

impl Page<'_> {
    fn reveals(&self) -> bool {
        self.whole.is_some() || self.rows.iter().any(|row| row.value.is_some())
    }

    /// Returns the ID of the displayed version, unless it is the current one.
    fn other_version(&self) -> Option<String> {
        selected_version(self.visit).filter(|version| version != self.head.current_version())
    }

    fn is_editable(&self) -> bool {
        self.other_version().is_none() && self.head.is_writable(self.visit)
    }

    fn key_url(&self, key: &str) -> Option<String> {
        self.visit.can_on_key(Action::DescribeKey, key).then(|| format!("key?{}", query([("name", key)])))
    }

    fn unusable_key_url(&self) -> Option<String> {
        self.key_url(self.unusable_key.as_ref()?)
    }

    fn tag_url(&self, tag: &Doc) -> Option<String> {
        let tag = format!("{}={}", tag["Key"], tag["Value"]);
        self.visit.can_open("secrets").then(|| format!("secrets?{}", query([("tag", tag.as_str())])))
    }

    fn audit_url(&self) -> Option<String> {
        let filter = [("secret", self.head.secret["ARN"].text()), ("region", self.visit.region.as_str())];
        self.visit.can_open("audit").then(|| format!("/audit?{}", query(filter)))
    }

    /// Returns the command that gives a terminal the identity of this session.
    fn login_command(&self) -> String {
        let visit = self.visit;
        let own = visit.original.as_ref().unwrap_or(&visit.visitor);
        let account = own.account.to_string();
        let cluster = visit.connection(own.account);
        let login = match &own.principal {
            Principal::User(user) if visit.original.is_some() || visit.permissions.has_password() => {
                Login::Password(user.name.as_str())
            }
            Principal::Session(_) if !visit.service.sso_providers(&account).is_empty() => Login::SingleSignOn,
            _ => Login::AccessKey,
        };
        let command = cluster.login_command(login);
        let Principal::Session(session) = &visit.visitor.principal else { return command };
        let role = format!("arn:aws:iam::{}:role{}{}", session.account, session.role_path.as_str(), session.role_name);
        format!("{command} --role-arn {}", quoted(&role))
    }

    fn run_command(&self) -> String {
        let name = quoted(self.head.secret["Name"].text());
        // Without it, a variable such as AWS_ENDPOINT_URL would take precedence over the login.
        let cluster = self.visit.connection(self.visit.visitor.account).cluster_option();
        let options = format!("{cluster}{}", self.visit.region_option());
        match self.is_binary {
            true => format!("conclave secret get {name} {options} > FILE"),
            false => format!("conclave run --secret {name} {options} -- ./your-program"),
        }
    }
}

/// Returns the version that the URL selects. Without one, every action reads whichever version is current by then.
pub(super) fn selected_version(visit: &Visit<'_>) -> Option<String> {
    visit.query.non_empty("version").or_else(|| visit.form.non_empty("version"))
}

pub(super) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let head = Head::load(visit, "value").await?;
    let (listed, unusable_key) = match head.denial("GetSecretValue") {
        "" if head.secret["DeletedDate"].is_present() => {
            (Doc::Failed("Restore the secret to read its value.".to_owned()), None)
        }
        "" => list_fields(visit, &head).await?,
        denial => (Doc::Failed(denial.to_owned()), None),
    };
    let rows = listed["Fields"].list().iter().map(|key| Row { key: key.to_string(), value: None }).collect();
    let is_binary = listed["IsBinary"].is_present();
    let obstacle = listed.error().map(str::to_owned);
    let readers = Readers::load(visit, &head.secret).await?;
    let namesakes = namesakes::find(visit, &head).await?;
    visit.show(&Page { visit, head, rows, is_binary, whole: None, obstacle, unusable_key, readers, namesakes })
}

/// Returns the value's keys or the reason why they are unavailable, and the KMS key whose state is that reason.
async fn list_fields(visit: &Visit<'_>, head: &Head) -> Result<(Doc, Option<String>), ApiError> {
    match visit.secret_fields(visit.name(), selected_version(visit)).await {
        Err(error) if key_state::is_cause_of(&error) => {
            let (error, key) = key_state::explain(visit, &head.secret, &error);
            Ok((Doc::Failed(error.message.into_owned()), key))
        }
        // Nothing else would be on the page.
        Err(error) if !head.is_described() && !head.denial("PutSecretValue").is_empty() => Err(error),
        Err(error) if error.code == ErrorCode::ResourceNotFound && selected_version(visit).is_some() => Err(error),
        result => Ok((inline_error(result)?, None)),
    }
}

pub(super) async fn submit(visit: &Visit<'_>) -> Result<Response, ApiError> {
    match visit.action() {
        "show" => reveal(visit).await,
        "keys" => show(visit).await,
        "copy" => copy(visit).await,
        "download" => download(visit).await,
        _ => Err(unknown_action()),
    }
}

/// Returns the position of the field that the form selects. Of duplicate keys the last wins, as in most JSON parsers.
fn selected_field(visit: &Visit<'_>, fields: &[(String, Part)]) -> Result<Option<usize>, ApiError> {
    let Some(id) = visit.form.non_empty("member") else { return Ok(None) };
    let position = fields.iter().rposition(|(key, _)| field_id(key) == id);
    position.map(Some).ok_or_else(|| form_error("The value no longer has this key. Reload the page."))
}

async fn reveal(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let value = Value::read(visit, selected_version(visit)).await?;
    let fields = value.fields();
    let selected = selected_field(visit, &fields)?;
    let row = |(position, (key, text))| Row { key, value: selected.is_none_or(|at| at == position).then_some(text) };
    let rows = fields.into_iter().enumerate().map(row).collect();
    let head = Head::load(visit, "value").await?;
    // The script uses only the value's section of the response.
    let (readers, namesakes) = match fetch::is_scripted(&visit.head.headers) {
        true => Default::default(),
        false => (Readers::load(visit, &head.secret).await?, namesakes::find(visit, &head).await?),
    };
    let whole = selected.is_none().then_some(value.text);
    visit.show(&Page {
        visit,
        head,
        rows,
        is_binary: value.is_binary,
        whole,
        obstacle: None,
        unusable_key: None,
        readers,
        namesakes,
    })
}

async fn copy(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let value = Value::read(visit, selected_version(visit)).await?;
    let fields = value.fields();
    let text = selected_field(visit, &fields)?.map_or(&value.text, |position| &fields[position].1);
    Ok(text.to_string().into_response())
}

async fn download(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let response = call!(visit, GetSecretValueInput { secret_id: visit.name(), version_id: selected_version(visit) })?;
    let bytes = response["SecretBinary"].bytes().unwrap_or(response["SecretString"].text().as_bytes()).to_vec();
    let extension = match response["SecretString"].text() {
        "" => ".bin",
        text if diff::json_fields(text).is_some() => ".json",
        _ => ".txt",
    };
    let name = response["Name"].text();
    let extension = if last_segment(name).contains('.') { "" } else { extension };
    // No character of a secret's name needs escaping here.
    let disposition = format!("attachment; filename=\"{}{extension}\"", name.trim_matches('/').replace('/', "-"));
    let headers = [(CONTENT_TYPE, "application/octet-stream"), (CONTENT_DISPOSITION, &disposition)];
    Ok((headers, bytes).into_response())
}
