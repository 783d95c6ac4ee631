//! Shell environment files that point the `conclave` command and the AWS tools at a cluster.
//!
//! `init` writes `operator/env`. Each `issue-node` adds a node to it, and `cluster remove-node` removes one if the
//! operator directory is available. Nodes that join with a token are added by `super::members`.

use cli::connection::sourced_env::{SOURCED_ENDPOINTS, value};
use cli::operator_dir::OperatorDir;
use files::Access;
use types::AccessKeyId;
use types::shell::{path_text, quoted};
use zeroize::Zeroizing;

use super::Credentials;

const ACCESS_KEY_ID: &str = "AWS_ACCESS_KEY_ID";
const SECRET_ACCESS_KEY: &str = "AWS_SECRET_ACCESS_KEY";
const AWS_ENDPOINT_URL: &str = "AWS_ENDPOINT_URL";
/// The AWS SDK for Go ignores `AWS_ENDPOINT_URL` when it assumes a role. This line follows all others that set that
/// variable, so that an operator has only one address to edit.
const STS_LINE: &str = "export AWS_ENDPOINT_URL_STS=\"${AWS_ENDPOINT_URL}\"\n";
const CONCLAVE_ENDPOINTS: &str = "CONCLAVE_ENDPOINTS";
/// Introduces the commented-out endpoints of the other nodes.
const ALTERNATIVES: &str = "# AWS tools accept only one endpoint. If that node is down, use another:";

/// Shell code that locates the files relative to `env`, in case the directory was moved or copied. Only bash and zsh
/// expose the path of a sourced file; other shells use the absolute paths that precede this code.
const RELOCATION_SCRIPT: &str = r#"
# The same files, where this directory lies now: bash and zsh know it, other shells go by the paths above.
_conclave=
if [ -n "${BASH_VERSION-}" ]; then _conclave=${BASH_SOURCE-}
elif [ -n "${ZSH_VERSION-}" ]; then eval '_conclave=${(%):-%x}'; fi
if [ -n "$_conclave" ] && _conclave=$(CDPATH= cd -- "$(dirname -- "$_conclave")" > /dev/null && pwd) &&
    [ -f "$_conclave/client-ca.pem" ]; then
  AWS_CA_BUNDLE=$_conclave/client-ca.pem
  NODE_EXTRA_CA_CERTS=$_conclave/client-ca.pem
  CONCLAVE_CA=$_conclave/client-ca.pem
  CONCLAVE_CERT=$_conclave/root.pem
  CONCLAVE_KEY=$_conclave/root.key
fi
unset _conclave
"#;

/// Rewrites the operator's `env` file to list the nodes that have been issued and not removed.
///
/// `credentials` is set for a new cluster; otherwise the file keeps its existing access key. An AWS endpoint URL that
/// does not belong to a node, such as a load balancer's, is also kept.
pub(crate) fn write(operator: &OperatorDir, credentials: Option<&Credentials>) -> anyhow::Result<()> {
    let (cluster, _) = operator.read_cluster()?;
    let operator = OperatorDir(std::path::absolute(&operator.0)?);
    // The file may hold the only copy of root's access key, so it must not be replaced if it cannot be read.
    let old = Zeroizing::new(if operator.env().exists() { files::read_text(&operator.env())? } else { String::new() });
    let mut text = match credentials {
        Some(credentials) => key_lines(credentials),
        None => read_key(&old).as_ref().map(key_lines).unwrap_or_default(),
    };
    let endpoints = super::issue_node::issued_addresses(&operator)?;
    let ca = path_text(&operator.client_ca());
    let region = cluster.regions.first().map_or("us-east-1", String::as_str);
    let mut export = |name: &str, value: &str| push_line(&mut text, name, value);
    export("AWS_REGION", region);
    export("AWS_DEFAULT_REGION", region);
    export("AWS_CA_BUNDLE", &ca);
    export("NODE_EXTRA_CA_CERTS", &ca);
    export("AWS_EC2_METADATA_DISABLED", "true");
    if let Some(first) = endpoints.first() {
        export(AWS_ENDPOINT_URL, custom_endpoint_url(&old).unwrap_or(&url(first)));
        export(CONCLAVE_ENDPOINTS, &endpoints.join(","));
        export(SOURCED_ENDPOINTS, &endpoints.join(","));
    }
    export("CONCLAVE_CA", &ca);
    export("CONCLAVE_CERT", &path_text(&operator.root_certificate()));
    export("CONCLAVE_KEY", &path_text(&operator.root_key()));
    push_alternatives(&mut text, &endpoints);
    push_sts_endpoint(&mut text);
    text.push_str(RELOCATION_SCRIPT);
    files::replace(&operator.env(), Access::Private, text.as_bytes())
}

/// Updates only the node addresses in an existing `env` file, and keeps whatever else the operator has put there.
pub(super) fn update_endpoints(operator: &OperatorDir) -> anyhow::Result<()> {
    let old = Zeroizing::new(files::read_text(&operator.env())?);
    let text = with_endpoints(&old, &super::issue_node::issued_addresses(operator)?);
    files::replace(&operator.env(), Access::Private, text.as_bytes())
}

fn with_endpoints(old: &str, endpoints: &[String]) -> Zeroizing<String> {
    let Some(first) = endpoints.first() else { return Zeroizing::new(old.to_owned()) };
    let alternative = format!("# export {AWS_ENDPOINT_URL}=");
    let mut text = Zeroizing::new(String::new());
    for line in old.lines().filter(|line| value(line, SOURCED_ENDPOINTS).is_none()) {
        if value(line, CONCLAVE_ENDPOINTS).is_some() {
            push_line(&mut text, CONCLAVE_ENDPOINTS, &endpoints.join(","));
            push_line(&mut text, SOURCED_ENDPOINTS, &endpoints.join(","));
            push_alternatives(&mut text, endpoints);
        } else if value(line, AWS_ENDPOINT_URL).is_some() && custom_endpoint_url(old).is_none() {
            push_line(&mut text, AWS_ENDPOINT_URL, &url(first));
        } else if line != ALTERNATIVES && !line.starts_with(&alternative) {
            text.extend([line, "\n"]);
        }
    }
    // A file that was written before any node was issued has no endpoints yet.
    if value(old, CONCLAVE_ENDPOINTS).is_none() {
        if value(old, AWS_ENDPOINT_URL).is_none() {
            push_line(&mut text, AWS_ENDPOINT_URL, &url(first));
        }
        push_line(&mut text, CONCLAVE_ENDPOINTS, &endpoints.join(","));
        push_line(&mut text, SOURCED_ENDPOINTS, &endpoints.join(","));
    }
    push_sts_endpoint(&mut text);
    text
}

/// Returns whether `env` needs an update even if the nodes have not changed, because an earlier release wrote it.
pub(super) fn is_outdated(operator: &OperatorDir) -> bool {
    files::read_text(&operator.env()).map(Zeroizing::new).is_ok_and(|text| lacks_sts_endpoint(&text))
}

/// Any mention counts, so that an operator can change the line or comment it out.
fn lacks_sts_endpoint(text: &str) -> bool {
    value(text, AWS_ENDPOINT_URL).is_some() && !text.contains("AWS_ENDPOINT_URL_STS")
}

fn push_sts_endpoint(text: &mut String) {
    if lacks_sts_endpoint(text) {
        text.push_str(STS_LINE);
    }
}

fn push_alternatives(text: &mut String, endpoints: &[String]) {
    if endpoints.len() > 1 {
        text.extend([ALTERNATIVES, "\n"]);
    }
    for other in endpoints.iter().skip(1) {
        text.push_str(&format!("# export {AWS_ENDPOINT_URL}={}\n", url(other)));
    }
}

fn url(address: &str) -> String {
    format!("https://{address}")
}

/// Returns the AWS endpoint URL if the operator has changed it to something other than a node's address.
fn custom_endpoint_url(text: &str) -> Option<&str> {
    let nodes = value(text, CONCLAVE_ENDPOINTS)?;
    value(text, AWS_ENDPOINT_URL).filter(|chosen| nodes.split(',').all(|node| url(node) != *chosen))
}

/// Parses the access key that [`key_lines`] wrote at the start of a file.
pub(crate) fn read_key(text: &str) -> Option<Credentials> {
    Some(Credentials {
        access_key_id: AccessKeyId::parse(value(text, ACCESS_KEY_ID)?)?,
        secret_access_key: Zeroizing::new(value(text, SECRET_ACCESS_KEY)?.to_owned()),
    })
}

pub(crate) fn key_lines(credentials: &Credentials) -> Zeroizing<String> {
    let mut text = Zeroizing::new(String::new());
    push_line(&mut text, ACCESS_KEY_ID, credentials.access_key_id.as_str());
    push_line(&mut text, SECRET_ACCESS_KEY, &credentials.secret_access_key);
    text
}

pub(crate) fn push_line(text: &mut String, name: &str, value: &str) {
    for part in ["export ", name, "=", &quoted(value), "\n"] {
        text.push_str(part);
    }
}

#[cfg(test)]
mod tests {
    use std::path::{Path, PathBuf};
    use std::process::Command;

    use types::NodeId;

    use super::*;
    use crate::operator::issue_node::tests::{operator, options};
    use crate::operator::{issue_node, mark_node_removed};

    /// Returns the variable's value after `shell` has sourced the file.
    fn sourced(shell: &str, env: &Path, name: &str) -> String {
        let script = format!(". \"$0\" && printf %s \"${name}\"");
        let output = Command::new(shell).args(["-euc", &script]).arg(env).env_clear().output().unwrap();
        assert!(output.status.success(), "{shell}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    }

    #[test]
    fn env_is_relocatable_and_lists_remaining_nodes() {
        let temp = tempfile::Builder::new().prefix("an operator's ").tempdir().unwrap();
        let operator = operator(temp.path());
        for id in 1..=3 {
            let mut options = options(id, "/d");
            options.addresses.client_advertise = format!("n{id}:7400");
            issue_node(&operator, &temp.path().join(id.to_string()), &options).unwrap();
        }
        write(&operator, None).unwrap();
        for shell in ["sh", "bash"] {
            let ca = sourced(shell, &operator.env(), "CONCLAVE_CA");
            assert_eq!(PathBuf::from(ca), operator.client_ca(), "{shell}");
            assert_eq!(sourced(shell, &operator.env(), CONCLAVE_ENDPOINTS), "n1:7400,n2:7400,n3:7400");
            assert_eq!(sourced(shell, &operator.env(), AWS_ENDPOINT_URL), "https://n1:7400");
        }
        assert_eq!(mark_node_removed(&operator.client_ca(), NodeId(1)).unwrap(), Some(operator.env()));
        assert_eq!(sourced("sh", &operator.env(), CONCLAVE_ENDPOINTS), "n2:7400,n3:7400");
        assert_eq!(sourced("sh", &operator.env(), AWS_ENDPOINT_URL), "https://n2:7400");

        // A load balancer's address is preserved.
        let text = files::read_text(&operator.env()).unwrap();
        let text = text.replace("AWS_ENDPOINT_URL=https://n2:7400", "AWS_ENDPOINT_URL=https://all:443");
        std::fs::write(operator.env(), text).unwrap();
        assert_eq!(mark_node_removed(&operator.client_ca(), NodeId(3)).unwrap(), Some(operator.env()));
        assert_eq!(sourced("sh", &operator.env(), AWS_ENDPOINT_URL), "https://all:443");
        assert_eq!(sourced("sh", &operator.env(), "AWS_ENDPOINT_URL_STS"), "https://all:443");

        let moved = OperatorDir(temp.path().join("moved"));
        std::fs::rename(&operator.0, &moved.0).unwrap();
        for (name, path) in [("CONCLAVE_CA", moved.client_ca()), ("CONCLAVE_KEY", moved.root_key())] {
            assert_eq!(PathBuf::from(sourced("bash", &moved.env(), name)), path);
        }
        // A CA file outside this operator directory changes nothing.
        assert_eq!(mark_node_removed(&temp.path().join("client-ca.pem"), NodeId(2)).unwrap(), None);
    }

    #[test]
    fn updating_the_endpoints_keeps_other_lines() {
        let own = "export AWS_SECRET_ACCESS_KEY=\"key\" # root\nexport CONCLAVE_CERT=/renewed/root.pem\n";
        let old = format!("{own}export AWS_ENDPOINT_URL=https://n1:1\nexport CONCLAVE_ENDPOINTS=n1:1\n");
        let grown = with_endpoints(&old, &["n2:1".to_owned(), "n1:1".to_owned()]);
        assert!(grown.starts_with(own));
        assert_eq!(value(&grown, CONCLAVE_ENDPOINTS), Some("n2:1,n1:1"));
        assert_eq!(value(&grown, AWS_ENDPOINT_URL), Some("https://n2:1"));
        assert_eq!(
            *with_endpoints(&grown, &["n1:1".to_owned()]),
            format!("{old}export {SOURCED_ENDPOINTS}=n1:1\n{STS_LINE}")
        );
    }

    #[test]
    fn unreadable_env_is_not_replaced() {
        let temp = tempfile::tempdir().unwrap();
        let operator = operator(temp.path());
        let latin1 = b"export AWS_SECRET_ACCESS_KEY=key\n# J\xfcrgen\n";
        std::fs::write(operator.env(), latin1).unwrap();
        assert!(write(&operator, None).is_err() && update_endpoints(&operator).is_err());
        assert_eq!(std::fs::read(operator.env()).unwrap(), latin1);
    }

    #[test]
    fn values_are_shell_quoted() {
        assert_eq!(quoted("https://127.0.0.1:7400"), "https://127.0.0.1:7400");
        assert_eq!(quoted("a b"), "'a b'");
        assert_eq!(quoted("it's"), "'it'\\''s'");
    }

    #[test]
    fn sts_endpoint_follows_an_edit_unless_it_has_its_own_value() {
        let temp = tempfile::tempdir().unwrap();
        let operator = OperatorDir(temp.path().to_owned());
        let released = "export AWS_ENDPOINT_URL=https://n1:1\nexport CONCLAVE_ENDPOINTS=n1:1\n";
        std::fs::write(operator.env(), released).unwrap();
        assert!(is_outdated(&operator));
        for (own, expected) in [("", "https://n2:1"), ("export AWS_ENDPOINT_URL_STS=https://own\n", "https://own")] {
            let updated = with_endpoints(&format!("{released}{own}"), &["n1:1".to_owned(), "n2:1".to_owned()]);
            std::fs::write(operator.env(), updated.replace("# export", "export")).unwrap();
            assert_eq!(sourced("sh", &operator.env(), "AWS_ENDPOINT_URL_STS"), expected);
            assert!(!is_outdated(&operator));
        }
    }
}
