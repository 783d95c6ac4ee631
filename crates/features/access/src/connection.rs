//! The settings with which a person or a service connects.

use std::path::PathBuf;

use types::shell::path_text;

/// The name under which a first login saves the cluster.
pub const DEFAULT_CLUSTER_NAME: &str = "default";
/// The client port that a login assumes.
pub const DEFAULT_PORT: u16 = 7400;

/// How a client reaches the cluster.
#[derive(Debug)]
pub struct Connection {
    pub account: String,
    pub is_first_account: bool,
    pub region: String,
    pub is_default_region: bool,
    /// A service's endpoints, separated by commas.
    pub endpoints: String,
    /// The endpoints of a first login, which learns the others.
    pub login_endpoints: String,
    pub ca_file: PathBuf,
    /// `None` if a login needs `ca_file`, because the nodes may not present their CA.
    pub ca_fingerprint: Option<String>,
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
    /// Returns the command for a first login. It works in POSIX shells, `cmd` and PowerShell.
    pub fn login_command(&self, login: Login<'_>) -> String {
        let mut words = vec!["conclave login".to_owned()];
        if matches!(login, Login::AccessKey) {
            words.push(format!("--cluster {DEFAULT_CLUSTER_NAME} --endpoints {}", quoted(&self.login_endpoints)));
        } else {
            words.push(quoted(&self.login_hosts().join(",")));
        }
        words.push(match &self.ca_fingerprint {
            Some(fingerprint) => format!("--ca-fingerprint {fingerprint}"),
            None => format!("--ca {}", quoted(&path_text(&self.ca_file))),
        });
        if !self.is_default_region {
            words.push(format!("--region {}", self.region));
        }
        if !self.is_first_account && !matches!(login, Login::AccessKey) {
            words.push(format!("--account {}", self.account));
        }
        if let Login::Password(user) = login {
            let separator = if user.starts_with('-') { '=' } else { ' ' };
            words.push(format!("--user{separator}{}", quoted(user)));
        }
        words.join(" ")
    }

    /// Returns the option that selects the saved login, whatever name it has.
    pub fn cluster_option(&self) -> String {
        format!("--cluster {}", quoted(self.login_hosts()[0]))
    }

    fn login_hosts(&self) -> Vec<&str> {
        let suffix = format!(":{DEFAULT_PORT}");
        self.login_endpoints.split(',').map(|address| address.strip_suffix(&suffix).unwrap_or(address)).collect()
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

/// Uses double quotes where possible, because `cmd` has no others. PowerShell interprets commas and a leading `@`.
fn quoted(word: &str) -> String {
    if word.contains(['"', '$', '`', '!']) {
        return types::shell::quoted(word);
    }
    let is_plain = word.chars().all(|character| character.is_ascii_alphanumeric() || "-_./:@".contains(character));
    if is_plain && !word.starts_with('@') { word.to_owned() } else { format!("\"{word}\"") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn login_command_names_only_what_differs_from_the_defaults() {
        let cluster = Connection {
            account: "210987654321".to_owned(),
            is_first_account: true,
            region: "eu-1".to_owned(),
            is_default_region: true,
            endpoints: String::new(),
            login_endpoints: "secrets.example.com:7400".to_owned(),
            ca_file: "ca.pem".into(),
            ca_fingerprint: Some("sha256:4f0c".to_owned()),
            aws_url: String::new(),
        };
        let line = "conclave login secrets.example.com --ca-fingerprint sha256:4f0c";
        assert_eq!(cluster.login_command(Login::SingleSignOn), line);
        assert_eq!(cluster.login_command(Login::Password("anna")), format!("{line} --user anna"));

        let tenant = Connection {
            is_first_account: false,
            is_default_region: false,
            login_endpoints: "[::1]:7400,b:1".to_owned(),
            ca_fingerprint: None,
            ..cluster
        };
        assert_eq!(
            tenant.login_command(Login::Password("@a")),
            r#"conclave login "[::1],b:1" --ca ca.pem --region eu-1 --account 210987654321 --user "@a""#
        );
    }
}
