//! The parts that come from the running cluster.

use std::ffi::OsStr;
use std::time::Duration;

use cli::connection::{Connection, ConnectionOptions};
use cli::input::read_certificates;
use futures_util::future::join_all;
use net::{FetchRequest, Trust};
use serde_json::Value;
use tokio::process::Command;

use super::part::{MAX_PART_BYTES, Part};

/// The files besides the health report, and their commands. None may print a secret's name, except in an ARN.
const COMMANDS: [(&str, &str); 8] = [
    ("status", "cluster status"),
    ("certificates", "cluster certificates"),
    ("settings", "cluster config get"),
    ("quotas", "cluster quotas"),
    ("seal", "operator seal-status"),
    ("joins", "cluster join-token list"),
    ("backups", "backup schedule show"),
    ("upgrade", "cluster upgrade status"),
];
/// The time between the two samples of the metrics, which together give rates.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(2);
const METRICS_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) async fn collect(options: &ConnectionOptions, connection: &Connection) -> Vec<Part> {
    let health_and_metrics = async {
        let health = run("health", "cluster health", options).await;
        let targets = metrics_targets(&health.text, connection);
        let samples = join_all(targets.iter().map(|(name, address)| sample_twice(name, address, connection))).await;
        (health, samples)
    };
    let others = join_all(COMMANDS.iter().map(|(name, words)| run(name, words, options)));
    let ((health, samples), others) = tokio::join!(health_and_metrics, others);
    std::iter::once(health).chain(others).chain(samples.into_iter().flatten()).collect()
}

async fn run(name: &str, words: &str, options: &ConnectionOptions) -> Part {
    let ConnectionOptions { cluster, endpoints, ca, cert, key, region, project, no_project } = options;
    let texts = [("--cluster", cluster), ("--endpoints", endpoints), ("--region", region)];
    let texts = texts.map(|(flag, value)| (flag, value.as_ref().map(OsStr::new)));
    let paths = [("--ca", ca), ("--cert", cert), ("--key", key), ("--project", project)]
        .map(|(flag, path)| (flag, path.as_ref().map(OsStr::new)));
    let given = texts.into_iter().chain(paths).filter_map(|(flag, value)| Some([OsStr::new(flag), value?]));
    let mut command = Command::new(platform::process::executable());
    command.args(words.split(' ')).args(["--output", "json"]).args(given.flatten());
    command.args(no_project.then_some("--no-project"));
    Part::from_command(&format!("cluster/{name}.json"), &format!("conclave {words}"), &mut command).await
}

/// Names the endpoints that the health report lists or, without a report, the configured ones.
fn metrics_targets(health: &str, connection: &Connection) -> Vec<(String, String)> {
    let report: Value = serde_json::from_str(health).unwrap_or_default();
    let endpoints: Vec<(Option<u64>, &str)> = match report["endpoints"].as_array() {
        Some(listed) => listed.iter().filter_map(|it| Some((it["node"].as_u64(), it["address"].as_str()?))).collect(),
        None => connection.endpoints.iter().flat_map(|listed| listed.split(',')).map(|it| (None, it.trim())).collect(),
    };
    let mut targets = Vec::<(String, String)>::new();
    for (node, address) in endpoints {
        let name = node.map(|id| format!("node-{id}")).filter(|name| targets.iter().all(|(taken, _)| taken != name));
        targets.push((name.unwrap_or_else(|| format!("endpoint-{}", targets.len() + 1)), address.to_owned()));
    }
    targets
}

async fn sample_twice(name: &str, address: &str, connection: &Connection) -> Vec<Part> {
    let url = format!("https://{address}/metrics");
    let first = Part::new(&format!("metrics/{name}-first.txt"), &url, sample(&url, connection).await);
    if first.text.is_empty() {
        return vec![first];
    }
    tokio::time::sleep(SAMPLE_INTERVAL).await;
    vec![first, Part::new(&format!("metrics/{name}-second.txt"), &url, sample(&url, connection).await)]
}

async fn sample(url: &str, connection: &Connection) -> anyhow::Result<String> {
    let ca = read_certificates(connection.endpoints_and_ca()?.1)?;
    let request = FetchRequest {
        address: url,
        trust: Trust::Authorities(&ca),
        bearer: None,
        message: None,
        max_bytes: MAX_PART_BYTES,
        limit: METRICS_TIMEOUT,
    };
    let body = Box::pin(net::fetch(&request, net::Route::default())).await?;
    Ok(format!("# Sampled at {:.3}\n{}", jiff::Timestamp::now(), String::from_utf8_lossy(&body)))
}
