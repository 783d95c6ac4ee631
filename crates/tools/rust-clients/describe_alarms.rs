//! Lists alarm names with the AWS SDK for Rust, page by page, and prints JSON.
#![expect(clippy::print_stdout, reason = "the test reads the output")]

use aws_config::BehaviorVersion;
use aws_sdk_cloudwatch::Client;
use aws_sdk_cloudwatch::types::MetricAlarm;
use serde_json::json;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let client = Client::new(&aws_config::load_defaults(BehaviorVersion::latest()).await);
    let pages = client.describe_alarms().into_paginator().page_size(2).send().try_collect().await?;
    let alarms = pages.iter().flat_map(|page| page.metric_alarms.iter().flatten());
    println!("{}", json!(alarms.map(MetricAlarm::alarm_name).collect::<Vec<_>>()));
    Ok(())
}
