//! Finds the settings for `conclave import vault`, in the places where the `vault` and `bao` commands look.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use import::Entry;
use import::source::Server;
use import::source::vault::{Origin, Selection, Vault};
use net::Proxies;
use types::report::Usage;
use zeroize::Zeroizing;

use super::args::VaultArgs;
use super::{warn_if_insecure, with_progress, with_source_hint};
use crate::connection::Environment;
use crate::input::{read_certificates, read_key_pair};

const HINTS: [(&str, &str); 2] = [
    (
        "invalid peer certificate",
        "set VAULT_CACERT to the server's CA, and VAULT_TLS_SERVER_NAME if its certificate has another name; \
         VAULT_SKIP_VERIFY is not supported",
    ),
    ("received fatal alert", "if the server requires a client certificate, set VAULT_CLIENT_CERT and VAULT_CLIENT_KEY"),
];

pub(super) async fn read(args: &VaultArgs) -> anyhow::Result<(Vec<Entry>, Origin)> {
    let environment = Environment::from_process();
    let variables = Variables::new(args.address.as_deref(), &|name| environment.text(name));
    let server = variables.server(args.address.as_deref())?;
    warn_if_insecure(&server);
    let token = variables.token(environment.path(platform::System::CURRENT.home_variable()))?;
    let vault = Vault::new(&server, token.trim(), variables.text("NAMESPACE").as_deref())?;
    let prefix = args.scope.prefix.as_deref().unwrap_or_default();
    let selection = Selection { mount: &args.mount, prefix, versions: args.versions.into() };
    let entries = with_progress("Reading", async |progress| vault.read(selection, progress).await).await;
    entries.map_err(|error| with_source_hint(error, &HINTS))
}

/// The environment variables of Vault and OpenBao.
struct Variables {
    /// In order of precedence.
    prefixes: &'static [&'static str],
}

impl Variables {
    /// If the variables describe two servers, selects those of the source, so that it never gets the other's token.
    fn new(address: Option<&str>, variable: &dyn Fn(&str) -> Option<String>) -> Self {
        let normalize = |url: &str| url.trim().trim_end_matches('/').to_owned();
        let [vault, bao] = ["VAULT_ADDR", "BAO_ADDR"].map(|name| variable(name).as_deref().map(normalize));
        let address = address.map(normalize).or_else(|| vault.clone()).or_else(|| bao.clone());
        let prefixes: &[&str] = match (vault, bao) {
            (_, None) => &["VAULT_", "BAO_"],
            (_, bao) if bao != address => &["VAULT_"],
            (vault, _) if vault.is_some() && vault != address => &["BAO_"],
            _ => &["BAO_", "VAULT_"],
        };
        Self { prefixes }
    }

    fn text(&self, suffix: &str) -> Option<String> {
        self.prefixes.iter().find_map(|prefix| Environment::from_process().text(&format!("{prefix}{suffix}")))
    }

    fn server(&self, address: Option<&str>) -> anyhow::Result<Server> {
        let url = address.map(str::to_owned).or_else(|| self.text("ADDR"));
        let url = url.ok_or_else(|| Usage("no Vault address: pass --address or set VAULT_ADDR".to_owned()))?;
        let identity = match (self.text("CLIENT_CERT"), self.text("CLIENT_KEY")) {
            (Some(certificate), Some(key)) => Some(read_key_pair(Path::new(&certificate), Path::new(&key))?),
            (None, None) => None,
            _ => return Err(Usage("set both VAULT_CLIENT_CERT and VAULT_CLIENT_KEY, or neither".to_owned()).into()),
        };
        Ok(Server {
            url,
            ca: self.ca()?,
            identity,
            tls_name: self.text("TLS_SERVER_NAME"),
            proxies: Proxies::from_env(),
        })
    }

    fn ca(&self) -> anyhow::Result<Option<String>> {
        if let Some(file) = self.text("CACERT") {
            return read_certificates(Path::new(&file)).map(Some);
        }
        if let Some(pem) = self.text("CACERT_BYTES") {
            return Ok(Some(pem));
        }
        self.text("CAPATH").map(|directory| read_ca_directory(Path::new(&directory))).transpose()
    }

    fn token(&self, home: Option<PathBuf>) -> anyhow::Result<Zeroizing<String>> {
        let file = home.map(|home| home.join(".vault-token")).filter(|file| file.exists());
        let token = match (self.text("TOKEN"), file) {
            (Some(token), _) => Zeroizing::new(token),
            (None, Some(file)) => Zeroizing::new(files::read_text(&file)?),
            (None, None) => Zeroizing::default(),
        };
        ensure!(!token.trim().is_empty(), Usage("no Vault token: set VAULT_TOKEN or run `vault login`".to_owned()));
        Ok(token)
    }
}

fn read_ca_directory(directory: &Path) -> anyhow::Result<String> {
    let mut pem = String::new();
    for entry in fs::read_dir(directory).with_context(|| format!("cannot read {}", directory.display()))? {
        let path = entry?.path();
        if path.is_file() {
            pem += &read_certificates(&path)?;
        }
    }
    Ok(pem)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_of_another_server_are_ignored() {
        let prefixes = |address: Option<&str>, vault: Option<&str>, bao: Option<&str>| {
            let variable = |name: &str| if name == "VAULT_ADDR" { vault } else { bao }.map(str::to_owned);
            Variables::new(address, &variable).prefixes
        };
        assert_eq!(prefixes(Some("v"), None, None), ["VAULT_", "BAO_"]);
        assert_eq!(prefixes(None, None, Some("b")), ["BAO_", "VAULT_"]);
        assert_eq!(prefixes(None, Some("v"), Some("b")), ["VAULT_"]);
        assert_eq!(prefixes(Some("b/"), Some("v"), Some("b")), ["BAO_"]);
    }
}
