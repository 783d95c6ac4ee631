//! The `env` file, which a shell sources to point the AWS SDKs and the `conclave` command at the dev cluster.

use anyhow::Context;
use cli::operator::Credentials;
use cli::operator::env::{key_lines, push_line, read_key};
use files::Access;
use types::shell::path_text;
use zeroize::Zeroizing;

use super::layout::Layout;
use super::options::SavedOptions;

/// Where Linux distributions keep the system's root certificates.
const SYSTEM_ROOTS: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

/// Writes `env` and the root certificate bundle.
pub(crate) fn write(layout: &Layout, remembered: &SavedOptions, credentials: &Credentials) -> anyhow::Result<()> {
    let operator = layout.operator();
    let client_ca = files::read_text(&operator.client_ca())?;
    files::replace(&layout.roots_file(), Access::Public, roots(&client_ca).as_bytes())?;

    let region = remembered.regions.first().map_or("us-east-1", String::as_str);
    let endpoint = remembered.ports.first().map_or_else(String::new, |p| format!("https://{}", p.client_addr()));
    let endpoints: Vec<String> = remembered.ports.iter().map(|p| p.client_addr().to_string()).collect();
    let (roots, ca) = (layout.roots_file(), operator.client_ca());
    let (certificate, key) = (operator.root_certificate(), operator.root_key());

    let mut text = key_lines(credentials);
    let mut export = |name: &str, value: &str| push_line(&mut text, name, value);
    export("AWS_REGION", region);
    export("AWS_DEFAULT_REGION", region);
    export("AWS_ENDPOINT_URL", &endpoint);
    export("AWS_CA_BUNDLE", &path_text(&ca));
    export("NODE_EXTRA_CA_CERTS", &path_text(&ca));
    export("SSL_CERT_FILE", &path_text(&roots));
    export("AWS_EC2_METADATA_DISABLED", "true");
    export("CONCLAVE_ENDPOINTS", &endpoints.join(","));
    export("CONCLAVE_CA", &path_text(&ca));
    export("CONCLAVE_CERT", &path_text(&certificate));
    export("CONCLAVE_KEY", &path_text(&key));
    files::replace(&layout.env_file(), Access::Private, text.as_bytes())
}

/// Saves the root access key.
pub(crate) fn save_credentials(layout: &Layout, credentials: &Credentials) -> anyhow::Result<()> {
    files::replace(&layout.credentials_file(), Access::Private, key_lines(credentials).as_bytes())
}

/// Loads the root access key of an earlier run. Clusters created by older versions have it only in `env`.
pub(crate) fn load_credentials(layout: &Layout) -> anyhow::Result<Credentials> {
    let files = [layout.credentials_file(), layout.env_file()];
    let found = files.iter().find_map(|path| read_key(&Zeroizing::new(std::fs::read_to_string(path).ok()?)));
    found.with_context(|| format!("{} no longer contains the root access key", files[0].display()))
}

fn roots(client_ca: &str) -> String {
    let system = SYSTEM_ROOTS.iter().find_map(|path| std::fs::read_to_string(path).ok());
    format!("{}{client_ca}", system.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use types::AccessKeyId;

    use super::*;

    #[test]
    fn root_access_key_round_trips() {
        let dir = tempfile::tempdir().unwrap();
        let layout = Layout::open(dir.path()).unwrap();
        assert!(load_credentials(&layout).is_err());
        for secret in ["plain", "a b$c\"d", "x/+="] {
            let credentials = Credentials {
                access_key_id: AccessKeyId::parse("test1").unwrap(),
                secret_access_key: Zeroizing::new(secret.to_owned()),
            };
            save_credentials(&layout, &credentials).unwrap();
            let read = load_credentials(&layout).unwrap();
            assert_eq!(read.access_key_id.as_str(), "test1");
            assert_eq!(*read.secret_access_key, secret);
        }
    }
}
