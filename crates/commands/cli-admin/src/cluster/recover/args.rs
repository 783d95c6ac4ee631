//! Arguments of `conclave cluster recover`.

use std::path::PathBuf;

use clap::Args;

use crate::backup::keyring::NodeUnsealArgs;

#[derive(Debug, Args)]
pub struct RecoverArgs {
    /// Configuration file of the stopped node. Its keyfile and PKCS#11 token are used to unseal the node's data.
    #[arg(long, value_name = "FILE")]
    pub(crate) config: PathBuf,
    /// Carry out the plan with this code. Refused if anything has changed since the plan was printed.
    #[arg(long, value_name = "CODE", value_parser = parse_code)]
    pub(crate) apply: Option<u32>,
    /// Revoke all credentials, so that any revoked in the lost part of the log do not become valid again. Deactivates
    /// access keys and MFA devices, and removes passwords, certificate bindings and the client IDs of identity
    /// providers. Each account keeps one root certificate.
    #[arg(long)]
    pub(crate) revoke_credentials: bool,
    /// Root certificate that an account keeps with --revoke-credentials; repeat for other accounts [default: each
    /// account's oldest root certificate binding].
    #[arg(long = "keep-root-certificate", value_name = "URI", requires = "revoke_credentials")]
    pub(crate) kept_root_certificates: Vec<String>,
    /// Client CA that --revoke-credentials keeps (repeatable): the first one in a file, or a fingerprint. All others are
    /// removed [default: the only one].
    #[arg(long = "keep-client-ca", value_name = "CA", requires = "revoke_credentials")]
    pub(crate) kept_client_cas: Vec<PathBuf>,
    #[command(flatten)]
    pub(crate) unseal: NodeUnsealArgs,
}

impl RecoverArgs {
    /// Formats a plan's code as `--apply` accepts it.
    pub(crate) fn format_code(code: u32) -> String {
        format!("{:04x}-{:04x}", code >> 16, code & 0xffff)
    }
}

fn parse_code(text: &str) -> Result<u32, String> {
    let code = u32::from_str_radix(&text.replacen('-', "", 1), 16).ok();
    let code = code.filter(|code| RecoverArgs::format_code(*code).eq_ignore_ascii_case(text));
    code.ok_or_else(|| "expected the code that the command prints without --apply, such as 7f3a-9c21".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_printed_codes_parse() {
        for code in [0, 0x7f3a_9c21, u32::MAX] {
            assert_eq!(parse_code(&RecoverArgs::format_code(code)), Ok(code));
        }
        for text in ["", "yes", "7f3a9c21", "+f3a-9c21", "7f3a-9c210"] {
            assert!(parse_code(text).is_err(), "{text}");
        }
    }
}
