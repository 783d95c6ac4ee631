//! A pod's client for etcd. It has one connection to a random node, as through a load balancer, and does not retry.

use std::ops::Range;

use anyhow::{Result, ensure};
use parking_lot::Mutex;

use super::failures::Failure;
use super::pod::{DEADLINE, within};
use crate::load::clients::grpc::{GrpcConnection, MessageStream};
use crate::load::clients::{Target, etcd};
use crate::load::dataset::name;

pub(super) struct EtcdClient {
    target: Target,
    /// The latest connection and its node.
    connection: Mutex<Option<(GrpcConnection, usize)>>,
}

impl EtcdClient {
    pub(super) fn new(target: Target) -> Self {
        Self { target, connection: Mutex::default() }
    }

    pub(super) fn is_connected_to(&self, nodes: &Range<usize>) -> bool {
        self.connection.lock().as_ref().is_some_and(|(_, node)| nodes.contains(node))
    }

    pub(super) async fn read(&self, secret: usize) -> Result<Option<Vec<u8>>> {
        let read = async { self.connect().await?.send(etcd::range(name(secret))?)?.unary().await };
        let response = within(DEADLINE, Box::pin(read)).await.inspect_err(|error| self.observe(error))?;
        etcd::range_value(&response)
    }

    /// Opens a watch, calls `on_open`, and returns when the watch fails.
    pub(super) async fn watch(&self, secrets: Range<usize>, on_open: impl FnOnce()) -> Result<()> {
        let follow = async {
            let mut stream = within(DEADLINE, Box::pin(self.open_watch(secrets))).await?;
            on_open();
            loop {
                stream.message::<()>().await?;
            }
        };
        let result: Result<()> = follow.await;
        result.inspect_err(|error| self.observe(error))
    }

    async fn open_watch(&self, secrets: Range<usize>) -> Result<MessageStream> {
        let call = etcd::watch(secrets.clone().map(name))?;
        let mut stream = self.connect().await?.send(call)?.streaming().await?;
        for _ in secrets {
            let response: etcd::WatchResponse = stream.message().await?;
            ensure!(response.created && !response.canceled, "etcd rejected the watch");
        }
        Ok(stream)
    }

    async fn connect(&self) -> Result<GrpcConnection> {
        if let Some((connection, _)) = &*self.connection.lock() {
            return Ok(connection.clone());
        }
        let node = fastrand::usize(..self.target.addresses.len());
        let connection = Box::pin(GrpcConnection::open(&self.target.addresses[node], self.target.tls.clone())).await?;
        *self.connection.lock() = Some((connection.clone(), node));
        Ok(connection)
    }

    fn observe(&self, error: &anyhow::Error) {
        if Failure::of(error) == Failure::Connection {
            *self.connection.lock() = None;
        }
    }
}
