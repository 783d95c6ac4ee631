//! Requests to Conclave's gRPC API.

use anyhow::{Context, Result, bail, ensure};
use proto::secrets::v1::{
    CreateSecretResponse, Filter, GetSecretValueResponse, ListSecretsRequest, ListSecretsResponse,
    PutSecretValueResponse,
};
use testkit::requests;
use tonic::{Code, Status};

use super::grpc::GrpcPool;
use super::{NO_SIGNING, Operation, token, verify_value, verify_version};
use crate::load::dataset::{Dataset, family, name};

const CREATE: &str = "/conclave.secrets.v1.Secrets/CreateSecret";
const PUT: &str = "/conclave.secrets.v1.Secrets/PutSecretValue";
pub(crate) const GET: &str = "/conclave.secrets.v1.Secrets/GetSecretValue";
const LIST: &str = "/conclave.secrets.v1.Secrets/ListSecrets";

pub(super) async fn send(pool: &mut GrpcPool, operation: Operation, secret: usize, dataset: &Dataset) -> Result<()> {
    match operation {
        Operation::Create => create(pool, secret, dataset).await,
        Operation::Put => {
            let request = requests::put_secret_value(&name(secret), &token(), &dataset.value(secret));
            let response: PutSecretValueResponse = pool.call(PUT, &request).await?;
            verify_version(&response.version_id, &request.client_request_token)
        }
        Operation::Get => get(pool, &name(secret), secret, dataset).await,
        Operation::GetByArn => {
            get(pool, dataset.arns.get(secret).context("the secret's ARN is unknown")?, secret, dataset).await
        }
        Operation::ListByPrefix => list_family(pool, secret, dataset).await,
        Operation::Sign => bail!(NO_SIGNING),
    }
}

async fn create(pool: &mut GrpcPool, secret: usize, dataset: &Dataset) -> Result<()> {
    let request = requests::create_secret(&name(secret), &token(), &dataset.value(secret));
    match pool.call::<CreateSecretResponse>(CREATE, &request).await {
        // An earlier attempt succeeded, but its response was lost.
        Err(error) if error.downcast_ref::<Status>().is_some_and(|status| status.code() == Code::AlreadyExists) => {
            Ok(())
        }
        created => created.map(drop),
    }
}

async fn get(pool: &mut GrpcPool, id: &str, secret: usize, dataset: &Dataset) -> Result<()> {
    let response: GetSecretValueResponse = pool.call(GET, &requests::secret_value(id, None)).await?;
    verify_value(response.secret_string.as_deref().map(str::as_bytes), secret, dataset)
}

async fn list_family(pool: &mut GrpcPool, secret: usize, dataset: &Dataset) -> Result<()> {
    let filter = Filter { key: "name".to_owned(), values: vec![family(secret)] };
    let request = ListSecretsRequest { filters: vec![filter], ..ListSecretsRequest::default() };
    let response: ListSecretsResponse = pool.call(LIST, &request).await?;
    let listed = response.secret_list.len();
    let expected = dataset.family_size(secret);
    ensure!(listed == expected && response.next_token.is_none(), "{listed} secrets are listed instead of {expected}");
    Ok(())
}
