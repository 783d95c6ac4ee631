//! `conclave env`: the variables that point all tools in a shell at the same endpoints.

use std::collections::BTreeMap;

use clap::ValueEnum;
use env_file::Format;
use http::uri::Authority;
use types::report::Usage;
use types::shell::quoted;

use crate::connection::sourced_env::SOURCED_ENDPOINTS;
use crate::connection::{CLUSTER, Environment};
use crate::output::Output;

/// These override `AWS_ENDPOINT_URL`, so they must follow it if they are set.
const SERVICE_ENDPOINTS: [&str; 3] =
    ["AWS_ENDPOINT_URL_SECRETS_MANAGER", "AWS_ENDPOINT_URL_KMS", "AWS_ENDPOINT_URL_IAM"];

#[derive(Clone, Copy, Debug, Default, ValueEnum)]
pub enum Syntax {
    /// For a POSIX shell.
    #[default]
    Shell,
    /// For PowerShell.
    Powershell,
}

pub fn run(endpoints: &str, syntax: Syntax, output: Output) -> anyhow::Result<()> {
    let variables = variables(endpoints, Environment::from_process())?;
    output.print(&variables, |out| match syntax {
        Syntax::Shell => {
            variables.iter().try_for_each(|(name, value)| writeln!(out, "export {name}={}", quoted(value)))?;
            writeln!(out, "unset {SOURCED_ENDPOINTS} {CLUSTER}")
        }
        Syntax::Powershell => {
            let script = Format::PowerShell.write(variables.iter().map(|(name, value)| (*name, value.as_str())));
            out.write_all(script.map_err(std::io::Error::other)?.as_bytes())?;
            writeln!(out, "$env:{SOURCED_ENDPOINTS} = $null\n$env:{CLUSTER} = $null")
        }
    })
}

fn variables(endpoints: &str, environment: Environment<'_>) -> Result<BTreeMap<&'static str, String>, Usage> {
    let addresses: Vec<&str> = endpoints.split(',').map(str::trim).collect();
    if !addresses.iter().copied().all(is_address) {
        return Err(Usage("--endpoints must be HOST:PORT addresses, separated by commas".to_owned()));
    }
    let mut variables = BTreeMap::from([("CONCLAVE_ENDPOINTS", addresses.join(","))]);
    let overrides = SERVICE_ENDPOINTS.into_iter().filter(|name| environment.text(name).is_some());
    for name in overrides.chain(["AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_STS"]) {
        variables.insert(name, format!("https://{}", addresses[0]));
    }
    Ok(variables)
}

fn is_address(text: &str) -> bool {
    !text.contains('@') && text.parse::<Authority>().is_ok_and(|it| !it.host().is_empty() && it.port().is_some())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::connection::tests::Home;

    #[test]
    fn aws_tools_get_the_first_endpoint() {
        Home::new(&[(SERVICE_ENDPOINTS[0], "https://production")]).with(|environment| {
            let mut set = variables("[::1]:1, b:2", environment).unwrap();
            assert_eq!(set.remove("CONCLAVE_ENDPOINTS").unwrap(), "[::1]:1,b:2");
            assert_eq!(Vec::from_iter(set.into_values()), ["https://[::1]:1"; 3]);
            for invalid in ["", "a", ":1", "a:1,", "https://a:1", "user:password@a:1"] {
                assert!(variables(invalid, environment).is_err(), "{invalid}");
            }
        });
    }
}
