//! Authorization targets and condition keys of rotation requests.

use super::validate::{CancelRotateSecretRequest, RotateSecretRequest};
use crate::secrets::targets::secret_targets;

secret_targets! {
    CancelRotateSecretRequest;

    RotateSecretRequest: |request, keys, _ctx| {
        keys.set_some("secretsmanager:RotationLambdaARN", request.function.as_deref());
        keys.flag("secretsmanager:ModifyRotationRules", !matches!(request.rules, Ok(None)));
        keys.flag("secretsmanager:RotateImmediately", request.immediately);
    };
}
