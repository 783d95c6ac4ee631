//! Tests of the ShredStatus RPC, which reports what remains of a destroyed key.

use service::api::cluster::ShredStatusInput;
use service::{KeyLifecycle, KeyRemains, ShredStatus};

use super::*;

/// Returns the fake's response to ShredStatus, or `None` for any other input. The key counts as destroyed once the
/// members have run a compaction.
pub(super) fn output(input: &dyn Any) -> Option<Box<dyn Output>> {
    let input: &ShredStatusInput = input.downcast_ref()?;
    let key = KeyId([1; 16]);
    if input.compact != Some(true) {
        let lifecycle = KeyLifecycle::Present { deletion_date: Some(Timestamp::from_millis(7)) };
        return Some(Box::new(ShredStatus { key, lifecycle, nodes: [].into() }));
    }
    let remains = KeyRemains { checkpoints: true, set_aside: 2, ..KeyRemains::default() };
    let nodes = [(NodeId(1), Ok(remains)), (NodeId(2), Err("request timed out".to_owned()))].into();
    let lifecycle = KeyLifecycle::Destroyed { at: Timestamp::from_millis(9), index: 40 };
    Some(Box::new(ShredStatus { key, lifecycle, nodes }))
}

async fn fetch_status(fake: &Fake, compact: bool) -> cluster_pb::ShredStatusResponse {
    let request = cluster_pb::ShredStatusRequest { key_id: "a-key".to_owned(), compact };
    ClusterClient::new(app(fake)).shred_status(request).await.unwrap().into_inner()
}

#[tokio::test]
async fn status_distinguishes_present_and_destroyed_keys() {
    let fake = Fake::new();
    let present = fetch_status(&fake, false).await;
    assert_eq!(fake.only_call().input, "ShredStatusInput { key_id: Some(\"a-key\"), compact: Some(false) }");
    assert_eq!((present.deletion_ms, present.destroyed_ms, present.gone), (Some(7), None, Some(false)));

    let destroyed = fetch_status(&fake, true).await;
    assert_eq!((destroyed.destroyed_ms, destroyed.destroyed_index, destroyed.deletion_ms), (Some(9), Some(40), None));
    assert_eq!((destroyed.key_id, destroyed.gone), (KeyId([1; 16]).to_string(), Some(false)));
    use cluster_pb::node_remains::Result as NodeResult;
    let remains = cluster_pb::KeyRemains { checkpoints: true, set_aside: 2, ..Default::default() };
    let nodes: Vec<_> = destroyed.nodes.into_iter().map(|node| (node.id, node.result.unwrap())).collect();
    assert_eq!(nodes, [(1, NodeResult::Remains(remains)), (2, NodeResult::Unknown("request timed out".to_owned()))]);
}
