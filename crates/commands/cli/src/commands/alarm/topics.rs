//! The topics that alarms notify, and their subscriptions.

use anyhow::Context;
use client::Client;
use client::alarms::{CreateTopicRequest, ListSubscriptionsRequest, SubscribeRequest, UnsubscribeRequest};
use serde_json::{Value, json};
use types::report::Usage;
use types::shell::quoted;

use super::print_list;
use crate::output::Output;
use crate::prompt;

pub(super) async fn subscribe(client: &Client, topic: String, endpoint: String, output: Output) -> anyhow::Result<()> {
    let endpoint = match endpoint.as_str() {
        "-" => prompt::line("Endpoint (not shown): ")?.context("no endpoint on stdin")?.trim().to_owned(),
        url if has_password(url) => {
            return Err(Usage("the URL contains a password: pass `-`, and enter it on stdin".to_owned()).into());
        }
        _ => endpoint,
    };
    let protocol = match endpoint.split_once("://") {
        Some(("https", _)) => "https",
        None if endpoint.contains('@') => "email",
        _ => return Err(Usage("the endpoint must be an email address or an https:// URL".to_owned()).into()),
    };
    let topics = client.topics();
    let topic_arn = topics.create_topic(CreateTopicRequest { name: topic, ..Default::default() }).await?.topic_arn;
    let request = SubscribeRequest {
        topic_arn: topic_arn.clone(),
        protocol: protocol.to_owned(),
        endpoint,
        ..Default::default()
    };
    let arn = topics.subscribe(request).await?.subscription_arn;
    output.print_done(&json!({ "TopicArn": topic_arn, "SubscriptionArn": arn }), &format!("subscribed: {arn}"), &arn)
}

fn has_password(url: &str) -> bool {
    let authority = url.split_once("://").and_then(|(_, rest)| rest.split('/').next());
    authority.is_some_and(|authority| authority.contains('@'))
}

pub(super) async fn unsubscribe(client: &Client, subscription_arn: String, output: Output) -> anyhow::Result<()> {
    client.topics().unsubscribe(UnsubscribeRequest { subscription_arn }).await?;
    output.print_done(&json!({}), "unsubscribed", "")
}

pub(super) async fn list(client: &Client, output: Output) -> anyhow::Result<()> {
    let all = subscriptions(client).await?;
    let columns = [("ENDPOINT", "Endpoint"), ("SUBSCRIPTION", "SubscriptionArn")];
    print_list(&json!({ "Subscriptions": all }), &all, columns, output)
}

/// Resolves a topic's name to its ARN. Fails if nobody would receive its notifications.
pub(super) async fn resolve(client: &Client, topic: String) -> anyhow::Result<String> {
    if topic.starts_with("arn:") {
        return Ok(topic);
    }
    let all = subscriptions(client).await?;
    let mut arns = all.iter().filter_map(|subscription| subscription["TopicArn"].as_str());
    arns.find(|arn| arn.rsplit(':').next() == Some(topic.as_str())).map(str::to_owned).with_context(|| {
        format!("the topic {topic} has no subscriptions: run `conclave alarm subscribe {} ENDPOINT`", quoted(&topic))
    })
}

async fn subscriptions(client: &Client) -> anyhow::Result<Vec<Value>> {
    let mut all = Vec::new();
    let mut next_token = None;
    loop {
        let page = client.topics().list_subscriptions(ListSubscriptionsRequest { next_token }).await?;
        all.extend(page.subscriptions.iter().map(|it| {
            json!({
                "SubscriptionArn": it.subscription_arn,
                "TopicArn": it.topic_arn,
                "Protocol": it.protocol,
                "Endpoint": it.endpoint,
            })
        }));
        next_token = page.next_token;
        if next_token.is_none() {
            return Ok(all);
        }
    }
}
