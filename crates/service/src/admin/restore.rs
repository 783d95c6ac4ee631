//! The hold of a cluster that was restored from a backup, and its end.
//!
//! Until then no rotation begins and nothing due is removed: see `state/src/restore/epoch.rs`. An operator first looks at
//! the deletions that are due, and has the current values of secrets that rotate tried at their databases. A database
//! has kept the password of its last rotation, which the backup may not know.

use std::sync::Arc;
use std::time::Instant;

use api::answers;
use api::cluster::{DescribeHoldInput, ResumeInput, TryRotationsInput};
use consensus::{Proposal, Replica};
use futures_util::future::join_all;
use state::{Applied, Command, Refusal, Resume, RotateSecret, Secret, SecretUid, State};
use types::{
    ApiError, ErrorCode, KeyId, Namespace, Principal, ProposalId, SecretArn, StagingLabel, Timestamp, VersionId,
};

use super::cluster::OfCluster;
use super::seal::{CHANGE_TIME, settled};
use super::use_case::Administration;
use crate::pipeline::Pipeline;
use crate::pipeline::authorize::Authorized;
use crate::pipeline::macros::{no_resource, use_case};
use crate::rotation::function_of;
use crate::rotation::rotators::try_function;
use crate::service::Service;

/// Deletions that are shown.
const SHOWN: usize = 100;
/// Secrets that one call tries, all at the same time.
const TRIED_AT_ONCE: usize = 16;
/// Secrets that one call has rotated anew.
const ROTATED_AT_ONCE: usize = 100;

/// Work that waits until a restored cluster resumes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HoldOutput {
    /// True until the cluster resumes.
    pub held: bool,
    /// Number of the cluster's life: 1 unless it was restored.
    pub epoch: u64,
    /// Time when it was restored.
    pub restored: Option<Timestamp>,
    /// Address of a node that still serves, although the cluster was restored without it.
    pub rival: Option<String>,
    /// Deletions whose windows have ended, the first ones of each kind.
    pub due: Vec<DueDeletion>,
    /// Number of all such deletions.
    pub due_count: usize,
    /// Number of the secrets that rotate by a schedule.
    pub rotating: usize,
}

/// A deletion whose window has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DueDeletion {
    /// `secret`, `key` or `account`.
    pub kind: &'static str,
    /// ARN of the secret, id of the key or the account.
    pub name: String,
    /// End of the window.
    pub due: Timestamp,
}

/// The result of a trial of current values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TryRotationsOutput {
    /// Secrets that were tried: those with a rotator that is built in.
    pub tried: usize,
    /// The secrets whose values are not taken.
    pub failures: Vec<FailedTrial>,
    /// The number that the next call goes on with; absent after the last one.
    pub next: Option<u64>,
}

/// A secret whose current value is not taken.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailedTrial {
    /// The secret.
    pub secret: SecretArn,
    /// The reason, without any value.
    pub why: String,
}

answers! {
    HoldOutput: |hold| {
        "Held": hold.held,
        "Epoch": hold.epoch,
        "RestoredMs": hold.restored.map(Timestamp::as_millis),
        "Rival": hold.rival,
        "Due": hold.due,
        "DueCount": hold.due_count,
        "Rotating": hold.rotating,
    }
    DueDeletion: |deletion| {
        "Kind": deletion.kind,
        "Name": deletion.name,
        "DueMs": deletion.due.as_millis(),
    }
    TryRotationsOutput: |trial| {
        "Tried": trial.tried,
        "Failures": trial.failures,
        "Next": trial.next,
    }
    FailedTrial: |failed| {
        "Secret": failed.secret,
        "Why": failed.why,
    }
}

fn hold_of(replica: &Replica, state: &State, now: Timestamp) -> HoldOutput {
    let shown = |kind, name, due| DueDeletion { kind, name, due };
    let secrets = state.due(now).filter_map(|uid| {
        let secret = state.secret(uid)?;
        Some(shown("secret", secret.arn.as_str().to_owned(), secret.deletion?.due))
    });
    let keys = state.keys_due(now).filter_map(|id| {
        let due = state.encryption_key(&id)?.deletion_date()?;
        Some(shown("key", id.to_string(), due))
    });
    let accounts = state.accounts_due(now).map(|id| {
        let ends = state.account(&id).map_or(now, |account| account.ends().unwrap_or(now));
        shown("account", id.to_string(), ends)
    });
    let due = secrets.take(SHOWN).chain(keys.take(SHOWN)).chain(accounts.take(SHOWN)).collect();
    let due_count = state.due(now).count() + state.keys_due(now).count() + state.accounts_due(now).count();
    HoldOutput {
        held: state.is_held(),
        epoch: state.epoch(),
        restored: state.founding().map(|founding| founding.at),
        rival: replica.rival(),
        due,
        due_count,
        rotating: state.rotating_from(SecretUid(0)).count(),
    }
}

use_case! {
    /// Shows what waits until the cluster resumes.
    DescribeHold(DescribeHoldInput => OfCluster) -> HoldOutput = |_, _| Ok(OfCluster), action = DescribeCluster;
}

impl Administration for DescribeHold {
    async fn perform(_: Authorized<'_, OfCluster>, service: &Service, _: &Principal) -> Result<HoldOutput, ApiError> {
        let replica = service.replica();
        Ok(hold_of(replica, &replica.local_state().state, service.pipeline.clock.now()))
    }
}

/// TryRotations, parsed.
#[derive(Debug)]
pub(crate) struct TryRotationsRequest {
    from: SecretUid,
}

/// Resume, parsed.
#[derive(Debug)]
pub(crate) struct ResumeRequest {
    epoch: u64,
    rotate: Vec<SecretArn>,
}

no_resource!(TryRotationsRequest, ResumeRequest);

use_case! {
    /// Has the rotators of some secrets log in with the current values. Nothing is changed.
    TryRotations(TryRotationsInput => TryRotationsRequest) -> TryRotationsOutput = parse_try_rotations,
        action = ResumeCluster;
}

fn parse_try_rotations(input: TryRotationsInput, _: &Namespace) -> Result<TryRotationsRequest, ApiError> {
    Ok(TryRotationsRequest { from: SecretUid(input.from.unwrap_or_default().cast_unsigned()) })
}

impl Administration for TryRotations {
    async fn perform(
        request: Authorized<'_, TryRotationsRequest>,
        service: &Service,
        _: &Principal,
    ) -> Result<TryRotationsOutput, ApiError> {
        let published = service.replica().local_state();
        let state = &published.state;
        let mut secrets: Vec<_> = state.rotating_from(request.from).take(TRIED_AT_ONCE + 1).collect();
        let next = if secrets.len() > TRIED_AT_ONCE { secrets.pop().map(|secret| secret.uid.0) } else { None };
        let mut trials = Vec::with_capacity(secrets.len());
        for secret in secrets {
            trials.push(try_current(&service.pipeline, state, secret));
        }
        let trials: Vec<_> = join_all(trials).await.into_iter().flatten().collect();
        let tried = trials.len();
        Ok(TryRotationsOutput { tried, failures: trials.into_iter().filter_map(Result::err).collect(), next })
    }
}

/// Tries the current value of a secret; `None` if only the rotator's own program could.
async fn try_current(
    pipeline: &Arc<Pipeline<Replica>>,
    state: &State,
    secret: &Secret,
) -> Option<Result<(), FailedTrial>> {
    let function = function_of(pipeline, state, secret).ok().filter(|function| function.is_built_in)?;
    let current = secret.holder(&StagingLabel::Current)?;
    let tried = try_function(pipeline, &function, secret, current).await;
    Some(tried.map_err(|why| FailedTrial { secret: secret.arn.clone(), why }))
}

use_case! {
    /// Ends the hold, and has secrets rotated anew. Doing it again is harmless.
    ///
    /// It answers InvalidRequest when a node that the cluster was restored without still serves.
    ResumeCluster(ResumeInput => ResumeRequest) -> HoldOutput = parse_resume_cluster;
}

fn parse_resume_cluster(input: ResumeInput, _: &Namespace) -> Result<ResumeRequest, ApiError> {
    let rotate = input.rotate.unwrap_or_default();
    if rotate.len() > ROTATED_AT_ONCE {
        return Err(ApiError::validation(format_args!(
            "At most {ROTATED_AT_ONCE} secrets can be rotated anew by one call."
        )));
    }
    let rotate = rotate.iter().map(|arn| SecretArn::from_stored(arn)).collect();
    Ok(ResumeRequest { epoch: input.epoch.unwrap_or_default().cast_unsigned(), rotate })
}

impl Administration for ResumeCluster {
    fn subject(request: &ResumeRequest) -> Option<String> {
        Some(format!("epoch {}, {} secrets rotated anew", request.epoch, request.rotate.len()))
    }

    async fn perform(
        request: Authorized<'_, ResumeRequest>,
        service: &Service,
        principal: &Principal,
    ) -> Result<HoldOutput, ApiError> {
        let (replica, deadline) = (service.replica(), Instant::now() + CHANGE_TIME);
        if let Some(at) = replica.rival() {
            return Err(ApiError::new(ErrorCode::InvalidRequest, still_serves(&at)));
        }
        let command = Command::Resume(Resume { epoch: request.epoch });
        match propose(replica, principal.clone(), command, deadline).await? {
            Ok(_) => {}
            Err(Refusal::Api(error)) => return Err(error),
            Err(_) => return Err(ApiError::new(ErrorCode::InvalidRequest, NOT_RESTORED)),
        }
        for target in &request.rotate {
            let Some(token) = VersionId::parse(&KeyId(crate::pipeline::request_id::new_uuid()).to_string()).ok() else {
                continue;
            };
            let (target, function, rules) = (target.clone(), None, None);
            let rotate = RotateSecret { target, token, function, rules, immediately: true };
            // A secret that is gone, or rotates already, needs nothing.
            if let Err(refusal) = propose(replica, Principal::System, Command::RotateSecret(rotate), deadline).await? {
                tracing::debug!(?refusal, "a secret is not rotated anew");
            }
        }
        Ok(hold_of(replica, &replica.local_state().state, service.pipeline.clock.now()))
    }
}

const NOT_RESTORED: &str = "The cluster was not restored from a backup, or it was restored once more meanwhile.";

fn still_serves(at: &str) -> String {
    format!("The cluster still serves at {at}, as it was before the restore. Stop those nodes, or this cluster.")
}

async fn propose(
    replica: &Replica,
    principal: Principal,
    command: Command,
    deadline: Instant,
) -> Result<Result<Applied, Refusal>, ApiError> {
    let published = replica.read_barrier(deadline).await.map_err(crate::pipeline::no_quorum)?;
    let decided_at = published.applied_index;
    let id = ProposalId::new(decided_at, key_service::random());
    let receipt = settled(replica, Proposal { id, principal, decided_at, command }, deadline).await?;
    Ok(receipt.outcome)
}
