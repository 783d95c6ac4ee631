//! Requests to etcd. The messages declare only the fields that the benchmark uses.

use anyhow::{Result, bail, ensure};
use prost::Message;

use super::grpc::{Call, GrpcPool, decode, encode};
use super::{NO_LOOKUP, NO_SIGNING, Operation, verify_value};
use crate::load::dataset::{Dataset, name};

const PUT: &str = "/etcdserverpb.KV/Put";
const RANGE: &str = "/etcdserverpb.KV/Range";
const STATUS: &str = "/etcdserverpb.Maintenance/Status";
const WATCH: &str = "/etcdserverpb.Watch/Watch";

pub(super) async fn send(pool: &mut GrpcPool, operation: Operation, secret: usize, dataset: &Dataset) -> Result<()> {
    let key = name(secret);
    match operation {
        Operation::Create | Operation::Put => {
            let response: PutResponse = pool.call(PUT, &PutRequest { key, value: dataset.value(secret) }).await?;
            ensure!(response.header.is_some_and(|header| header.revision > 0), "the response has no revision");
            Ok(())
        }
        Operation::Get => {
            let response: RangeResponse = pool.call(RANGE, &RangeRequest { key }).await?;
            verify_value(response.kvs.first().map(|pair| pair.value.as_slice()), secret, dataset)
        }
        Operation::GetByArn | Operation::ListByPrefix => bail!(NO_LOOKUP),
        Operation::Sign => bail!(NO_SIGNING),
    }
}

pub(super) async fn is_leader(pool: &mut GrpcPool) -> Result<bool> {
    let status: StatusResponse = pool.call(STATUS, &()).await?;
    Ok(status.header.is_some_and(|header| header.member_id == status.leader))
}

pub(super) async fn term(pool: &mut GrpcPool) -> Result<u64> {
    Ok(pool.call::<StatusResponse>(STATUS, &()).await?.raft_term)
}

pub(crate) fn put(key: String, value: String) -> Result<Call> {
    Call::new(PUT, &PutRequest { key, value })
}

pub(crate) fn range(key: String) -> Result<Call> {
    Call::new(RANGE, &RangeRequest { key })
}

/// Extracts the value from the response to [`range`].
pub(crate) fn range_value(frame: &[u8]) -> Result<Option<Vec<u8>>> {
    Ok(decode::<RangeResponse>(frame)?.kvs.pop().map(|pair| pair.value))
}

/// Watches all `keys` on one stream, as etcd's client does. Each key gets its own [`WatchResponse`].
pub(crate) fn watch(keys: impl Iterator<Item = String>) -> Result<Call> {
    let frames = keys.map(|key| encode(&WatchRequest { create_request: Some(WatchCreateRequest { key }) }));
    Ok(Call::from_frames(WATCH, frames.collect::<Result<Vec<_>>>()?.concat().into()))
}

#[derive(Message)]
struct WatchRequest {
    #[prost(message, optional, tag = "1")]
    create_request: Option<WatchCreateRequest>,
}

#[derive(Message)]
struct WatchCreateRequest {
    #[prost(string, tag = "1")]
    key: String,
}

#[derive(Message)]
pub(crate) struct WatchResponse {
    #[prost(bool, tag = "3")]
    pub(crate) created: bool,
    #[prost(bool, tag = "4")]
    pub(crate) canceled: bool,
}

#[derive(Message)]
struct StatusResponse {
    #[prost(message, optional, tag = "1")]
    header: Option<ResponseHeader>,
    #[prost(uint64, tag = "4")]
    leader: u64,
    #[prost(uint64, tag = "6")]
    raft_term: u64,
}

#[derive(Message)]
struct PutRequest {
    #[prost(string, tag = "1")]
    key: String,
    #[prost(string, tag = "2")]
    value: String,
}

#[derive(Message)]
struct PutResponse {
    #[prost(message, optional, tag = "1")]
    header: Option<ResponseHeader>,
}

#[derive(Message)]
struct ResponseHeader {
    #[prost(uint64, tag = "2")]
    member_id: u64,
    #[prost(int64, tag = "3")]
    revision: i64,
}

/// Reads one key. The read is linearizable by default.
#[derive(Message)]
struct RangeRequest {
    #[prost(string, tag = "1")]
    key: String,
}

#[derive(Message)]
struct RangeResponse {
    #[prost(message, repeated, tag = "2")]
    kvs: Vec<KeyValue>,
}

#[derive(Message)]
struct KeyValue {
    #[prost(bytes = "vec", tag = "5")]
    value: Vec<u8>,
}
