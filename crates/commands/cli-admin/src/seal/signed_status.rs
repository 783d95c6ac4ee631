//! Seal status requests for callers without a client certificate.

use cli::commands::{builder_for, connect};
use cli::connection::Connection;
use cli::connection::nodes::{NodeSealStatus, STATUS_TIMEOUT, mark_departed};
use cli::output::warn;
use client::raw::call_once;
use futures_util::future::join_all;
use proto::cluster::v1::SealStatusRequest;
use tonic::Status;

/// Asks the endpoints, and then the other members that they report.
pub(super) async fn discover(connection: &Connection) -> anyhow::Result<Vec<NodeSealStatus>> {
    builder_for(connection)?.anonymous().connect()?;
    if let Err(error) = connect(connection) {
        warn(&format!("only sealed nodes will respond: {error:#}"));
    }
    let listed = connection.endpoints_and_ca()?.0.split(',').map(str::trim).filter(|address| !address.is_empty());
    let mut replies = join_all(listed.map(|address| query(address, None, connection))).await;
    let statuses = replies.iter().filter_map(|reply| reply.status.as_ref().ok());
    let mut others: Vec<_> = statuses.flat_map(|status| status.members.clone()).collect();
    others.sort_by_key(|member| member.id);
    others.dedup_by_key(|member| member.id);
    others.retain(|member| replies.iter().all(|reply| reply.id != Some(member.id) && reply.address != member.address));
    replies.extend(join_all(others.iter().map(|member| query(&member.address, Some(member.id), connection))).await);
    mark_departed(&mut replies);
    Ok(replies)
}

/// `member` is set if another node has reported the address.
pub(super) async fn query(address: &str, member: Option<u64>, connection: &Connection) -> NodeSealStatus {
    let connection = Connection { endpoints: Some(address.to_owned()), ..connection.clone() };
    let request = async {
        let client = match connect(&connection) {
            Ok(client) => client,
            // Nobody can log in to a sealed cluster.
            Err(_) => builder_for(&connection)?.anonymous().connect()?,
        };
        anyhow::Ok(call_once(&client, SealStatusRequest {}, STATUS_TIMEOUT).await?.message)
    };
    let status = Box::pin(request).await.map_err(|error| match error.downcast_ref::<client::Error>() {
        Some(client::Error::Refused(refusal)) => Status::permission_denied(&refusal.message),
        Some(client::Error::Unavailable(attempt)) => Status::unavailable(attempt.why.to_string()),
        _ => Status::unavailable(error.root_cause().to_string()),
    });
    let id = status.as_ref().map_or(member, |status| Some(status.node));
    NodeSealStatus {
        address: address.to_owned(),
        id,
        was_found: member.is_some(),
        is_departed: false,
        outdated: None,
        status,
    }
}
