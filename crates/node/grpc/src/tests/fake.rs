//! A fake service that records the frontend's requests and returns canned responses.

use std::any::Any;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use api::{Operation, Output};
use service::api::{
    BatchErrorOutput, BatchGetSecretValueInput, BatchGetSecretValueOutput, CreateSecretInput, CreateSecretOutput,
    DeleteSecretInput, DeleteSecretOutput, DescribeSecretInput, GetRandomPasswordInput, GetRandomPasswordOutput,
    GetSecretValueInput, GetSecretValueOutput, ListSecretVersionIdsInput, ListSecretVersionIdsOutput, ListSecretsInput,
    ListSecretsOutput, PutSecretValueInput, PutSecretValueOutput, ReplicationStatusDescription, RestoreSecretInput,
    SecretDescription, SecretOutput, SecretValue, TagResourceInput, UntagResourceInput, UpdateSecretInput,
    UpdateSecretOutput, UpdateSecretVersionStageInput, VersionDescription,
};
use service::{Caller, Credential, Intake, Rejected, Request, ServiceResponse, UseCases};
use types::{
    ApiError, Consistency, ErrorCode, Namespace, Plaintext, Region, SecretArn, SecretName, StagingLabel, Tag,
    Timestamp, VersionId,
};

use super::{INDEX, TOKEN, cluster, kms, replication, resource_policies, rotation, rotators, seal, shredding};

/// A call as the service received it.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct RecordedCall {
    pub(super) credential: String,
    pub(super) region: String,
    pub(super) request_id: String,
    pub(super) response_timeout: Option<Duration>,
    /// The input's `Debug` output.
    pub(super) input: String,
    /// The secret values in the input.
    pub(super) values: Vec<Vec<u8>>,
}

/// The operation and error of a call that was rejected before reaching a use case.
type RejectedCall = (Option<&'static str>, ErrorCode);

#[derive(Clone)]
pub(super) struct Fake {
    pub(super) regions: Arc<Vec<Region>>,
    pub(super) seen: Arc<Mutex<Vec<RecordedCall>>>,
    pub(super) value: Arc<dyn Fn() -> SecretValue + Send + Sync>,
    pub(super) tags: Option<Vec<Tag>>,
    pub(super) replication_status: Vec<ReplicationStatusDescription>,
    pub(super) refusal: Option<ApiError>,
    pub(super) intake: Intake,
    pub(super) nameless_is_throttled: bool,
    pub(super) knows_nobody: bool,
    /// Calls that were rejected before reaching the service.
    pub(super) turned_away: Arc<Mutex<Vec<RejectedCall>>>,
}

impl Fake {
    pub(super) fn new() -> Self {
        let regions = ["eu-central-1", "us-east-1"].map(|name| Region::parse(name).unwrap());
        Self {
            regions: Arc::new(regions.to_vec()),
            seen: Arc::default(),
            value: Arc::new(|| SecretValue::String(Plaintext::copy_from(b"hunter2"))),
            tags: None,
            replication_status: Vec::new(),
            refusal: None,
            intake: Intake::default(),
            nameless_is_throttled: false,
            knows_nobody: false,
            turned_away: Arc::default(),
        }
    }

    pub(super) fn refusing(error: ApiError) -> Self {
        Self { refusal: Some(error), ..Self::new() }
    }

    pub(super) fn record_call(
        &self,
        caller: &Caller,
        input: String,
        values: &[Option<&Plaintext>],
    ) -> Result<(), ApiError> {
        let credential = match &caller.credential {
            Credential::Certificate(uri) => uri.as_str(),
            Credential::Signature(check) => check.access_key_id().as_str(),
            Credential::Nothing | Credential::Console(_) => "nothing",
            other @ Credential::CertificateWithSession { .. } => panic!("{other:?}"),
        };
        self.seen.lock().unwrap().push(RecordedCall {
            credential: credential.to_owned(),
            region: caller.region.as_str().to_owned(),
            request_id: caller.request_id.clone(),
            response_timeout: caller.response_timeout,
            input,
            values: values.iter().flatten().map(|value| value.expose_secret().to_vec()).collect(),
        });
        self.refusal.clone().map_or(Ok(()), Err)
    }

    pub(super) fn only_call(&self) -> RecordedCall {
        let mut seen = self.seen.lock().unwrap();
        assert_eq!(seen.len(), 1);
        seen.remove(0)
    }

    pub(super) fn description(&self) -> SecretDescription {
        SecretDescription {
            usage: service::api::SecretUsage::default(),
            statuses: Vec::new(),
            value_date: None,
            arn: arn(),
            name: name(),
            description: None,
            kms_key_id: None,
            tags: self.tags.clone(),
            created_date: Timestamp::from_millis(1_500),
            last_changed_date: Timestamp::from_millis(2_000),
            last_accessed_date: None,
            deleted_date: None,
            primary_region: None,
            replication_status: self.replication_status.clone(),
            rotation: None,
            version_ids_to_stages: vec![(version(), vec![StagingLabel::Current])],
        }
    }
}

impl Fake {
    /// Returns the canned response to an input.
    pub(super) fn output(&self, input: &dyn Any) -> Box<dyn Output> {
        let version_stages = vec![StagingLabel::Current];
        let date = Timestamp::from_millis;
        if input.is::<CreateSecretInput>() {
            Box::new(CreateSecretOutput { arn: arn(), name: name(), version_id: None, replication_status: Vec::new() })
        } else if input.is::<GetSecretValueInput>() {
            Box::new(GetSecretValueOutput {
                arn: arn(),
                name: name(),
                version_id: version(),
                value: (self.value)(),
                version_stages,
                created_date: date(1_500),
                rotation_step: None,
            })
        } else if input.is::<BatchGetSecretValueInput>() {
            Box::new(BatchGetSecretValueOutput {
                secret_values: vec![GetSecretValueOutput {
                    arn: arn(),
                    name: name(),
                    version_id: version(),
                    value: (self.value)(),
                    version_stages,
                    created_date: date(1_500),
                    rotation_step: None,
                }],
                errors: vec![BatchErrorOutput { secret_id: "nope".to_owned(), error: ApiError::secret_not_found() }],
                next_token: Some("next".to_owned()),
            })
        } else if input.is::<PutSecretValueInput>() {
            Box::new(PutSecretValueOutput { arn: arn(), name: name(), version_id: version(), version_stages })
        } else if input.is::<DescribeSecretInput>() {
            Box::new(self.description())
        } else if input.is::<ListSecretsInput>() {
            Box::new(ListSecretsOutput { secrets: vec![self.description()], next_token: Some("next".to_owned()) })
        } else if input.is::<DeleteSecretInput>() {
            Box::new(DeleteSecretOutput {
                dependents: Vec::new(),
                arn: "a".to_owned(),
                name: "n".to_owned(),
                deletion_date: date(3_000),
            })
        } else if input.is::<UpdateSecretInput>() {
            Box::new(UpdateSecretOutput { arn: arn(), name: name(), version_id: Some(version()) })
        } else if input.is::<ListSecretVersionIdsInput>() {
            let only = VersionDescription {
                version_id: version(),
                version_stages,
                created_date: date(1_500),
                last_accessed_date: None,
                kms_key_ids: vec!["DefaultEncryptionKey".to_owned()],
            };
            let next_token = Some("next".to_owned());
            Box::new(ListSecretVersionIdsOutput { arn: arn(), name: name(), versions: vec![only], next_token })
        } else if input.is::<UpdateSecretVersionStageInput>() || input.is::<RestoreSecretInput>() {
            Box::new(SecretOutput { arn: arn(), name: name() })
        } else if input.is::<TagResourceInput>() || input.is::<UntagResourceInput>() {
            Box::new(())
        } else if input.is::<GetRandomPasswordInput>() {
            Box::new(GetRandomPasswordOutput { random_password: Plaintext::copy_from(b"hunter2") })
        } else if let Some(output) = resource_policies::output(input)
            .or_else(|| rotation::output(input))
            .or_else(|| rotators::output(input))
            .or_else(|| replication::output(input))
            .or_else(|| kms::output(input))
            .or_else(|| cluster::output(input))
            .or_else(|| seal::output(input))
            .or_else(|| shredding::output(input))
        {
            output
        } else {
            panic!("the fake does not support this operation")
        }
    }
}

pub(super) fn name() -> SecretName {
    SecretName::parse("prod/db").unwrap()
}

pub(super) fn arn() -> SecretArn {
    let namespace = Namespace { account: "123456789012".parse().unwrap(), region: Region::parse("us-east-1").unwrap() };
    SecretArn::new(&namespace, &name(), "AbCdEf")
}

pub(super) fn version() -> VersionId {
    VersionId::parse(TOKEN).unwrap()
}

impl UseCases for Fake {
    fn regions(&self) -> Arc<Vec<Region>> {
        self.regions.clone()
    }

    fn now(&self) -> Timestamp {
        Timestamp::from_millis(1_000)
    }

    fn intake(&self) -> &Intake {
        &self.intake
    }

    fn reject_anonymous(&self, _: Option<IpAddr>, error: ApiError) -> ApiError {
        if self.nameless_is_throttled { ErrorCode::Throttling.into() } else { error }
    }

    fn record_rejected(&self, request: &Rejected<'_>, error: &ApiError) {
        let operation = request.operation.map(|operation| operation.name);
        self.turned_away.lock().unwrap().push((operation, error.code));
    }

    async fn preauthenticate(&self, _: Option<&'static Operation>, _: &Caller) -> Result<(), ApiError> {
        if self.knows_nobody { Err(ErrorCode::UnrecognizedClient.into()) } else { Ok(()) }
    }

    async fn refuse<T: Send>(&self, _: &'static Operation, _: &Caller, error: ApiError) -> Result<T, ApiError> {
        Err(error)
    }

    async fn call(&self, caller: &Caller, mut request: Request) -> Result<ServiceResponse<Box<dyn Output>>, ApiError> {
        let input = &*request.input();
        self.record_call(caller, format!("{input:?}{}", kms::hidden(input)), &values(input))?;
        if replication::is_refused(input) {
            return Err(ErrorCode::InvalidRequest.into());
        }
        Ok(ServiceResponse { output: self.output(input), applied_index: INDEX, age: requested_max_age(caller) })
    }
}

/// Returns the requested maximum age, which the fake reports as the age of its data.
pub(super) fn requested_max_age(caller: &Caller) -> Option<Duration> {
    match caller.consistency.as_deref()?.parse() {
        Ok(Consistency::Stale { max_age }) => max_age,
        _ => None,
    }
}

/// Returns the secret values in an input.
pub(super) fn values(input: &dyn Any) -> Vec<Option<&Plaintext>> {
    if let Some(input) = input.downcast_ref::<CreateSecretInput>() {
        vec![input.secret_string.as_ref(), input.secret_binary.as_ref()]
    } else if let Some(input) = input.downcast_ref::<PutSecretValueInput>() {
        vec![input.secret_string.as_ref(), input.secret_binary.as_ref()]
    } else if let Some(input) = input.downcast_ref::<UpdateSecretInput>() {
        vec![input.secret_string.as_ref(), input.secret_binary.as_ref()]
    } else {
        Vec::new()
    }
}
