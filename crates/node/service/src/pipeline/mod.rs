//! The request pipeline: throttle -> authenticate -> validate -> authorize -> execute -> audit. No request can bypass
//! it.

pub(crate) mod audit;
pub(crate) mod authenticate;
pub(crate) mod authorize;
pub(crate) mod backoff;
pub(crate) mod budget;
pub(crate) mod caller;
pub(crate) mod consistency;
mod context;
pub(crate) mod egress;
pub(crate) mod encryption;
mod extensions;
pub(crate) mod intake;
pub(crate) mod key_cache;
pub(crate) mod last_accessed;
pub(crate) mod live;
pub(crate) mod macros;
pub(crate) mod policy_precondition;
pub(crate) mod precondition;
pub(crate) mod replicated;
pub(crate) mod request_id;
pub(crate) mod resource_id;
pub(crate) mod revision;
pub(crate) mod secret_keys;
mod simple_write;
pub(crate) mod throttle;
mod use_case;
pub(crate) mod validate;

use std::any::Any;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use api::Operation;
use consensus::{Clock, Cutoff, NoQuorum, Proposal, ProposeError, Published};
use key_service::Barrier;
use parking_lot::RwLock;
use state::{Command, Outcome, Refusal, State};
use tasks::Supervisor;
use types::{ApiError, ErrorCode, Namespace, Principal, ProposalId, Region, Timestamp, limits};

use audit::{OpenRecord, Recorder, Recording};
use authenticate::access_key_usage::KeyUses;
use authenticate::{Authenticated, Authenticator};
use authorize::{Action, authorize_any, depends_on_tags, must_be_admitted};
use backoff::Backoff;
use budget::RequestBudget;
use caller::{Caller, Credential, ServiceResponse};
use consistency::{Relaxation, RelaxedReads, consistency};
pub(crate) use context::{RequestContext, deadline, not_on_a_replica};
use encryption::Vault;
pub(crate) use extensions::Extensions;
use last_accessed::AccessDates;
use replicated::Replicated;
pub(crate) use simple_write::{Change, SimpleWrite};
use throttle::{InFlightGuard, ServiceLimits, Throttle};
pub(crate) use use_case::{Call, DynRead, DynUseCase, DynWrite, Plan, Read, UseCase, Write};

pub(crate) const CONCURRENT_CHANGES: &str =
    "The request conflicted with concurrent changes. Nothing was changed. Retry it.";

/// The request pipeline: everything between a frontend and the replicated state.
pub(crate) struct Pipeline<R> {
    pub(crate) replicated: R,
    /// The regions in this node's configuration file. See [`Self::regions`].
    pub(crate) configured_regions: Arc<Vec<Region>>,
    pub(crate) clock: Arc<dyn Clock>,
    barrier: Arc<Barrier>,
    pub(crate) authenticator: Arc<Authenticator>,
    vault: Vault,
    pub(crate) key_uses: Arc<KeyUses>,
    pub(crate) access_dates: Arc<AccessDates>,
    pub(crate) recording: Recording,
    pub(crate) throttle: Throttle,
    pub(crate) relaxed_reads: RwLock<RelaxedReads>,
    /// Reports whether an operator has sealed the node.
    pub(crate) is_sealed: Box<dyn Fn() -> bool + Send + Sync>,
    pub(crate) supervisor: Supervisor,
    pub(crate) extensions: Extensions,
}

impl<R> Pipeline<R> {
    /// Returns the runtime state of a feature.
    pub(crate) fn extension<T: Any>(&self) -> &T {
        self.extensions.get()
    }
}

impl<R: Replicated> Pipeline<R> {
    pub(crate) fn new(
        replicated: R,
        barrier: Arc<Barrier>,
        regions: Vec<Region>,
        clock: Arc<dyn Clock>,
        recorder: Arc<dyn Recorder>,
        limits: ServiceLimits,
        relaxed_reads: RelaxedReads,
    ) -> Self
    where
        R: Clone + 'static,
    {
        let authenticator = Arc::new(Authenticator::new(barrier.clone()));
        let vault = Vault::new(barrier.clone());
        let key_uses = KeyUses::new(replicated.clone());
        let access_dates = AccessDates::new(replicated.clone());
        let state = replicated.clone();
        let configured_regions = Arc::new(regions);
        let recording =
            Recording::new(recorder, authenticator.clone(), clock.clone(), configured_regions.clone(), move || {
                state.local_state()
            });
        let throttle = Throttle::new(limits);
        Self {
            replicated,
            configured_regions,
            clock,
            barrier,
            authenticator,
            vault,
            key_uses,
            access_dates,
            recording,
            throttle,
            relaxed_reads: RwLock::new(relaxed_reads),
            is_sealed: Box::new(|| false),
            supervisor: Supervisor::default(),
            extensions: Extensions::default(),
        }
    }

    /// Returns the cutoff for irreversible actions, if the clocks of a quorum agree with this node's.
    pub(crate) fn agreed_cutoff(&self) -> Option<Cutoff> {
        Some(self.clock.cutoff().no_later_than(self.replicated.agreed_time()?))
    }

    /// Returns the regions that this node serves, starting with the default one.
    pub(crate) fn regions(&self) -> Arc<Vec<Region>> {
        self.replicated.local_state().state.served_regions(&self.configured_regions)
    }

    /// Returns the encryption barrier that encrypts this node's proposals.
    pub(crate) fn barrier(&self) -> &Barrier {
        &self.barrier
    }

    /// Returns an owned handle to the encryption barrier, for work that outlives a request.
    pub(crate) fn shared_barrier(&self) -> Arc<Barrier> {
        self.barrier.clone()
    }

    pub(crate) const fn vault(&self) -> &Vault {
        &self.vault
    }

    /// Evicts cached key material of KMS keys and access keys that may no longer be used.
    pub(crate) fn evict_unusable(&self, state: &State) {
        self.vault.evict_unusable(state);
        self.authenticator.evict_unusable(state);
    }

    /// Admits a request. It counts as in flight until the returned permit is dropped.
    ///
    /// # Errors
    /// Throttling after too many authentication failures; ServiceUnavailable if too many requests are in flight or the
    /// node is sealed.
    pub(crate) fn enter(&self, caller: &Caller) -> Result<InFlightGuard<'_>, ApiError> {
        self.enter_with_reserve(caller, || false)
    }

    /// Like [`Self::enter`], but an authenticated caller may use the reserve if the request `is_eligible`.
    pub(crate) fn enter_with_reserve(
        &self,
        caller: &Caller,
        is_eligible: impl FnOnce() -> bool,
    ) -> Result<InFlightGuard<'_>, ApiError> {
        if (self.is_sealed)() {
            return Err(ApiError::SEALED);
        }
        let is_authenticated = || {
            let published = self.replicated.local_state();
            self.authenticator.authenticate(&caller.credential, &published.state, self.clock.latest()).is_ok()
        };
        self.throttle.enter(caller, || self.recognizes(caller), || is_eligible() && is_authenticated())
    }

    /// Returns whether this node's local state recognizes the credential. Does not authenticate the caller.
    fn recognizes(&self, caller: &Caller) -> bool {
        self.authenticator.recognizes(&caller.credential, &self.replicated.local_state().state)
    }

    /// Writes an audit intent record before authentication, if this node recognizes the credential.
    fn record_intent(&self, caller: &Caller, call: &mut dyn DynUseCase, record: &mut OpenRecord<'_>) {
        let published = self.replicated.local_state();
        if self.authenticator.recognizes(&caller.credential, &published.state) {
            call.show(record);
            record.begin(self.authenticator.claimed(&caller.credential, &published.state));
        }
    }

    /// Counts a request without a credential. Returns `error`, or Throttling if its address has failed too often.
    pub(crate) fn reject_anonymous(&self, peer: Option<IpAddr>, error: ApiError) -> ApiError {
        self.throttle.reject_anonymous(peer, error)
    }

    pub(crate) fn open_record<'a>(&'a self, action: Action, caller: &'a Caller) -> OpenRecord<'a> {
        OpenRecord::new(&self.recording, action, caller)
    }

    /// Runs a read use case directly, for tests.
    #[cfg(test)]
    pub(crate) async fn read<U: Read>(
        &self,
        caller: &Caller,
        input: U::Input,
    ) -> Result<ServiceResponse<U::Output>, ApiError> {
        let mut call = Call::<U>::new(input);
        let response = self.run_read(caller, &mut call).await?;
        call.into_response(response)
    }

    /// Runs a write use case.
    pub(crate) async fn write<U: Write>(
        &self,
        caller: &Caller,
        input: U::Input,
    ) -> Result<ServiceResponse<U::Output>, ApiError> {
        let mut call = Call::<U>::new(input);
        let response = self.run_write(caller, &mut call).await?;
        call.into_response(response)
    }

    /// Runs a read on one snapshot taken after the read barrier. The data may be older only if the caller requested a
    /// relaxed read.
    ///
    /// # Correctness
    /// A relaxed read is authenticated and authorized against state that is as fresh as for any other read.
    pub(crate) async fn run_read(
        &self,
        caller: &Caller,
        call: &mut dyn DynRead,
    ) -> Result<ServiceResponse<()>, ApiError> {
        let mut record = self.open_record(call.action(), caller).of_operation(call.operation());
        let result = self.read_recorded(caller, call, &mut record).await;
        if let (Ok(response), Some(output)) = (&result, call.output()) {
            record.capture_response(output, response.applied_index);
        }
        record.end(result).await
    }

    /// Runs a read under an audit record that the caller opens and completes.
    pub(crate) async fn read_recorded(
        &self,
        caller: &Caller,
        call: &mut dyn DynRead,
        record: &mut OpenRecord<'_>,
    ) -> Result<ServiceResponse<()>, ApiError> {
        let _turn = self.enter_with_reserve(caller, || call.action().has_reserve())?;
        if record.may_return_secrets() {
            record.check_recordable()?;
            self.record_intent(caller, call, record);
        }
        if call.shows_access_dates() {
            self.access_dates.flush().await;
        }
        let relaxation = match call.may_be_relaxed() {
            true => self.relaxed_reads.read().relaxation(caller),
            false => consistency(caller).map(|_| None),
        };
        let (ctx, age) = match relaxation {
            Ok(Some(Relaxation::Stale { max_age })) => {
                let (ctx, age) = self.stale_view(caller, max_age, record).await?;
                (ctx, Some(age))
            }
            // A lease saves nothing, because authentication needs the read barrier anyway. An invalid consistency value
            // is reported only after authentication.
            Ok(Some(Relaxation::Lease) | None) | Err(_) => (self.linearizable_view(caller, record).await?, None),
        };
        self.throttle.charge(&ctx.principal, caller.arrived)?;
        let relaxation = relaxation?;
        let action = call.action();
        call.parse(&ctx.namespace, record)?;
        let mut ctx = ctx.cross_account(action, call.target()?).unwrap_or(ctx);
        let mut age = age;
        if age.is_some() && depends_on_tags(&ctx, call.target()?) {
            // Tags are normally allowed to be stale, but here authorization depends on them.
            let newer = self.linearizable_view(caller, record).await?;
            (ctx, age) = (newer.cross_account(action, call.target()?).unwrap_or(newer), None);
        }
        if let Some(relaxation) = relaxation {
            authorize_any(&ctx, relaxation.action(), call.target()?, &mut record.decision)?;
        }
        call.act(&ctx, &mut record.decision).await?;
        Ok(ServiceResponse { output: (), applied_index: ctx.published.applied_index, age })
    }

    /// Runs a write.
    ///
    /// # Correctness
    /// The write is planned against this node's local state, which may be stale. This is safe for two reasons. First,
    /// `apply` rejects a command whose preconditions have changed since `decided_at`. Second, errors and responses that
    /// need no command are returned only from a snapshot taken after the read barrier.
    pub(crate) async fn run_write(
        &self,
        caller: &Caller,
        call: &mut dyn DynWrite,
    ) -> Result<ServiceResponse<()>, ApiError> {
        let mut record = self.open_record(call.action(), caller).of_operation(call.operation());
        if call.action() == Action::UpdateSettings {
            record = record.for_administration();
        }
        let result = self.write_recorded(caller, call, &mut record).await;
        if let (Ok(response), Some(output)) = (&result, call.output()) {
            record.capture_response(output, response.applied_index);
        }
        record.end(result).await
    }

    /// Runs a write use case as the last phase of a request whose audit record is already open.
    pub(crate) async fn write_within<U: Write>(
        &self,
        caller: &Caller,
        input: U::Input,
        record: &mut OpenRecord<'_>,
    ) -> Result<ServiceResponse<U::Output>, ApiError> {
        let mut call = Call::<U>::new(input);
        let response = self.write_recorded(caller, &mut call, record).await?;
        let response = call.into_response(response)?;
        record.capture_response(&response.output, response.applied_index);
        Ok(response)
    }

    /// Runs a write under an audit record that the caller opens and completes.
    pub(crate) async fn write_recorded(
        &self,
        caller: &Caller,
        call: &mut dyn DynWrite,
        record: &mut OpenRecord<'_>,
    ) -> Result<ServiceResponse<()>, ApiError> {
        let _turn = self.enter_with_reserve(caller, || call.action().has_reserve())?;
        record.check_recordable()?;
        self.record_intent(caller, call, record);
        if call.shows_access_dates() {
            self.access_dates.flush().await;
        }
        let (mut ctx, mut past_barrier) = match self.context(caller, self.replicated.local_state(), record) {
            // `apply` does not check that the user still has no other device.
            _ if call.action() == Action::EnableMFADevice => (self.linearizable_view(caller, record).await?, true),
            // `apply` can tell which policies depend on tags, but it cannot see a session's policies or parents.
            Ok(ctx) if !ctx.session_depends_on_tags() && ctx.session.as_ref().is_none_or(|it| it.is_plain_sts()) => {
                (ctx, false)
            }
            // The caller may also have been created too recently to appear in this node's local state.
            Ok(_) | Err(_) => (self.linearizable_view(caller, record).await?, true),
        };
        self.throttle.charge(&ctx.principal, caller.arrived)?;
        // Writes ignore the consistency header but reject an invalid value.
        consistency(caller)?;
        call.parse(&ctx.namespace, record)?;

        let check_condition = caller.condition.as_deref().map(revision::Unchanged::begin_write);
        let mut backoff = Backoff::default();
        for _ in 0..limits::DECISIONS_PER_REQUEST {
            let started = Instant::now();
            let cross_account = ctx.cross_account(call.action(), call.target()?);
            let here = cross_account.as_ref().unwrap_or(&ctx);
            let plan = call.plan(here, &mut record.decision).and_then(|plan| match (&plan, &check_condition) {
                (Plan::Propose(_), Some(check)) => check(&ctx).map(|()| plan),
                _ => Ok(plan),
            });
            let rejection = match plan {
                Ok(Plan::Propose(command)) => match self.propose(here, command).await? {
                    (Ok(applied), applied_index) => {
                        let newer = match call.responds_from_state() {
                            true => Some(self.view_after_write(caller, record).await?),
                            false => None,
                        };
                        call.applied(applied, newer.as_ref().unwrap_or(here))?;
                        return Ok(ServiceResponse { output: (), applied_index, age: None });
                    }
                    (Err(rejection), _) => Some(rejection),
                },
                // The outcome becomes visible when the request is planned again.
                Ok(Plan::Prepare(command)) => self.propose(here, command).await?.0.err(),
                Ok(Plan::Compute(work)) => {
                    work.await?;
                    None
                }
                Ok(Plan::Refuse(command, error)) => match self.propose(&ctx, command).await?.0 {
                    Ok(_) | Err(Refusal::Api(_)) => return Err(error),
                    Err(rejection) => Some(rejection),
                },
                Ok(Plan::Respond(())) if past_barrier => {
                    return Ok(ServiceResponse { output: (), applied_index: ctx.published.applied_index, age: None });
                }
                Err(error) if past_barrier => return Err(error),
                // This node's state may be stale.
                Ok(Plan::Respond(())) | Err(_) => None,
            };
            if let Some(rejection) = rejection {
                if let Some(error) = call.refused(rejection, here) {
                    return Err(error);
                }
                if !backoff.pause(started.elapsed(), ctx.deadline).await {
                    break;
                }
            }
            let newer = self.linearizable_view(caller, record).await?;
            if newer.namespace != ctx.namespace {
                // The caller's account has changed since the request was parsed.
                break;
            }
            ctx = newer;
            past_barrier = true;
        }
        Err(ApiError::new(ErrorCode::ServiceUnavailable, CONCURRENT_CHANGES))
    }

    /// Authenticates the caller before any large request body is decoded.
    ///
    /// The use case authenticates the caller again, against the snapshot used to serve the request. A rejection is
    /// audited if the operation is known.
    ///
    /// # Errors
    /// Errors from [`Self::enter`] and authentication; ServiceUnavailable if this node does not know the caller and has
    /// no quorum.
    pub(crate) async fn preauthenticate(
        &self,
        operation: Option<(&'static Operation, Action)>,
        caller: &Caller,
    ) -> Result<(), ApiError> {
        let result = self.preauthenticate_unrecorded(caller).await;
        match operation {
            Some((operation, action)) if result.is_err() => {
                self.open_record(action, caller).of_operation(Some(operation)).end(result).await
            }
            _ => result,
        }
    }

    async fn preauthenticate_unrecorded(&self, caller: &Caller) -> Result<(), ApiError> {
        // The action may still be unknown, and an authenticated caller releases its place at once.
        let _turn = self.enter_with_reserve(caller, || true)?;
        let authenticate =
            |state: &State| self.authenticator.authenticate(&caller.credential, state, self.clock.latest()).map(drop);
        if authenticate(&self.replicated.local_state().state).is_ok() {
            return Ok(());
        }
        // This node's state may be stale.
        let published = self.replicated.read_barrier(deadline(caller)).await;
        let published = published.map_err(no_quorum)?;
        let result = authenticate(&published.state);
        if result.as_ref().is_err_and(is_failed_authentication) {
            self.throttle.record_auth_failure(caller);
            self.authenticator.warn_if_unbound(caller, &published.state);
        }
        result
    }

    /// Rejects a request that no use case can handle. Returns `error`, unless the caller fails authentication or is
    /// throttled.
    pub(crate) async fn refuse<T>(
        &self,
        operation: &'static Operation,
        action: Action,
        caller: &Caller,
        error: ApiError,
    ) -> Result<T, ApiError> {
        let mut record = self.open_record(action, caller).of_operation(Some(operation));
        let result = self.refuse_recorded(caller, error, &mut record).await;
        record.end(result).await
    }

    async fn refuse_recorded<T>(
        &self,
        caller: &Caller,
        error: ApiError,
        record: &mut OpenRecord<'_>,
    ) -> Result<T, ApiError> {
        let _turn = self.enter(caller)?;
        let ctx = self.linearizable_view(caller, record).await?;
        self.throttle.charge(&ctx.principal, caller.arrived)?;
        Err(error)
    }

    /// Proposes a command that was planned on `ctx`, and returns its outcome and log index.
    pub(crate) async fn propose(&self, ctx: &RequestContext<'_>, command: Command) -> Result<(Outcome, u64), ApiError> {
        let proposal = Proposal {
            id: ProposalId::new(ctx.published.applied_index, key_service::random()),
            principal: ctx.principal.clone(),
            decided_at: ctx.published.applied_index,
            command,
        };
        let receipt = self.replicated.propose(proposal, ctx.deadline).await.map_err(not_proposed)?;
        Ok((receipt.outcome, receipt.index))
    }

    /// Returns a request context that includes this request's write.
    ///
    /// # Errors
    /// OutcomeUnknown: the write was applied, but the resulting state could not be read.
    async fn view_after_write<'a>(
        &'a self,
        caller: &'a Caller,
        record: &mut OpenRecord<'_>,
    ) -> Result<RequestContext<'a>, ApiError> {
        self.linearizable_view(caller, record).await.map_err(|_| ErrorCode::OutcomeUnknown.into())
    }

    /// Authenticates the caller on a snapshot that includes every write acknowledged so far.
    pub(crate) async fn linearizable_view<'a>(
        &'a self,
        caller: &'a Caller,
        record: &mut OpenRecord<'_>,
    ) -> Result<RequestContext<'a>, ApiError> {
        let published = self.replicated.read_barrier(deadline(caller)).await.map_err(no_quorum)?;
        self.current_view(caller, published, record)
    }

    /// Authenticates the caller on a snapshot that includes every identity, policy and key change acknowledged so far.
    /// Other data may be up to `max_age` old.
    async fn stale_view<'a>(
        &'a self,
        caller: &'a Caller,
        max_age: Duration,
        record: &mut OpenRecord<'_>,
    ) -> Result<(RequestContext<'a>, Duration), ApiError> {
        let stale = self.replicated.read_stale(max_age, deadline(caller)).await;
        let stale = stale.map_err(no_quorum)?;
        Ok((self.current_view(caller, stale.published, record)?, stale.age))
    }

    /// Authenticates the caller on a snapshot whose identities are up to date.
    pub(crate) fn current_view<'a>(
        &'a self,
        caller: &'a Caller,
        published: Arc<Published>,
        record: &mut OpenRecord<'_>,
    ) -> Result<RequestContext<'a>, ApiError> {
        let ctx = self.context(caller, published, record);
        // Count failures only here: a stale snapshot would also reject valid callers that it does not know yet.
        if record.principal.is_none() && ctx.as_ref().is_err_and(is_failed_authentication) {
            self.throttle.record_auth_failure(caller);
        }
        ctx
    }

    /// Authenticates the caller on the given snapshot.
    pub(crate) fn context<'a>(
        &'a self,
        caller: &'a Caller,
        published: Arc<Published>,
        record: &mut OpenRecord<'_>,
    ) -> Result<RequestContext<'a>, ApiError> {
        let now = self.clock.latest();
        let authenticated = self.authenticator.authenticate(&caller.credential, &published.state, now)?;
        record.principal = Some(authenticated.principal.clone());
        record.session.clone_from(&authenticated.session);
        if let Credential::Signature(signature) = &caller.credential
            && authenticated.session.is_none()
        {
            self.key_uses.note(signature.as_ref(), &caller.region, now, &published);
        }
        if !published.state.served_regions(&self.configured_regions).contains(&caller.region) {
            return Err(self.region_not_served(caller));
        }
        let account =
            authenticated.principal.account().or_else(|| published.state.cluster().map(|cluster| cluster.account));
        let account = account.ok_or(ErrorCode::ServiceUnavailable)?;
        let namespace = Namespace { account, region: caller.region.clone() };
        let ctx = self.view_of(caller, authenticated, namespace, now, published, record.work.clone());
        // A suspended session must be able to sign out, or it would work again when the Deny is removed.
        if record.action != Action::ConsoleLogout {
            must_be_admitted(&ctx)?;
        }
        Ok(ctx)
    }

    /// Returns a request context for the system principal, without authentication or authorization.
    pub(crate) fn system_view<'a>(
        &'a self,
        caller: &'a Caller,
        published: Arc<Published>,
        namespace: Namespace,
    ) -> RequestContext<'a> {
        let itself = Authenticated { principal: Principal::System, session: None };
        self.view_of(caller, itself, namespace, self.clock.latest(), published, RequestBudget::until(deadline(caller)))
    }

    fn view_of<'a>(
        &'a self,
        caller: &'a Caller,
        Authenticated { principal, session }: Authenticated,
        namespace: Namespace,
        now: Timestamp,
        published: Arc<Published>,
        work: Arc<RequestBudget>,
    ) -> RequestContext<'a> {
        RequestContext {
            caller,
            principal,
            session,
            namespace,
            deadline: deadline(caller),
            work,
            now,
            clock: &*self.clock,
            vault: &self.vault,
            barrier: &self.barrier,
            configured_regions: &self.configured_regions,
            members: &self.replicated,
            recording: &self.recording,
            access_dates: &self.access_dates,
            extensions: &self.extensions,
            published,
        }
    }

    fn region_not_served(&self, caller: &Caller) -> ApiError {
        match &caller.credential {
            Credential::Signature(_) => ApiError::UNKNOWN_SIGNING_REGION,
            Credential::Certificate(_)
            | Credential::CertificateWithSession { .. }
            | Credential::Console(_)
            | Credential::Nothing => {
                let served = self.regions();
                let regions: Vec<&str> = served.iter().map(Region::as_str).collect();
                ApiError::validation(format_args!(
                    "Value '{}' at 'region' failed to satisfy constraint: Member must satisfy enum value set: [{}]",
                    caller.region,
                    regions.join(", ")
                ))
                .with_reason(types::Reason::UnknownRegion)
            }
        }
    }
}

fn is_failed_authentication(error: &ApiError) -> bool {
    matches!(error.code, ErrorCode::UnrecognizedClient | ErrorCode::InvalidSignature)
}

pub(crate) fn not_proposed(error: ProposeError) -> ApiError {
    match error {
        ProposeError::Unavailable => ApiError::new(
            ErrorCode::ServiceUnavailable,
            "This node has no quorum, or too many writes are in flight. Nothing was changed. If retries fail, see \
             `conclave cluster status`.",
        ),
        ProposeError::Unknown => ErrorCode::OutcomeUnknown.into(),
    }
}

/// Returns the error for a failed read barrier.
pub(crate) fn no_quorum(_: NoQuorum) -> ApiError {
    ApiError::NO_QUORUM
}
