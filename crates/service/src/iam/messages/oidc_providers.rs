//! Identity providers.

use api::{Entries, Value, answers, filled};
use types::{Tag, Timestamp};

/// CreateOpenIDConnectProvider's answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CreateOpenIDConnectProviderOutput {
    /// The ARN, which trust policies name.
    pub open_id_connect_provider_arn: String,
    /// Tags.
    pub tags: Vec<Tag>,
}

/// GetOpenIDConnectProvider's answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GetOpenIDConnectProviderOutput {
    /// The issuer without its scheme, as AWS shows it.
    pub url: String,
    /// The audiences that count.
    pub client_id_list: Vec<String>,
    /// SHA-1 digests of certificates.
    pub thumbprint_list: Vec<String>,
    /// Time of its creation.
    pub create_date: Timestamp,
    /// Tags.
    pub tags: Vec<Tag>,
    /// The keys that were given.
    pub keys: Option<String>,
    /// URL that the keys are fetched from, if one was given.
    pub keys_url: Option<String>,
    /// The only authorities whose certificates count there.
    pub authorities: Option<String>,
    /// The issuer that the tokens name, if that is not the URL.
    pub token_issuer: Option<String>,
    /// URL of the API server that reviews the tokens.
    pub token_review_server: Option<String>,
}

/// ListOpenIDConnectProviders' answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListOpenIDConnectProvidersOutput {
    /// The ARNs of all.
    pub open_id_connect_provider_list: Vec<String>,
}

/// A provider in a listing, as AWS tells it.
struct Listed<'a>(&'a str);

answers! {
    CreateOpenIDConnectProviderOutput: |output| {
        "OpenIDConnectProviderArn": output.open_id_connect_provider_arn,
        "Tags": filled(&output.tags),
    }
    GetOpenIDConnectProviderOutput: |output| {
        "Url": output.url,
        "ClientIDList": output.client_id_list,
        "ThumbprintList": output.thumbprint_list,
        "CreateDate": output.create_date,
        "Tags": filled(&output.tags),
        ours "Keys": output.keys,
        ours "KeysUrl": output.keys_url,
        ours "Authorities": output.authorities,
        ours "TokenIssuer": output.token_issuer,
        ours "TokenReviewServer": output.token_review_server,
    }
    ListOpenIDConnectProvidersOutput: |output| {
        aws "OpenIDConnectProviderList":
            Entries(&output.open_id_connect_provider_list, |arn, to| to(Value::Object(&Listed(arn)))),
        ours "OpenIDConnectProviderList": output.open_id_connect_provider_list,
    }
    Listed<'_>: |provider| {
        "Arn": provider.0,
    }
}
