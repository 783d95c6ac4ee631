//! The KMS keys that a reader of a secret needs.
//!
//! DescribeSecret returns the key as it was given, which may be an alias that has since moved to another key. This
//! query is authorized and audited as DescribeSecret, and returns the keys themselves.

use std::collections::BTreeSet;

use api::secrets::DescribeSecretInput;
use api::{Output, responses};
use state::KeyManager;
use types::{ApiError, Namespace, SecretArn};

use crate::pipeline::authorize::{Action, Authorized};
use crate::pipeline::caller::Caller;
use crate::pipeline::macros::use_case;
use crate::pipeline::resource_id::key_arn;
use crate::pipeline::{Call, Read, RequestContext};
use crate::secrets::key_uses;
use crate::secrets::validate::{self, DescribeSecretRequest};
use crate::service::Service;

impl Service {
    /// Returns a secret's `ARN`, and as `KeyArns` the customer managed keys of its current and future values.
    ///
    /// # Errors
    /// The errors of DescribeSecret.
    pub async fn secret_keys(&self, caller: &Caller, secret_id: &str) -> Result<Box<dyn Output>, ApiError> {
        let mut call = Call::<DescribeSecretKeys>::new(DescribeSecretInput { secret_id: Some(secret_id.to_owned()) });
        self.pipeline.run_read(caller, &mut call).await?;
        call.into_output()
    }
}

use_case! {
    DescribeSecretKeys(DescribeSecretInput => DescribeSecretRequest) -> SecretKeys = validate::describe_secret,
        action = DescribeSecret;
}

impl Read for DescribeSecretKeys {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<SecretKeys, ApiError> {
        let secret = ctx.secret(&request.secret)?;
        let uses = [Action::GetSecretValue, Action::PutSecretValue].map(|action| key_uses(action, secret, ctx.state()));
        let keys = uses.iter().flatten().map(|used| used.key).filter(|key| key.manager == KeyManager::Customer);
        // A replica may use its primary's key, which is in another region.
        let arns = keys
            .filter_map(|key| Some(key_arn(&Namespace { account: key.account, region: key.region.clone()? }, key.id)));
        Ok(SecretKeys { arn: secret.arn.clone(), key_arns: arns.collect::<BTreeSet<_>>().into_iter().collect() })
    }
}

pub(crate) struct SecretKeys {
    arn: SecretArn,
    key_arns: Vec<String>,
}

responses! {
    SecretKeys: |keys| {
        "ARN": keys.arn,
        "KeyArns": keys.key_arns,
    }
}
