//! Requests to etcd. The messages declare only the fields that the benchmark uses.

use anyhow::{Result, bail, ensure};
use prost::Message;

use super::grpc::GrpcPool;
use super::{NO_LOOKUP, NO_SIGNING, Operation, verify_value};
use crate::load::dataset::{Dataset, name};

const PUT: &str = "/etcdserverpb.KV/Put";
const RANGE: &str = "/etcdserverpb.KV/Range";
const STATUS: &str = "/etcdserverpb.Maintenance/Status";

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

#[derive(Message)]
struct StatusResponse {
    #[prost(message, optional, tag = "1")]
    header: Option<ResponseHeader>,
    #[prost(uint64, tag = "4")]
    leader: u64,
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
