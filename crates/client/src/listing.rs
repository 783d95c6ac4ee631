//! Automatic pagination.

use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll};

use futures_util::stream::{iter, try_unfold};
use futures_util::{Stream, StreamExt, TryStreamExt};
use proto::{Method, audit, cluster, identity, secrets};

use crate::batch::{BatchGetSecretValue, UnreadSecret, batch};
use crate::client::Client;
use crate::error::Error;
use crate::retry::RetryPolicy;
use crate::secrets::{
    ListSecretVersionIds, ListSecrets, Secret, SecretDescription, VersionDescription, description, version,
};

/// A paginated request: [`ListSecrets`], [`ListSecretVersionIds`], [`BatchGetSecretValue`], the list requests in
/// [`keys`](crate::keys), and the requests with a pagination marker in [`identity`](crate::identity),
/// [`sessions`](crate::sessions), [`accounts`](crate::accounts) and [`audit`](crate::audit).
pub trait Listing: Send + 'static {
    /// The type of the listed entries.
    type Entry: Send + 'static;
    #[doc(hidden)]
    type Message: Method + Clone;

    #[doc(hidden)]
    fn message(self) -> Self::Message;

    #[doc(hidden)]
    fn go_on(message: &mut Self::Message, marker: String);

    #[doc(hidden)]
    fn page(reply: <Self::Message as Method>::Response) -> Paged<Self::Entry>;
}

/// The entries on a page, and the marker for the next page.
pub(crate) type Paged<T> = Result<(Vec<T>, Option<String>), Error>;

/// A stream of listed entries that fetches pages on demand.
pub struct Entries<T>(Pin<Box<dyn Stream<Item = Result<T, Error>> + Send>>);

impl<T> Entries<T> {
    /// Returns the next entry, or `None` after the last entry or an error.
    pub async fn next(&mut self) -> Option<Result<T, Error>> {
        StreamExt::next(self).await
    }

    /// Collects all remaining entries.
    ///
    /// # Errors
    /// Returns the [`Error`] of the first page that cannot be fetched.
    pub async fn all(self) -> Result<Vec<T>, Error> {
        self.try_collect().await
    }
}

impl<T> Stream for Entries<T> {
    type Item = Result<T, Error>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.as_mut().poll_next(cx)
    }
}

impl<T> fmt::Debug for Entries<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Entries")
    }
}

impl Client {
    /// Streams all results of a paginated request, as in `client.list(ListSecrets::default())`. Changes made between
    /// pages may or may not be reflected.
    pub fn list<L: Listing>(&self, request: L) -> Entries<L::Entry> {
        let cluster = self.cluster.clone();
        let pages = try_unfold(Some(request.message()), move |message| {
            let cluster = cluster.clone();
            async move {
                let Some(mut message) = message else { return Ok(None) };
                let (entries, marker) = L::page(cluster.call(RetryPolicy::Read, message.clone()).await?)?;
                let next = marker.filter(|marker| !marker.is_empty()).map(|marker| {
                    L::go_on(&mut message, marker);
                    message
                });
                Ok::<_, Error>(Some((iter(entries.into_iter().map(Ok::<_, Error>)), next)))
            }
        });
        Entries(Box::pin(pages.try_flatten()))
    }
}

/// Implements `Listing`. The arguments are the request type, its protobuf message, the field that holds the message,
/// the marker field, and the conversion from a response to a page.
macro_rules! listing {
    ($request:ty, $message:ty $(, $inner:tt)?: $marker:ident, |$reply:ident| $page:expr => $entry:ty) => {
        impl crate::listing::Listing for $request {
            type Entry = $entry;
            type Message = $message;

            fn message(self) -> Self::Message {
                self$(.$inner)?
            }

            fn go_on(message: &mut Self::Message, marker: String) {
                message.$marker = Some(marker);
            }

            fn page($reply: <$message as proto::Method>::Response) -> crate::listing::Paged<Self::Entry> {
                $page
            }
        }
    };
}
pub(crate) use listing;

/// Implements `Listing` for requests whose entries are converted to this crate's types.
macro_rules! listings {
    ($($request:ty, $message:ty: $list:ident by $convert:expr => $entry:ty, $marker:ident, $next:ident;)+) => {$(
        crate::listing::listing! {
            $request, $message, 0: $marker, |reply| {
                let entries = reply.$list.into_iter().map($convert).collect::<Result<_, crate::Error>>()?;
                Ok((entries, reply.$next))
            } => $entry
        }
    )+};
}
pub(crate) use listings;

/// Implements `Listing` for protobuf requests whose entries are returned unconverted.
macro_rules! messages {
    ($marker:ident: $($package:ident $request:ident: $list:ident as $entry:ty;)+) => {$(
        listing! { $package::v1::$request, Self: $marker, |reply| Ok((reply.$list, reply.$marker)) => $entry }
    )+};
}

/// Adds the `max_results` and `next_token` setters to paginated Secrets Manager requests.
macro_rules! pages {
    ($($request:ident: $size:literal;)+) => {$(
        impl $request {
            #[doc = $size]
            pub const fn max_results(mut self, max_results: i32) -> Self {
                self.0.max_results = Some(max_results);
                self
            }

            /// Continues from the token returned with the previous page.
            pub fn next_token(mut self, next_token: impl Into<String>) -> Self {
                self.0.next_token = Some(next_token.into());
                self
            }
        }
    )+};
}

pages! {
    BatchGetSecretValue: "Sets the page size, from 1 to 20 (default 20). Only valid with filters.";
    ListSecrets: "Sets the page size, from 1 to 100 (default 100).";
    ListSecretVersionIds: "Sets the page size, from 1 to 100 (default 100).";
}

listings! {
    ListSecrets, secrets::v1::ListSecretsRequest:
        secret_list by description => SecretDescription, next_token, next_token;
    ListSecretVersionIds, secrets::v1::ListSecretVersionIdsRequest:
        versions by version => VersionDescription, next_token, next_token;
}

messages! {
    next_token:
    audit LookupEventsRequest: events as audit::v1::Event;
    audit SearchEventsRequest: events as audit::v1::Event;
}

messages! {
    marker:
    cluster ListAccountsRequest: accounts as cluster::v1::Account;
    identity GetGroupRequest: users as identity::v1::User;
    identity ListAccessKeysRequest: access_key_metadata as identity::v1::AccessKeyMetadata;
    identity ListAttachedGroupPoliciesRequest: attached_policies as identity::v1::AttachedPolicy;
    identity ListAttachedRolePoliciesRequest: attached_policies as identity::v1::AttachedPolicy;
    identity ListAttachedUserPoliciesRequest: attached_policies as identity::v1::AttachedPolicy;
    identity ListCertificateBindingsRequest: bindings as identity::v1::CertificateBinding;
    identity ListEntitiesForPolicyRequest: holders as identity::v1::PolicyHolder;
    identity ListGroupPoliciesRequest: policy_names as String;
    identity ListGroupsForUserRequest: groups as identity::v1::Group;
    identity ListGroupsRequest: groups as identity::v1::Group;
    identity ListMfaDevicesRequest: mfa_devices as identity::v1::MfaDevice;
    identity ListOidcProviderTagsRequest: tags as identity::v1::Tag;
    identity ListPoliciesRequest: policies as identity::v1::Policy;
    identity ListPolicyTagsRequest: tags as identity::v1::Tag;
    identity ListPolicyVersionsRequest: versions as identity::v1::PolicyVersion;
    identity ListRolePoliciesRequest: policy_names as String;
    identity ListRoleTagsRequest: tags as identity::v1::Tag;
    identity ListRolesRequest: roles as identity::v1::Role;
    identity ListUserPoliciesRequest: policy_names as String;
    identity ListUserTagsRequest: tags as identity::v1::Tag;
    identity ListUsersRequest: users as identity::v1::User;
    identity ListVirtualMfaDevicesRequest: virtual_mfa_devices as identity::v1::VirtualMfaDevice;
    identity SimulateCustomPolicyRequest: evaluation_results as identity::v1::EvaluationResult;
    identity SimulatePrincipalPolicyRequest: evaluation_results as identity::v1::EvaluationResult;
}

// Within each page, the secrets come first, followed by the errors.
listing! {
    BatchGetSecretValue, secrets::v1::BatchGetSecretValueRequest, 0: next_token, |reply| {
        let page = batch(reply)?;
        let entries = page.secrets.into_iter().map(Ok).chain(page.errors.into_iter().map(Err)).collect();
        Ok((entries, page.next_token))
    } => Result<Secret, UnreadSecret>
}
