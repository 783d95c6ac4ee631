//! Response types for OpenID Connect identity providers.

use api::{Entries, Value, omit_if_empty, responses};
use types::{Tag, Timestamp};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CreateOpenIDConnectProviderOutput {
    /// The ARN to reference in trust policies.
    pub open_id_connect_provider_arn: String,
    pub tags: Vec<Tag>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GetOpenIDConnectProviderOutput {
    /// The issuer URL without its scheme, as AWS displays it.
    pub url: String,
    /// The accepted audiences.
    pub client_id_list: Vec<String>,
    /// SHA-1 certificate thumbprints.
    pub thumbprint_list: Vec<String>,
    pub create_date: Timestamp,
    pub tags: Vec<Tag>,
    /// Statically configured signing keys.
    pub keys: Option<String>,
    /// The URL to fetch signing keys from, if configured.
    pub keys_url: Option<String>,
    /// The only CAs to trust when connecting to the provider.
    pub authorities: Option<String>,
    /// The issuer in the provider's tokens, if it differs from the URL.
    pub token_issuer: Option<String>,
    /// URL of the Kubernetes API server that handles token reviews.
    pub token_review_server: Option<String>,
    /// The single sign-on settings. All are absent or empty if it is not configured.
    pub sign_in_client_id: Option<String>,
    pub sign_in_name_claim: Option<String>,
    pub sign_in_scopes: Vec<String>,
    pub sign_in_has_client_secret: Option<bool>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckOpenIDConnectProviderKeysOutput {
    /// Why the keys could not be fetched, if they could not.
    pub failure: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListOpenIDConnectProvidersOutput {
    pub open_id_connect_provider_list: Vec<String>,
}

/// A provider list entry in AWS's wire format.
struct ProviderListEntry<'a>(&'a str);

responses! {
    CreateOpenIDConnectProviderOutput: |output| {
        "OpenIDConnectProviderArn": output.open_id_connect_provider_arn,
        "Tags": omit_if_empty(&output.tags),
    }
    CheckOpenIDConnectProviderKeysOutput: |output| {
        "Failure": output.failure,
    }
    GetOpenIDConnectProviderOutput: |output| {
        "Url": output.url,
        "ClientIDList": output.client_id_list,
        "ThumbprintList": output.thumbprint_list,
        "CreateDate": output.create_date,
        "Tags": omit_if_empty(&output.tags),
        ours "Keys": output.keys,
        ours "KeysUrl": output.keys_url,
        ours "Authorities": output.authorities,
        ours "TokenIssuer": output.token_issuer,
        ours "TokenReviewServer": output.token_review_server,
        ours "SignInClientID": output.sign_in_client_id,
        ours "SignInNameClaim": output.sign_in_name_claim,
        ours "SignInScopes": omit_if_empty(&output.sign_in_scopes),
        ours "SignInHasClientSecret": output.sign_in_has_client_secret,
    }
    ListOpenIDConnectProvidersOutput: |output| {
        aws "OpenIDConnectProviderList":
            Entries(&output.open_id_connect_provider_list, |arn, to| to(Value::Object(&ProviderListEntry(arn)))),
        ours "OpenIDConnectProviderList": output.open_id_connect_provider_list,
    }
    ProviderListEntry<'_>: |provider| {
        "Arn": provider.0,
    }
}
