//! `conclave probe`: a readiness check for containers, whose image has no HTTP client.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use cli::commands::block_on;
use cli::input::read_certificates;
use cli::output::Output;
use net::{FetchError, FetchRequest, Trust};

const TIMEOUT: Duration = Duration::from_secs(3);
const RESPONSE_BYTES: usize = 1_024;

#[derive(Debug, Args)]
pub struct ProbeArgs {
    /// The node's client address. The host must be in the node's certificate.
    #[arg(value_name = "HOST:PORT", default_value = "127.0.0.1:7400")]
    address: String,
    /// CA certificates for verifying the node (PEM).
    #[arg(long, env = "CONCLAVE_CA", value_name = "FILE")]
    ca: PathBuf,
}

pub fn run(args: &ProbeArgs, output: Output) -> anyhow::Result<()> {
    let address = &args.address;
    let ca = read_certificates(&args.ca)?;
    let url = format!("https://{address}/readyz");
    let request = FetchRequest {
        address: &url,
        trust: Trust::Authorities(&ca),
        bearer: None,
        message: None,
        max_bytes: RESPONSE_BYTES,
        limit: TIMEOUT,
    };
    block_on(Box::pin(async {
        net::fetch(&request, net::Route::default()).await.map_err(|error| {
            let problem = match &error {
                FetchError::Status(status) if status.is_server_error() => {
                    format!("the node at {address} is not ready; it may be sealed or have no quorum")
                }
                _ => format!("cannot check the node at {address}"),
            };
            anyhow::Error::new(error).context(problem)
        })
    }))?;
    output.print(&serde_json::json!({ "address": address, "ready": true }), |out| writeln!(out, "ready"))
}
