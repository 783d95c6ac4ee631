//! The rotator registry. Like all administration, its operations are `conclave:*` actions, meant for callers trusted to
//! decide what the cluster connects to.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use rotation::{Failure, Invocation, Purpose, Step};
use rotators::{Config, Database, InvalidConfig, Kind, RotatorAllowlist};
use state::{Applied, Command, Effect, RegisteredRotator, RotatorKind, RotatorSettings, Secret, SecretUid};
use types::{AccountId, ApiError, ErrorCode, Namespace, SecretArn, StagingLabel, TlsMode, VersionId, limits};

use super::SecretStore;
use super::functions::Function;
use super::messages::{
    BuiltInDescription, BuiltInInput, CreateRotatorInput, CreateRotatorOutput, DeleteRotatorInput,
    GeneratorDescription, ListRotatorsInput, ListRotatorsOutput, ListedRotator, RotatorDescription, TestRotatorInput,
    TestRotatorOutput,
};
use super::runtime::RotationState;
use super::secret_store::NO_VALUE;
use super::workers::{self, milliseconds};
use super::{rotator_message, validate};
use crate::pipeline::audit::RecordableInput;
use crate::pipeline::authorize::{Action, Authorized, Object, SecretObject, Target, also_allowed, authorize};
use crate::pipeline::caller::{Caller, ServiceResponse};
use crate::pipeline::macros::{no_resource, use_case};
use crate::pipeline::replicated::Replicated;
use crate::pipeline::resource_id::SecretTarget;
use crate::pipeline::{Pipeline, Plan, Read, RequestContext, Write};
use crate::secrets::authorize_delegated_use;
use crate::secrets::targets::CurrentValue;
use crate::service::Service;

impl Service {
    /// Handles `CreateRotator`. In a development cluster, applies the default allowlists.
    pub(crate) async fn create_rotator(
        &self,
        caller: &Caller,
        mut input: CreateRotatorInput,
    ) -> Result<ServiceResponse<CreateRotatorOutput>, ApiError> {
        let built_in = input.rotator.as_mut().and_then(|rotator| rotator.built_in.as_mut());
        if let Some(built_in) =
            built_in.filter(|_| self.pipeline.extension::<RotationState>().allow_loopback.load(Ordering::Relaxed))
        {
            allow_loopback(built_in);
        }
        self.pipeline.write::<CreateRotator>(caller, input).await
    }

    /// Tests a rotator against a secret's current value, from this node. Changes nothing.
    pub(crate) async fn test_rotator(
        &self,
        caller: &Caller,
        input: TestRotatorInput,
    ) -> Result<ServiceResponse<TestRotatorOutput>, ApiError> {
        let name = input.name.unwrap_or_default();
        let tested = try_rotator(&self.pipeline, caller, &name, input.secret_id).await?;
        Ok(ServiceResponse { output: TestRotatorOutput { failure: tested.err() }, applied_index: 0, age: None })
    }
}

#[derive(Debug)]
pub(crate) struct CreateRotatorRequest {
    name: Arc<str>,
    config: Config,
    /// The current settings, if the request is an update.
    replaces: Option<Config>,
    account: Option<AccountId>,
}

#[derive(Debug)]
pub(crate) struct ListRotatorsRequest {
    account: Option<AccountId>,
}

#[derive(Debug)]
pub(crate) struct DeleteRotatorRequest {
    name: Arc<str>,
    account: Option<AccountId>,
}

no_resource!(CreateRotatorRequest, ListRotatorsRequest, DeleteRotatorRequest);

struct TestRotatorRequest {
    secret: SecretTarget,
}

impl Target for TestRotatorRequest {
    fn resource(&self) -> Option<&str> {
        Some(&self.secret.given)
    }

    fn object<'v>(&'v self, ctx: &'v RequestContext<'_>) -> Object<'v> {
        Object::Secret(SecretObject::of(&self.secret, ctx))
    }
}

use_case! {
    CreateRotator(CreateRotatorInput => CreateRotatorRequest) -> CreateRotatorOutput = parse_create_rotator;
}

fn parse_create_rotator(input: CreateRotatorInput, _: &Namespace) -> Result<CreateRotatorRequest, ApiError> {
    let mut rotator = input.rotator.unwrap_or_default();
    let name = rotator.name.take();
    let config = validate::rotator::rotator(rotator)?;
    let replaces = input.replaces.map(validate::rotator::rotator).transpose()?;
    Ok(CreateRotatorRequest { name: parse_rotator_name(name)?, config, replaces, account: account(input.account_id)? })
}

impl Write for CreateRotator {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        let namespace = namespace_of(request.account, ctx)?;
        let invalid = |error: InvalidConfig| ApiError::new(ErrorCode::InvalidParameter, sentence(&error.to_string()));
        let mut config = request.config.clone();
        config.check_new_hosts(request.replaces.as_ref()).map_err(invalid)?;
        if let Kind::Worker { identity } = &mut config.kind {
            *identity = workers::resolve_identity(identity, namespace.account, ctx.state())?;
            config.check().map_err(invalid)?;
        } else {
            // Building the rotator also validates its CA certificates.
            rotators::rotator(&config, None).map_err(invalid)?;
        }
        if let Kind::BuiltIn { reach, .. } = &request.config.kind {
            // Without this check, a caller could use master secrets that it may not read. A tenant's master secrets are
            // exempt: they are used by the tenant's own rotators and are never revealed.
            let owner = format!(":{}:secret:", namespace.account);
            let is_tenants = |arn: &&String| namespace.account != ctx.namespace.account && arn.contains(&owner);
            let others = reach.master_secrets.iter().filter(|arn| !is_tenants(arn));
            others.into_iter().try_for_each(|arn| may_read_master(arn, ctx))?;
        }
        if let Some(current) = &request.replaces {
            // An update has the same effect as deleting the rotator and creating it again.
            also_allowed(ctx, Action::DeleteRotator, &**request)?;
            return Ok(Plan::Propose(Command::UpdateRotator(state::UpdateRotator {
                namespace,
                name: request.name.clone(),
                from: settings(current),
                to: settings(&config),
            })));
        }
        Ok(Plan::Propose(Command::CreateRotator(state::CreateRotator {
            namespace,
            name: request.name.clone(),
            settings: settings(&config),
        })))
    }

    fn output(applied: Applied, request: &Self::Request, ctx: &RequestContext<'_>) -> Option<Self::Output> {
        let namespace = namespace_of(request.account, ctx).ok()?;
        (applied == Applied::RotatorChanged).then(|| CreateRotatorOutput { arn: arn_of(&namespace, &request.name) })
    }
}

use_case! {
    ListRotators(ListRotatorsInput => ListRotatorsRequest) -> ListRotatorsOutput
        = |input, _| Ok(ListRotatorsRequest { account: account(input.account_id)? });
}

impl Read for ListRotators {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let namespace = namespace_of(request.account, ctx)?;
        let mut counts = BTreeMap::<&str, u64>::new();
        for secret in ctx.state().auto_rotating_from(SecretUid(0)) {
            ctx.work.yield_if_needed().await?;
            if let Some(rotation) = secret.rotation.as_ref().filter(|_| secret.namespace == namespace) {
                *counts.entry(&rotation.function).or_default() += 1;
            }
        }
        let count = |rotator: &RegisteredRotator| counts.get(rotator.arn().as_str()).copied().unwrap_or_default();
        let rotators = ctx.state().rotators(&namespace).map(|rotator| listed(rotator, count(rotator))).collect();
        Ok(ListRotatorsOutput { rotators })
    }
}

use_case! {
    DeleteRotator(DeleteRotatorInput => DeleteRotatorRequest) -> () = parse_delete_rotator;
}

fn parse_delete_rotator(input: DeleteRotatorInput, _: &Namespace) -> Result<DeleteRotatorRequest, ApiError> {
    Ok(DeleteRotatorRequest { name: parse_rotator_name(input.name)?, account: account(input.account_id)? })
}

impl Write for DeleteRotator {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        let namespace = namespace_of(request.account, ctx)?;
        let name = request.name.clone();
        Ok(Plan::Propose(Command::DeleteRotator(state::DeleteRotator { namespace, name })))
    }

    fn output(applied: Applied, _: &Self::Request, _: &RequestContext<'_>) -> Option<Self::Output> {
        (applied == Applied::RotatorChanged).then_some(())
    }
}

/// Implements `TestRotator` for any [`Replicated`] backend.
pub(crate) async fn try_rotator<R: Replicated + 'static>(
    pipeline: &Arc<Pipeline<R>>,
    caller: &Caller,
    name: &str,
    secret_id: Option<String>,
) -> Result<Result<(), String>, ApiError> {
    let mut record = pipeline.open_record(Action::TestRotator, caller);
    TestRotatorInput { name: Some(name.to_owned()), secret_id: secret_id.clone() }.show(&mut record);
    let result = async {
        let _turn = pipeline.enter(caller)?;
        let ctx = pipeline.linearizable_view(caller, &mut record).await?;
        let request =
            TestRotatorRequest { secret: crate::pipeline::resource_id::secret_target(secret_id, &ctx.namespace)? };
        authorize(&ctx, Action::TestRotator, &request, &mut record.decision)?;
        may_read(&request.secret, &ctx)?;
        let arn = arn_of(&ctx.namespace, name);
        let function = ctx.extension::<RotationState>().functions.function(ctx.state(), &ctx.namespace, &arn);
        let function = function.ok_or_else(|| no_such_rotator(name))?;
        let secret = ctx.live_primary(&request.secret)?;
        let Some(current) = secret.version_with_label(&StagingLabel::Current) else {
            return Ok(Err(NO_VALUE.to_owned()));
        };
        // The caller may read the secret, and therefore the rotator's own message.
        Ok(try_function(pipeline, &function, secret, current).await.map_err(|failure| match &failure.rotator_message {
            Some(message) => format!("{failure}. Its message: {}", rotator_message::displayable(message, secret, &ctx)),
            None => failure.message,
        }))
    }
    .await;
    record.end(result).await
}

/// Invokes a function to log in with a version of a secret, from this node. Changes nothing.
pub(crate) async fn try_function<R: Replicated + 'static>(
    pipeline: &Arc<Pipeline<R>>,
    function: &Function,
    secret: &Secret,
    current: &VersionId,
) -> Result<(), Failure> {
    pipeline.replicated.local_state().state.check_effect(Effect::RotatorTest).map_err(Failure::new)?;
    // A response is useless once the client has given up.
    let timeout = function.timeout.min(limits::REQUEST_DEADLINE);
    let store = SecretStore::for_trial(pipeline.clone(), secret, current, function);
    let invocation = Invocation {
        step: Step::TestSecret,
        secret: secret.arn.clone(),
        token: current.clone(),
        timeout,
        may_reset: false,
        purpose: Purpose::Test,
    };
    if function.has_worker {
        return workers::test(pipeline, &function.arn, &invocation).await;
    }
    match tokio::time::timeout(timeout, function.rotator.invoke(&invocation, &store)).await {
        Ok(response) => response,
        Err(_) => Err(Failure::new(format_args!(
            "the test timed out after {timeout:?}; check that the database or service is reachable and not overloaded"
        ))),
    }
}

fn account(id: Option<String>) -> Result<Option<AccountId>, ApiError> {
    id.map(|id| id.parse().map_err(|_| ApiError::validation("An account ID must have 12 digits."))).transpose()
}

/// Resolves the target account in the caller's region. Only the first account can target other accounts.
fn namespace_of(account: Option<AccountId>, ctx: &RequestContext<'_>) -> Result<Namespace, ApiError> {
    let Namespace { account: own, region } = ctx.namespace.clone();
    let account = account.unwrap_or(own);
    let is_seen = account == own || ctx.state().is_first_account(own) && ctx.state().is_open(account);
    let none = || ApiError::new(ErrorCode::ResourceNotFound, format!("The account {account} does not exist."));
    is_seen.then_some(Namespace { account, region }).ok_or_else(none)
}

/// Checks that the caller may read a secret's value. This is required because a rotator that logs in with the value
/// uses the secret's privileges.
pub(crate) fn may_read(target: &SecretTarget, ctx: &RequestContext<'_>) -> Result<(), ApiError> {
    let value = CurrentValue::Named(target);
    let cross_account = ctx.cross_account(Action::GetSecretValue, &value);
    let ctx = cross_account.as_ref().unwrap_or(ctx);
    authorize_delegated_use(Action::GetSecretValue, &value, ctx.secret(target).ok().map(Arc::as_ref), ctx)
}

/// Like [`may_read`], for a secret ARN that may be in another region.
fn may_read_master(arn: &str, ctx: &RequestContext<'_>) -> Result<(), ApiError> {
    let region = SecretArn::from_stored(arn).namespace().map(|namespace| namespace.region);
    let there = region.map(|region| ctx.in_region(&region));
    let ctx = there.as_ref().unwrap_or(ctx);
    may_read(&crate::pipeline::resource_id::secret_target(Some(arn.to_owned()), &ctx.namespace)?, ctx)
}

fn listed(rotator: &RegisteredRotator, secret_count: u64) -> ListedRotator {
    let settings = &rotator.settings;
    let mut described = RotatorDescription {
        name: rotator.name.clone(),
        built_in: None,
        lambda_url: None,
        grpc_url: None,
        generator: None,
        worker: None,
        ca: settings.ca.clone(),
        timeout_ms: settings.timeout_ms,
        at_once: settings.at_once,
        tls_mode: None,
    };
    match &settings.kind {
        RotatorKind::BuiltIn { database, reach, tls_mode } => {
            described.built_in = Some(built_in(*database, reach.clone()));
            described.tls_mode = tls_mode.map(TlsMode::name);
        }
        RotatorKind::Lambda { url } => described.lambda_url = Some(url.clone()),
        RotatorKind::Grpc { url } => described.grpc_url = Some(url.clone()),
        RotatorKind::Generator { format, length, key } => {
            described.generator =
                Some(GeneratorDescription { format: format.name(), length: *length, key: key.clone() });
        }
        RotatorKind::Worker { identity } => described.worker = Some(identity.clone()),
    }
    ListedRotator { arn: rotator.arn(), rotator: described, created: rotator.created, secret_count }
}

fn built_in(database: state::Database, reach: state::RotatorAllowlist) -> BuiltInDescription {
    BuiltInDescription {
        database: match database {
            state::Database::Postgres => "postgres",
            state::Database::MySql => "mysql",
            state::Database::MongoDb => "mongodb",
            state::Database::Redis => "redis",
        },
        allow_hosts: reach.hosts,
        allow_cidrs: reach.cidrs,
        allow_users: reach.users,
        master_secrets: reach.master_secrets,
    }
}

/// Fills in the default allowlists of a development cluster: loopback addresses and any user.
fn allow_loopback(built_in: &mut BuiltInInput) {
    let is_empty = |texts: &Option<Vec<String>>| texts.as_ref().is_none_or(Vec::is_empty);
    if is_empty(&built_in.allow_hosts) && is_empty(&built_in.allow_cidrs) {
        built_in.allow_cidrs = Some(["127.0.0.0/8", "::1/128"].map(str::to_owned).to_vec());
    }
    if is_empty(&built_in.allow_users) {
        built_in.allow_users = Some(vec!["*".to_owned()]);
    }
}

/// Validates a rotator name against the rules for Lambda function names.
pub(super) fn parse_rotator_name(name: Option<String>) -> Result<Arc<str>, ApiError> {
    let name = name.unwrap_or_default();
    let is_known = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_');
    if (1..=limits::ROTATOR_NAME_CHARS).contains(&name.len()) && name.chars().all(is_known) {
        return Ok(name.into());
    }
    let max = limits::ROTATOR_NAME_CHARS;
    Err(ApiError::validation(format_args!(
        "A rotator name must consist of 1 to {max} letters, digits, hyphens and underscores."
    )))
}

pub(super) fn arn_of(namespace: &Namespace, name: &str) -> String {
    let Namespace { account, region } = namespace;
    format!("arn:aws:lambda:{region}:{account}:function:{name}")
}

pub(super) fn no_such_rotator(name: &str) -> ApiError {
    ApiError::new(
        ErrorCode::ResourceNotFound,
        format!("The rotator {name} does not exist or cannot be loaded. See `conclave rotator list`."),
    )
}

/// Formats a library error as a sentence for an API response.
fn sentence(text: &str) -> String {
    let mut characters = text.chars();
    let first = characters.next().map(|first| first.to_ascii_uppercase());
    first.into_iter().chain(characters).chain(['.']).collect()
}

fn settings(config: &Config) -> RotatorSettings {
    let texts = |texts: &[String]| texts.iter().map(|text| text.as_str().into()).collect();
    let reach = |reach: &RotatorAllowlist| state::RotatorAllowlist {
        hosts: texts(&reach.hosts),
        cidrs: texts(&reach.cidrs),
        users: texts(&reach.users),
        master_secrets: texts(&reach.master_secrets),
    };
    let kind = match &config.kind {
        Kind::BuiltIn { database, reach: granted, tls_mode } => RotatorKind::BuiltIn {
            database: match database {
                Database::Postgres => state::Database::Postgres,
                Database::MySql => state::Database::MySql,
                Database::MongoDb => state::Database::MongoDb,
                Database::Redis => state::Database::Redis,
            },
            reach: reach(granted),
            tls_mode: *tls_mode,
        },
        Kind::Lambda { url } => RotatorKind::Lambda { url: url.as_str().into() },
        Kind::Grpc { url } => RotatorKind::Grpc { url: url.as_str().into() },
        Kind::Generator { format, length, key } => {
            RotatorKind::Generator { format: *format, length: *length, key: key.as_deref().map(Into::into) }
        }
        Kind::Worker { identity } => RotatorKind::Worker { identity: identity.as_str().into() },
    };
    RotatorSettings {
        kind,
        ca: config.ca.as_deref().map(Into::into),
        timeout_ms: milliseconds(config.timeout),
        at_once: config.at_once,
    }
}
