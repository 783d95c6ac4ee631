//! Recovery of a key whose policy locks everyone out.
//!
//! A key policy also binds root, so root must present an unseal provider to reset one. That grants nothing new: anyone
//! who holds a provider and a backup can already decrypt every key. The reset is an ordinary policy change in the log.

use std::sync::Arc;
use std::time::Instant;

use api::cluster::ResetKeyPolicyInput;
use api::responses;
use consensus::Proposal;
use state::{ChangeKey, Command, EncryptionKey, KeyChange, Refusal};
use types::{ApiError, ErrorCode, KeyId, Namespace, Plaintext, Principal, ProposalId};

use crate::admin::seal::{self, KEYRING_CHANGE_TIMEOUT, Providers, UnsealCredential, propose_until_known};
use crate::kms::arn_of;
use crate::kms::policies::default_policy;
use crate::kms::validate::key_in_any_account;
use crate::pipeline::authorize::{Authorized, Object, Target};
use crate::pipeline::macros::use_case;
use crate::pipeline::{RequestContext, no_quorum};
use crate::service::Service;
use crate::service::administration::Administration;

/// The credentials with which a caller shows that it holds an unseal provider.
#[derive(Default)]
pub struct PresentedCredentials {
    /// The key in a keyfile.
    pub keyfile_key: Option<Plaintext>,
    pub attended: Vec<UnsealCredential>,
}

impl std::fmt::Debug for PresentedCredentials {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("PresentedCredentials")
    }
}

#[derive(Debug)]
pub(crate) struct ResetKeyPolicyRequest {
    key: KeyId,
    presented: Arc<PresentedCredentials>,
}

impl Target for ResetKeyPolicyRequest {
    fn resource(&self) -> Option<&str> {
        None
    }

    /// Returns the key without its policy. Other callers must not learn from their audit trail whether the key exists.
    fn object<'v>(&'v self, ctx: &'v RequestContext<'_>) -> Object<'v> {
        let may_know = matches!(ctx.principal, Principal::Root(account) if ctx.state().is_first_account(account));
        let arn = ctx.state().encryption_key(&self.key).filter(|_| may_know).and_then(|key| regional_arn(key));
        arn.map_or(Object::Any, |arn| Object::Named { arn: arn.into(), tags: &[] })
    }
}

#[derive(Debug)]
pub(crate) struct ResetKeyPolicyOutput {
    arn: String,
    unseal_provider: String,
    previous_policy: String,
}

responses! {
    ResetKeyPolicyOutput: |output| {
        "KeyId": output.arn,
        "UnsealProvider": output.unseal_provider,
        "PreviousPolicy": output.previous_policy,
    }
}

use_case! {
    /// Replaces a key's policy with the default policy of the account that owns it.
    ResetKeyPolicy(ResetKeyPolicyInput => ResetKeyPolicyRequest) -> ResetKeyPolicyOutput = parse;
}

fn parse(input: ResetKeyPolicyInput, _: &Namespace) -> Result<ResetKeyPolicyRequest, ApiError> {
    let key = key_in_any_account(&input.key_id.unwrap_or_default())?;
    let presented = PresentedCredentials { keyfile_key: input.keyfile_key, attended: seal::given(input.credentials)? };
    Ok(ResetKeyPolicyRequest { key, presented: Arc::new(presented) })
}

impl Administration for ResetKeyPolicy {
    const REQUIRES_AUDIT: bool = true;

    fn subject(request: &ResetKeyPolicyRequest) -> Option<String> {
        Some(format!("policy of key {}", request.key))
    }

    async fn perform(
        request: Authorized<'_, ResetKeyPolicyRequest>,
        service: &Service,
        principal: &Principal,
    ) -> Result<ResetKeyPolicyOutput, ApiError> {
        let id = request.key;
        let deadline = Instant::now() + KEYRING_CHANGE_TIMEOUT;
        let published = service.replica().read_barrier(deadline).await.map_err(no_quorum)?;
        let state = &published.state;
        let Some(key) = state.encryption_key(&id) else {
            return Err(ApiError::new(ErrorCode::NotFound, format!("Key {id} does not exist.")));
        };
        let (Some(previous), Some(arn)) = (&key.policy, regional_arn(key)) else {
            return Err(invalid(format!("Key {id} is managed by the service, so its policy cannot be changed.")));
        };
        if !state.is_open(key.account) {
            return Err(invalid(format!("Key {id} belongs to the closed account {}. Reopen it first.", key.account)));
        }

        let keyring = state.keyring().cloned();
        let presented = request.presented.clone();
        let providers = service.pipeline.extension::<Providers>();
        let provider =
            providers.with_custody(move |custody| custody.verify_possession(keyring.as_deref(), &presented)).await?;

        let change = KeyChange::Policy(default_policy(key.account).into());
        let proposal = Proposal {
            id: ProposalId::new(published.applied_index, key_service::random()),
            principal: principal.clone(),
            decided_at: published.applied_index,
            command: Command::ChangeKey(ChangeKey { key: id, change }),
        };
        match propose_until_known(service.replica(), proposal, deadline).await?.outcome {
            Ok(_) => {
                let previous_policy = state.render_policy(key.account, previous).to_string();
                Ok(ResetKeyPolicyOutput { arn, unseal_provider: provider.id, previous_policy })
            }
            Err(Refusal::Api(error)) => Err(error),
            Err(Refusal::Key(state::KeyRefusal::PolicyTooLong)) => {
                Err(crate::kms::limit("The default key policy exceeds the quota on the size of key policies."))
            }
            Err(Refusal::Conflict | Refusal::Forgotten) => {
                Err(invalid(format!("The reset of key {id} conflicted with a concurrent change. Retry it.")))
            }
            Err(Refusal::Key(_) | Refusal::Identity(_)) => Err(ErrorCode::InternalService.into()),
        }
    }
}

/// Returns `None` for the default key that all regions share.
fn regional_arn(key: &EncryptionKey) -> Option<String> {
    Some(arn_of(key.id, &Namespace { account: key.account, region: key.region.clone()? }))
}

fn invalid(message: String) -> ApiError {
    ApiError::new(ErrorCode::InvalidRequest, message)
}
