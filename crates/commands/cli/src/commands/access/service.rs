//! `conclave access add-service`.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use client::Client;
use client::identity::CreateAccessKeyRequest;
use files::Access;
use serde_json::json;
use types::report::Usage;
use types::shell::{path_text, quoted};

use super::args::ServiceArgs;
use super::certificate::{CERTIFICATE_FILE, Issuer, KEY_FILE};
use super::created::Created;
use super::job;
use super::settings::{self, CA_FILE, Variables, has_drive, needs_quotes};
use crate::commands::connect;
use crate::connection::{CA, Connection, ENDPOINTS, job_token, web_identity};
use crate::input::read_certificates;
use crate::operator_dir::{discard, ensure_empty_dir};
use crate::output::{Output, stdio};

const ENV_FILE: &str = "env";
const POWERSHELL_FILE: &str = "env.ps1";
const TOKEN_FILE: &str = "oidc-token";

pub(super) async fn add(args: &ServiceArgs, connection: &Connection, output: Output) -> anyhow::Result<()> {
    let directory = installed_directory(args)?;
    let client = connect(connection)?;
    let cluster = settings::find(&client, connection).await?;
    let variables = settings::variables(&cluster, &directory)?;
    let mut service = Service { args, connection, client, cluster, directory, variables, created: Created::default() };
    let existed = args.out.as_deref().is_some_and(Path::exists);
    if let Some(out) = &args.out {
        ensure_empty_dir(out)?;
        files::private_dir(out)?;
    }
    match Box::pin(service.create()).await {
        Ok(credential) => service.report(&credential, output),
        Err(error) => {
            if let Some(out) = &args.out {
                discard(out, existed);
            }
            service.created.undo(&service.client).await;
            Err(error)
        }
    }
}

/// Returns the directory that the settings refer to. By default, a job keeps its files in its working directory.
fn installed_directory(args: &ServiceArgs) -> anyhow::Result<PathBuf> {
    let directory = match (&args.installed_at, &args.out) {
        (Some(path), _) if !path.has_root() && !has_drive(path) => {
            return Err(Usage("--installed-at must be an absolute path".to_owned()).into());
        }
        (Some(path), _) => path.clone(),
        (None, Some(out)) => std::path::absolute(out)?,
        (None, None) => PathBuf::new(),
    };
    let directory = PathBuf::from(settings::portable_path(&directory));
    if needs_quotes(&path_text(&directory)) {
        let message = format!(
            "the path {} would need quotes in `env`, which Docker does not read. Use --installed-at or --out with a \
             path that has no spaces or special characters",
            directory.display()
        );
        return Err(Usage(message).into());
    }
    Ok(directory)
}

enum Credential {
    AccessKey { id: String },
    Certificate { uri: String },
    Token { audience: String },
}

struct Service<'a> {
    args: &'a ServiceArgs,
    connection: &'a Connection,
    client: Client,
    cluster: access::Connection,
    /// Where the files are on the service's machine.
    directory: PathBuf,
    variables: Variables,
    created: Created,
}

impl Service<'_> {
    async fn create(&mut self) -> anyhow::Result<Credential> {
        let args = self.args;
        let ca = read_certificates(&self.cluster.ca_file)?;
        let credential = match (&args.issuer, &args.operator_dir, &args.out) {
            (Some(issuer), ..) => self.create_role(issuer).await?,
            (None, Some(operator_dir), Some(out)) => self.issue_certificate(operator_dir, out).await?,
            (None, ..) => self.create_access_key().await?,
        };
        if let Some(out) = &args.out {
            files::replace(&out.join(CA_FILE), Access::Public, ca.as_bytes())?;
            files::create(&out.join(ENV_FILE), Access::Private, self.variables.text().as_bytes())?;
            let assignments = self.variables.text().lines().filter_map(|line| line.split_once('='));
            let script = env_file::Format::PowerShell.write(assignments)?;
            files::create(&out.join(POWERSHELL_FILE), Access::Private, script.as_bytes())?;
        }
        Ok(credential)
    }

    async fn create_access_key(&mut self) -> anyhow::Result<Credential> {
        let user = self.created.create_user(&self.client, &self.args.name).await?;
        let request = CreateAccessKeyRequest { user_name: Some(user.user_name) };
        let response = self.client.identity().create_access_key(request).await?;
        let key = response.access_key.as_ref().ok_or(client::Error::Incomplete("access_key"))?;
        self.variables.set("AWS_ACCESS_KEY_ID", &key.access_key_id)?;
        self.variables.set("AWS_SECRET_ACCESS_KEY", &response.secret_access_key)?;
        Ok(Credential::AccessKey { id: key.access_key_id.clone() })
    }

    async fn issue_certificate(&mut self, operator_dir: &Path, out: &Path) -> anyhow::Result<Credential> {
        let user = self.created.create_user(&self.client, &self.args.name).await?;
        let issuer =
            Issuer { client: &self.client, connection: self.connection, account: &self.cluster.account, operator_dir };
        let uri = issuer.issue(user, out).await?;
        self.variables.set("CONCLAVE_CERT", &self.installed(CERTIFICATE_FILE))?;
        self.variables.set("CONCLAVE_KEY", &self.installed(KEY_FILE))?;
        Ok(Credential::Certificate { uri })
    }

    async fn create_role(&mut self, issuer: &str) -> anyhow::Result<Credential> {
        let role = job::create_role(&self.client, self.args, issuer, &self.cluster.account, &mut self.created).await?;
        self.variables.set(web_identity::ROLE_ARN, &role.arn)?;
        self.variables.set(web_identity::TOKEN_FILE, &self.installed(TOKEN_FILE))?;
        Ok(Credential::Token { audience: role.audience })
    }

    fn installed(&self, file: &str) -> String {
        settings::portable_path(&self.directory.join(file))
    }

    fn report(&self, credential: &Credential, output: Output) -> anyhow::Result<()> {
        let identity = self.created.identity.as_deref().unwrap_or_default();
        let mut json = json!({ "identity": identity, "directory": self.args.out.as_deref().map(path_text) });
        let summary = match credential {
            Credential::AccessKey { id } => {
                json["access_key_id"] = json!(id);
                format!("the access key {id}")
            }
            Credential::Certificate { uri } => {
                json["certificate_uri"] = json!(uri);
                format!("a client certificate for {uri}, which expires in a year")
            }
            Credential::Token { audience } => {
                let variables = self.variables.text().lines().filter_map(|line| line.split_once('='));
                json["environment"] = json!(variables.collect::<BTreeMap<_, _>>());
                json["audience"] = json!(audience);
                "no stored credential".to_owned()
            }
        };
        output.print(&json, |out| {
            if let Some(arn) = &self.created.provider_arn {
                writeln!(out, "Registered the identity provider {arn}")?;
            }
            writeln!(out, "Created {identity} with {summary}")?;
            writeln!(out)?;
            match credential {
                Credential::Token { audience } if self.directory.as_os_str().is_empty() => {
                    self.write_ci_settings(out, audience)?;
                }
                Credential::Token { audience } => self.write_job_settings(out, audience)?,
                _ => {}
            }
            if let Some(directory) = &self.args.out {
                self.write_file_usage(out, directory)?;
            }
            writeln!(out, "Next: conclave access grant PATH --to {}", quoted(identity))
        })
    }

    /// In a CI job, `conclave` gets the token itself, and needs none of the AWS SDKs' settings.
    fn write_ci_settings(&self, out: &mut dyn Write, audience: &str) -> io::Result<()> {
        writeln!(out, "The job needs these variables, none of which is secret:")?;
        for line in self.variables.text().lines() {
            let (name, _) = line.split_once('=').unwrap_or_default();
            let has_region = name == "AWS_REGION" && !self.cluster.is_default_region;
            if has_region || [ENDPOINTS, CA, web_identity::ROLE_ARN].contains(&name) {
                writeln!(out, "{line}")?;
            }
        }
        if audience != job_token::DEFAULT_AUDIENCE {
            writeln!(out, "{}={}", job_token::AUDIENCE, quoted(audience))?;
        }
        writeln!(out, "It also needs {CA_FILE}, a copy of {}, and an OIDC token:", self.cluster.ca_file.display())?;
        writeln!(out, "  GitHub:     permissions: {{ id-token: write }}")?;
        writeln!(out, "  GitLab:     id_tokens: {{ {}: {{ aud: {} }} }}", job_token::ID_TOKEN, json!(audience))?;
        writeln!(out, "  elsewhere:  in the file that {} names", web_identity::TOKEN_FILE)?;
        writeln!(out)
    }

    fn write_job_settings(&self, out: &mut dyn Write, audience: &str) -> io::Result<()> {
        writeln!(out, "The job needs these variables, none of which is secret:")?;
        stdio::write_document(out, self.variables.text())?;
        writeln!(out, "It also needs two files:")?;
        writeln!(out, "  {}: its OIDC token, with the audience {audience}", self.installed(TOKEN_FILE))?;
        writeln!(out, "  {}: a copy of {}", self.installed(CA_FILE), self.cluster.ca_file.display())?;
        writeln!(out)
    }

    fn write_file_usage(&self, out: &mut dyn Write, directory: &Path) -> io::Result<()> {
        let env = self.installed(ENV_FILE);
        let installed = self.directory.display();
        writeln!(out, "Wrote {}. The service's user must be able to read it as {installed}:", directory.display())?;
        // The administrator's certificate would take precedence over the service's credential.
        let unset = if self.connection.cert.is_some() { "unset CONCLAVE_CERT CONCLAVE_KEY; " } else { "" };
        writeln!(out, "  shell:    {unset}set -a; . {env}; set +a")?;
        writeln!(out, "  systemd:  EnvironmentFile={env}")?;
        writeln!(out, "  Docker:   --env-file {env} --volume {installed}:{installed}:ro")?;
        writeln!(out, "  Windows:  . {}", self.installed(POWERSHELL_FILE))?;
        writeln!(out)
    }
}
