//! Looks up the audit events for secret reads with the AWS SDK for Rust, page by page, and prints JSON.
#![expect(clippy::print_stdout, reason = "the test reads the output")]

use aws_config::BehaviorVersion;
use aws_sdk_cloudtrail::Client;
use aws_sdk_cloudtrail::types::{Event, LookupAttribute, LookupAttributeKey};
use serde_json::json;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let client = Client::new(&aws_config::load_defaults(BehaviorVersion::latest()).await);
    let reads = LookupAttribute::builder().attribute_key(LookupAttributeKey::EventName);
    let reads = reads.attribute_value("GetSecretValue").build()?;
    let pages = client.lookup_events().lookup_attributes(reads).into_paginator().page_size(2);
    let events = pages.items().send().collect::<Result<Vec<_>, _>>().await?;
    println!("{}", json!({ "ids": events.iter().map(Event::event_id).collect::<Vec<_>>() }));
    Ok(())
}
