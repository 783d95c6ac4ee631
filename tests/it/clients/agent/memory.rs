//! Measures the agent's memory use. `tests/benchmarks.md` has the command that runs this.

use std::fs;

use client::CreateSecret;
use testkit::Cluster;
use tokio::task::JoinSet;

use super::as_root;
use crate::support::agent::Agent;

const SECRETS: usize = 1_000;
const VALUE_BYTES: usize = 4_096;
const WRITERS: usize = 20;
const TARGET_BYTES: u64 = 40_000_000;

/// Returns a field of the process's status, in bytes.
fn status_bytes(pid: u32, field: &str) -> u64 {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    let kibibytes = status.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(':')?.strip_suffix("kB"));
    kibibytes.unwrap().trim().parse::<u64>().unwrap() << 10
}

#[ignore = "cluster, release-build"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn thousand_secrets_fit_in_40_mb() {
    let cluster = Cluster::start(1).unwrap();
    let mut writers = JoinSet::new();
    for writer in 0..WRITERS {
        let client = cluster.client().unwrap();
        writers.spawn(async move {
            for number in (writer..SECRETS).step_by(WRITERS) {
                let request = CreateSecret::new(format!("app/{number}")).secret_string("v".repeat(VALUE_BYTES));
                client.create_secret(request).await.unwrap();
            }
        });
    }
    writers.join_all().await;

    let agent = Agent::start(as_root(&cluster), "prefetch = ['app/']");
    agent.wait_until_ready();
    for number in (0..SECRETS).cycle().take(10 * SECRETS) {
        assert_eq!(agent.get(&format!("/v1/app/{number}")).field("SecretString").len(), VALUE_BYTES);
    }
    assert_eq!(agent.metric("cache_entries"), SECRETS as u64);
    let [resident, anonymous, peak] = ["VmRSS", "RssAnon", "VmHWM"].map(|field| status_bytes(agent.pid(), field));
    let megabytes = |bytes| bytes as f64 / 1e6;
    println!(
        "RSS {:.1} MB, anonymous {:.1} MB, peak RSS {:.1} MB",
        megabytes(resident),
        megabytes(anonymous),
        megabytes(peak)
    );
    assert!(resident < TARGET_BYTES, "the target applies to a release build");
}
