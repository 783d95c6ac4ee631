//! The settings with which a person or a service connects.

use std::path::PathBuf;

use types::shell::{path_text, quoted};

/// The name under which the login command saves the cluster, unless the administrator uses another.
pub const DEFAULT_CLUSTER_NAME: &str = "default";

/// How a client reaches the cluster.
#[derive(Debug)]
pub struct Connection {
    pub account: String,
    pub region: String,
    /// Separated by commas.
    pub endpoints: String,
    pub ca_file: PathBuf,
    /// The single endpoint that AWS SDKs accept.
    pub aws_url: String,
}

/// How a person authenticates.
#[derive(Clone, Copy, Debug)]
pub enum Login<'a> {
    /// With the password of this user.
    Password(&'a str),
    SingleSignOn,
    /// With the access key in the environment.
    AccessKey,
}

impl Connection {
    /// Returns the command that logs in, and saves the settings under the name `cluster`.
    pub fn login_command(&self, cluster: Option<&str>, login: Login<'_>) -> String {
        let ca = path_text(&self.ca_file);
        let options = [
            ("cluster", cluster.unwrap_or(DEFAULT_CLUSTER_NAME)),
            ("endpoints", &self.endpoints),
            ("ca", &ca),
            ("region", &self.region),
        ];
        let options = options.map(|(option, value)| format!("--{option} {}", quoted(value))).join(" ");
        match login {
            Login::Password(user) => {
                format!("conclave login {options} --account {} --user {}", self.account, quoted(user))
            }
            Login::SingleSignOn => format!("conclave login {options} --account {} --sso", self.account),
            Login::AccessKey => format!("conclave login {options}"),
        }
    }

    /// Returns a service's variables, except for its credential. `ca` is the path of its copy of the CA certificate.
    pub fn service_variables<'a>(&'a self, ca: &'a str) -> Vec<(&'static str, &'a str)> {
        vec![
            ("CONCLAVE_ENDPOINTS", self.endpoints.as_str()),
            ("CONCLAVE_CA", ca),
            ("AWS_ENDPOINT_URL", &self.aws_url),
            // The AWS SDK for Go ignores the general endpoint when it assumes a role.
            ("AWS_ENDPOINT_URL_STS", &self.aws_url),
            ("AWS_CA_BUNDLE", ca),
            ("NODE_EXTRA_CA_CERTS", ca),
            ("AWS_REGION", &self.region),
            ("AWS_DEFAULT_REGION", &self.region),
            // The SDKs' defaults give up before an election has finished.
            ("AWS_RETRY_MODE", "standard"),
            ("AWS_MAX_ATTEMPTS", "10"),
            ("AWS_EC2_METADATA_DISABLED", "true"),
        ]
    }
}
