//! Unauthenticated traffic takes little space in the audit trail. Eviction itself is tested in the `audit` crate, since
//! even the smallest trail on a real node takes minutes to fill.

use std::collections::BTreeMap;

use testkit::{Cluster, WAIT_TIMEOUT, until};

const REQUESTS: u64 = 400;
/// The per-second limit on individual records for one address, plus one summary record for each of the two errors.
const RECORDS_PER_SECOND: usize = 50 + 2;

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unknown_keys_are_summarized_with_exact_counts() {
    let cluster = Cluster::start(1).unwrap();
    let root = cluster.signed(1).unwrap();
    let mut connection = root.connect().await.unwrap();
    for number in 0..REQUESTS {
        if !connection.is_open() {
            connection = root.connect().await.unwrap();
        }
        let client = root.with_key(&format!("AKIA{number:016}"), "invented");
        let request = client.sign(client.request("ListSecrets", "{}"), std::time::SystemTime::now()).unwrap();
        connection.send(request).await.unwrap();
    }

    let lookup = ["audit", "lookup", "--error", "*", "--max-items", "1000", "--output", "json"];
    let events = until("all requests to be counted", WAIT_TIMEOUT, || {
        let events = cluster.conclave(lookup).run()?.json()?["events"].as_array().unwrap().clone();
        let counted: u64 = events.iter().map(|event| event["additionalEventData"]["count"].as_u64().unwrap_or(1)).sum();
        Ok((counted == REQUESTS).then_some(events))
    });
    let mut by_second = BTreeMap::<String, usize>::new();
    for event in events.unwrap() {
        *by_second.entry(event["eventTime"].to_string()).or_default() += 1;
    }
    assert!(by_second.values().all(|records| *records <= RECORDS_PER_SECOND), "{by_second:?}");
    assert!(cluster.get(1, "/metrics").await.unwrap().1.contains("\nconclave_audit_evicted_records 0\n"));
}
