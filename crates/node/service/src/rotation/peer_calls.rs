//! Serves the calls by which other members reach this node's watches and, on the leader, its workers' steps.

use std::sync::{Arc, Weak};

use consensus::{Replica, ServiceCalls};
use futures_util::future::BoxFuture;
use proto::raft::v1::{LocalWatchersRequest, LocalWatchersResponse, RelayWorkerRequest, RelayWorkerResponse};

use super::workers;
use crate::pipeline::Pipeline;
use crate::secrets::watch::Holders;

pub(crate) struct PeerCalls(pub(crate) Weak<Pipeline<Replica>>);

impl ServiceCalls for PeerCalls {
    fn watchers(&self, request: &LocalWatchersRequest) -> Option<LocalWatchersResponse> {
        let pipeline = self.0.upgrade()?;
        Some(pipeline.extension::<Arc<Holders>>().watchers(&request.secrets, pipeline.clock.now()))
    }

    fn relay_worker(&self, request: RelayWorkerRequest) -> BoxFuture<'static, Option<RelayWorkerResponse>> {
        let pipeline = self.0.upgrade();
        Box::pin(async move { workers::serve(&*pipeline?, request).await })
    }
}
