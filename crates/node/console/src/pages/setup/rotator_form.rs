//! The form for a new rotator, which has the same options as `conclave rotator create`.

use api::rotations::{BuiltInInput, CreateRotatorInput, GeneratorInput, RotatorInput};
use api::secrets::DescribeSecretInput;
use types::{ApiError, ErrorCode, GeneratedFormat, limits};

use super::choice::{Choice, choices};
use crate::form::Fields;
use crate::request::{Visit, call, form_error, input, partial_failure};

/// The wizard's rotator type, which takes its settings from the credentials being stored.
pub(super) const FROM_SECRET: &str = "secret";
pub(super) const KINDS: [(&str, &str); 8] = [
    ("postgres", "PostgreSQL or Redshift"),
    ("mysql", "MySQL or MariaDB"),
    ("mongodb", "MongoDB or DocumentDB"),
    ("redis", "Redis or Valkey"),
    ("worker", "Your own script"),
    ("generator", "Generated value"),
    ("lambda", "Lambda function"),
    ("grpc", "Custom gRPC service"),
];
const FORMATS: [(GeneratedFormat, &str); 4] = [
    (GeneratedFormat::Password, "Letters and digits"),
    (GeneratedFormat::Hex, "Hexadecimal"),
    (GeneratedFormat::Base64, "Base64"),
    (GeneratedFormat::Ed25519, "Ed25519 private key"),
];
const TLS_MODES: [(&str, &str); 6] = [
    ("", "Automatic"),
    ("verify-full", "verify-full: check CA and host name"),
    ("verify-ca", "verify-ca: check CA"),
    ("require", "require: encrypt only"),
    ("prefer", "prefer: use TLS if available"),
    ("disable", "disable: no minimum"),
];
/// Maximum number of master secrets in the form. Each one that is given by name costs a request.
const MAX_MASTER_SECRETS: usize = 20;

/// The form's fields, as typed. Lists have one entry per line.
#[derive(Default)]
pub(super) struct RotatorForm {
    pub(super) name: String,
    pub(super) kind: String,
    pub(super) hosts: String,
    pub(super) networks: String,
    pub(super) users: String,
    pub(super) masters: String,
    pub(super) url: String,
    pub(super) worker: String,
    format: String,
    pub(super) length: String,
    pub(super) json_key: String,
    tls_mode: String,
    pub(super) ca: String,
    pub(super) timeout: String,
    pub(super) concurrency: String,
}

impl RotatorForm {
    pub(super) fn from_form(form: &Fields) -> Self {
        let field = |name: &str| form.lines(name).trim().to_owned();
        Self {
            name: field("rotator_name"),
            kind: field("rotator_type"),
            hosts: field("allow_hosts"),
            networks: field("allow_cidrs"),
            users: field("allow_users"),
            masters: field("master_secrets"),
            url: field("rotator_url"),
            worker: field("worker"),
            format: field("generated_format"),
            length: field("generated_length"),
            json_key: field("generated_key"),
            tls_mode: field("tls_mode"),
            ca: field("rotator_ca"),
            timeout: field("timeout"),
            concurrency: field("concurrency"),
        }
    }

    /// Names the rotator after a secret, unless it has a name already.
    pub(super) fn name_after(&mut self, secret: &str) {
        if self.name.is_empty() {
            let allowed = |c: char| if c.is_ascii_alphanumeric() || c == '_' { c } else { '-' };
            self.name = secret.chars().map(allowed).take(limits::ROTATOR_NAME_CHARS).collect();
        }
    }

    /// Selects the built-in rotator for the database credentials in `value`, and allows only their host, user and
    /// master secret. Error messages never quote the value.
    pub(super) fn restrict_to(&mut self, value: &str) -> Result<(), ApiError> {
        let fields = diff::json_fields(value).unwrap_or_default();
        let field = |name: &str| fields.iter().rfind(|(key, _)| key == name).map_or("", |(_, text)| text.as_str());
        let [engine, host, user, master] = ["engine", "host", "username", "masterarn"].map(field);
        if host.is_empty() || user.is_empty() {
            return Err(form_error(
                "A built-in rotator needs a secret with the keys engine, host, username and password. Choose another \
                 rotator type.",
            ));
        }
        let kind = match engine {
            "postgres" | "aurora-postgresql" | "redshift" => "postgres",
            "mysql" | "aurora-mysql" | "mariadb" => "mysql",
            "mongo" => "mongodb",
            "redis" | "valkey" => "redis",
            _ => return Err(form_error("This engine has no built-in rotator. Choose another rotator type.")),
        };
        // An allowlist would read these as a pattern or as several entries.
        if [host, user, master].iter().any(|text| text.contains(['*', '\n', '\r'])) {
            return Err(form_error(
                "The secret's host, user name and master secret must not contain * or a line break.",
            ));
        }
        let has_host_list = matches!(kind, "mongodb" | "redis");
        let mut hosts: Vec<_> = if has_host_list { host.split(',').map(without_port).collect() } else { vec![host] };
        hosts.dedup();
        // Allowing a user also allows its alternate, but not the other way around.
        let alternates = !master.is_empty() && kind != "redis";
        let user = if alternates { user.strip_suffix("_clone").unwrap_or(user) } else { user };
        self.kind = kind.to_owned();
        self.hosts = hosts.join("\n");
        self.networks = String::new();
        self.users = user.to_owned();
        self.masters = master.to_owned();
        Ok(())
    }

    /// Converts the fields into an operation input. The service validates the rest.
    pub(super) async fn to_input(&self, visit: &Visit<'_>) -> Result<RotatorInput, ApiError> {
        let text = |text: &str| (!text.is_empty()).then(|| text.to_owned());
        let common = input!(RotatorInput {
            name: self.name.as_str(),
            ca: text(&self.ca),
            timeout_ms: positive(&self.timeout, "The step timeout")?.map(|seconds| seconds * 1_000),
            at_once: positive(&self.concurrency, "The number of concurrent steps")?,
        });
        match self.kind.as_str() {
            "lambda" | "grpc" if self.url.is_empty() => Err(form_error("Enter the rotator's URL.")),
            "lambda" => Ok(RotatorInput { lambda_url: text(&self.url), ..common }),
            "grpc" => Ok(RotatorInput { grpc_url: text(&self.url), ..common }),
            "worker" if self.worker.is_empty() => Err(form_error("Enter the user or role that runs the script.")),
            "worker" => Ok(RotatorInput { worker: text(&self.worker), ca: None, ..common }),
            "generator" => Ok(RotatorInput { generator: Some(self.generator()?), ca: None, ..common }),
            "postgres" | "mysql" | "mongodb" | "redis" => Ok(RotatorInput {
                built_in: Some(self.built_in(visit).await?),
                tls_mode: text(&self.tls_mode),
                ..common
            }),
            _ => Err(form_error("Choose a rotator type.")),
        }
    }

    fn generator(&self) -> Result<GeneratorInput, ApiError> {
        let has_length = self.format != GeneratedFormat::Ed25519.name();
        let length = if has_length { positive(&self.length, "The length")? } else { None };
        let key = (!self.json_key.is_empty()).then(|| self.json_key.clone());
        Ok(input!(GeneratorInput { format: self.format.as_str(), length: length, key: key }))
    }

    async fn built_in(&self, visit: &Visit<'_>) -> Result<BuiltInInput, ApiError> {
        let [hosts, networks, users, masters] =
            [&self.hosts, &self.networks, &self.users, &self.masters].map(|text| entries(text));
        // A development cluster would accept empty lists and allow every local user.
        if users.is_empty() || hosts.is_empty() && networks.is_empty() {
            return Err(form_error("A built-in rotator needs an allowed host or network, and an allowed user."));
        }
        if self.kind == "redis" && masters.is_empty() {
            return Err(form_error("A Redis rotator needs a master secret, whose user may change other users."));
        }
        if masters.len() > MAX_MASTER_SECRETS {
            return Err(form_error(format!("Enter at most {MAX_MASTER_SECRETS} master secrets.")));
        }
        let mut master_arns = Vec::new();
        for master in &masters {
            master_arns.push(master_arn(visit, master).await?);
        }
        Ok(input!(BuiltInInput {
            database: self.kind.as_str(),
            allow_hosts: hosts,
            allow_cidrs: networks,
            allow_users: users,
            master_secrets: master_arns,
        }))
    }

    pub(super) fn kinds(&self, in_wizard: bool) -> Vec<Choice> {
        let from_secret = in_wizard.then_some((FROM_SECRET, "Built-in, for this secret only"));
        choices(from_secret.into_iter().chain(KINDS), &self.kind)
    }

    pub(super) fn formats(&self) -> Vec<Choice> {
        choices(FORMATS.map(|(format, label)| (format.name(), label)), &self.format)
    }

    pub(super) fn tls_modes(&self) -> Vec<Choice> {
        choices(TLS_MODES, &self.tls_mode)
    }

    pub(super) fn has_limits(&self) -> bool {
        !self.timeout.is_empty() || !self.concurrency.is_empty()
    }
}

/// Returns the ARN of a rotator in the user's account and the page's region.
pub(super) fn arn(visit: &Visit<'_>, name: &str) -> String {
    format!("arn:aws:lambda:{}:{}:function:{name}", visit.region, visit.visitor.account)
}

/// Registers a rotator. Repeating the call with the same settings succeeds.
pub(super) async fn create(visit: &Visit<'_>, rotator: RotatorInput, account: Option<String>) -> Result<(), ApiError> {
    let name = rotator.name.clone().unwrap_or_default();
    match call!(visit, CreateRotatorInput { rotator: rotator, account_id: account }) {
        Err(error) if error.code == ErrorCode::ResourceExists => Err(ApiError::new(
            error.code,
            format!("A rotator named {name} already exists with different settings. Choose another name."),
        )),
        result => result.map(drop),
    }
}

/// Returns the ARN of a master secret that is given by name or ARN.
pub(super) async fn master_arn(visit: &Visit<'_>, id: &str) -> Result<String, ApiError> {
    if id.starts_with("arn:") {
        return Ok(id.to_owned());
    }
    let described = call!(visit, DescribeSecretInput { secret_id: id });
    Ok(described.map_err(|error| partial_failure("Cannot look up the master secret", &error))?["Secret"]["ARN"]
        .to_string())
}

fn entries(lines: &str) -> Vec<String> {
    lines.lines().map(str::trim).filter(|line| !line.is_empty()).map(str::to_owned).collect()
}

/// Parses an optional number. Zero is rejected because the service would replace it with the default.
fn positive(text: &str, label: &str) -> Result<Option<i64>, ApiError> {
    match text.parse::<u32>() {
        _ if text.is_empty() => Ok(None),
        Ok(number @ 1..) => Ok(Some(number.into())),
        _ => Err(form_error(format!("{label} must be a positive whole number."))),
    }
}

/// Returns the host in an entry of a host list: `HOST`, `HOST:PORT` or `[IPV6]:PORT`.
fn without_port(member: &str) -> &str {
    let host = match member.trim().rsplit_once(':') {
        Some((host, _)) if !host.contains(':') || host.ends_with(']') => host,
        _ => member.trim(),
    };
    host.trim_matches(['[', ']'])
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn restricted(engine: &str, host: &str, user: &str, master: &str) -> Result<[String; 5], ApiError> {
        let mut form = RotatorForm { networks: "10.0.0.0/8".to_owned(), ..RotatorForm::default() };
        form.restrict_to(&json!({"engine": engine, "host": host, "username": user, "masterarn": master}).to_string())?;
        Ok([form.kind, form.hosts, form.networks, form.users, form.masters])
    }

    #[test]
    fn derived_rotator_allows_only_the_secrets_host_and_user() {
        assert_eq!(restricted("mariadb", "db", "app_clone", "").unwrap(), ["mysql", "db", "", "app_clone", ""]);
        assert_eq!(
            restricted("postgres", "::1", "app_clone", "arn:m").unwrap(),
            ["postgres", "::1", "", "app", "arn:m"]
        );
        assert_eq!(restricted("mongo", "a:1, b,[::1]:2", "app", "").unwrap(), ["mongodb", "a\nb\n::1", "", "app", ""]);
        assert_eq!(
            restricted("valkey", "a:1,a:2", "b_clone", "arn:m").unwrap(),
            ["redis", "a", "", "b_clone", "arn:m"]
        );
    }

    #[test]
    fn secret_cannot_widen_the_allowlist() {
        for (engine, host, user) in [
            ("postgres", "*.internal", "app"),
            ("postgres", "db", "*"),
            ("mysql", "db", "a\nroot"),
            ("oracle", "db", "app"),
        ] {
            assert!(restricted(engine, host, user, "").is_err(), "{engine} {host} {user}");
        }
    }
}
