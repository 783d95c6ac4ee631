//! The allowlist of notification receivers, and the webhook request format.
//!
//! Tenants choose the receivers, but connections originate from a node. Nothing is therefore allowed until the operator
//! lists it, and each connection goes to an address that was checked after DNS resolution.

use std::time::Duration;

use ::cloudwatch::iso_8601;
use http::header::AUTHORIZATION;
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use lettre::Message;
use net::{FetchError, PostRequest, Route, Trust};
use serde_json::{Map, Value, json};
use state::{Notice, Subscription, Topic};
use types::{Plaintext, Timestamp};

use super::email::{MailServer, Mailer};
use super::endpoint::{Endpoint, Webhook};
use super::subscriptions::arn_of;
use super::webhook_signature::Signer;
use crate::pipeline::egress::{Destinations, EgressPolicy};

/// Timeout for a receiver to accept a message. Source: SNS developer guide.
pub(super) const SEND_TIMEOUT: Duration = Duration::from_secs(15);
// Deliveries that the settings forbid are retried, since the operator can still fix the settings.
const ADDRESS_NOT_ALLOWED: &str = "the leader's [notify.smtp] settings are missing or do not allow the address";
const HOST_NOT_ALLOWED: &str = "the leader's [notify] settings are missing or do not allow the host";

/// Allowed notification receivers.
#[derive(Debug, Default)]
pub struct NotifySettings {
    /// Networks and hosts allowed for webhooks. `None` disables webhooks.
    pub webhooks: Option<Destinations>,
    /// Whether webhooks may target loopback addresses.
    pub allow_loopback: bool,
    /// CA certificates for webhooks, in PEM format. `None` uses the system trust store.
    pub authorities: Option<String>,
    /// Key for signing webhook requests.
    pub signing_key: Option<Plaintext>,
    /// The SMTP server. `None` disables email.
    pub mail: Option<MailServer>,
}

impl NotifySettings {
    pub(super) fn destinations(&self) -> Destinations {
        self.webhooks.clone().unwrap_or_else(Destinations::deny_all)
    }
}

/// A failed delivery attempt. Neither `reason` nor `detail` contains the endpoint's path or credentials.
#[derive(Debug)]
pub(super) struct Failure {
    /// The cause, in a form that is safe to show to the subscription's owner.
    pub(super) reason: String,
    /// Details for the operator's log.
    pub(super) detail: Option<String>,
    /// True if another attempt with the same message cannot succeed.
    pub(super) is_permanent: bool,
}

impl Failure {
    pub(super) fn transient(reason: impl Into<String>) -> Self {
        Self { reason: reason.into(), detail: None, is_permanent: false }
    }

    pub(super) fn permanent(reason: impl Into<String>) -> Self {
        Self { is_permanent: true, ..Self::transient(reason) }
    }

    fn of_post(error: &FetchError) -> Self {
        match error {
            FetchError::Status(status) => {
                let is_transient = status.is_server_error()
                    || [StatusCode::REQUEST_TIMEOUT, StatusCode::TOO_MANY_REQUESTS].contains(status);
                Self { is_permanent: !is_transient, ..Self::transient(format!("the receiver responded {status}")) }
            }
            FetchError::Address => Self::permanent("the URL is invalid"),
            FetchError::Forbidden => Self::transient(HOST_NOT_ALLOWED),
            FetchError::Timeout => Self::transient("the receiver timed out"),
            _ => {
                let cause = std::error::Error::source(error).map(|cause| format!(": {cause}")).unwrap_or_default();
                Self { detail: Some(format!("{error}{cause}")), ..Self::transient("the HTTPS connection failed") }
            }
        }
    }
}

/// A message that is encoded and signed for one receiver.
pub(super) enum Outgoing {
    Post { url: String, document: Box<PostRequest> },
    Mail(Box<Message>),
}

pub(super) struct Receivers {
    destinations: Destinations,
    pub(super) reach: EgressPolicy,
    allow_loopback: bool,
    authorities: Option<String>,
    signer: Option<Signer>,
    mailer: Option<Mailer>,
}

impl Receivers {
    pub(super) fn new(settings: NotifySettings, reach: EgressPolicy) -> Result<Self, String> {
        Ok(Self {
            destinations: settings.destinations(),
            reach,
            allow_loopback: settings.allow_loopback,
            authorities: settings.authorities,
            signer: settings.signing_key.map(|key| Signer::new(key.expose_secret())),
            mailer: settings.mail.map(Mailer::new).transpose()?,
        })
    }

    /// Returns whether messages may be sent to an endpoint. Does not send anything.
    pub(super) async fn allows(&self, endpoint: &Endpoint) -> bool {
        let (host, port) = match endpoint {
            Endpoint::Email(address) => return self.mailer.as_ref().is_some_and(|mailer| mailer.allows(address)),
            Endpoint::Https(Webhook { host, .. }) if !self.destinations.may_allow_host(host) => return false,
            Endpoint::Https(Webhook { host, port, .. }) => (host.as_str(), *port),
        };
        self.route().await.may_reach(host, port).await
    }

    /// Encodes a message. This can take milliseconds for a large message.
    pub(super) fn prepare(
        &self,
        topic: &Topic,
        subscription: &Subscription,
        notice: &Notice,
        now: Timestamp,
    ) -> Result<Outgoing, Failure> {
        match Endpoint::parse(&subscription.protocol, &subscription.endpoint).map_err(Failure::permanent)? {
            Endpoint::Https(webhook) if !self.destinations.may_allow_host(&webhook.host) => {
                Err(Failure::transient(HOST_NOT_ALLOWED))
            }
            Endpoint::Https(Webhook { url, authorization, .. }) => {
                let mut document = Box::new(self.document(topic, subscription, notice, now));
                document.headers.extend(authorization.map(|value| (AUTHORIZATION, value)));
                Ok(Outgoing::Post { url, document })
            }
            Endpoint::Email(to) => {
                let mailer = self.mailer.as_ref().filter(|mailer| mailer.allows(&to));
                let mailer = mailer.ok_or_else(|| Failure::transient(ADDRESS_NOT_ALLOWED))?;
                Ok(Outgoing::Mail(Box::new(mailer.compose(to, &topic.settings.display_name, notice)?)))
            }
        }
    }

    pub(super) async fn send(&self, outgoing: Outgoing) -> Result<(), Failure> {
        match (outgoing, &self.mailer) {
            (Outgoing::Post { url, document }, _) => self.post(&url, *document).await,
            (Outgoing::Mail(message), Some(mailer)) => mailer.send(*message).await,
            (Outgoing::Mail(_), None) => Err(Failure::transient(ADDRESS_NOT_ALLOWED)),
        }
    }

    fn document(&self, topic: &Topic, subscription: &Subscription, notice: &Notice, now: Timestamp) -> PostRequest {
        let body = if subscription.is_raw { notice.text.message.to_string() } else { envelope(topic, notice) };
        let signer = self.signer.as_ref();
        let timestamp = (now.as_millis() / 1_000).to_string();
        let texts = [
            ("x-amz-sns-message-type", Some("Notification".to_owned())),
            ("x-amz-sns-message-id", Some(notice.text.id.to_string())),
            ("x-amz-sns-topic-arn", Some(topic.arn())),
            ("x-amz-sns-subscription-arn", Some(arn_of(topic, subscription))),
            ("x-amz-sns-rawdelivery", subscription.is_raw.then(|| "true".to_owned())),
            ("x-conclave-signature", signer.and_then(|signer| signer.sign_body(topic, &body, subscription.is_raw))),
            (
                "x-conclave-signature-v2",
                signer.map(|signer| signer.sign(&topic.arn(), &notice.text.id, &timestamp, &body)),
            ),
            ("x-conclave-timestamp", Some(timestamp)),
        ];
        let header = |(name, text): (_, Option<String>)| {
            Some((HeaderName::from_static(name), HeaderValue::try_from(text?).ok()?))
        };
        let headers: HeaderMap = texts.into_iter().filter_map(header).collect();
        PostRequest { media_type: "text/plain; charset=UTF-8", headers, body: body.into() }
    }

    async fn post(&self, url: &str, document: PostRequest) -> Result<(), Failure> {
        let trust = Trust::of(self.authorities.as_deref());
        let route = self.route().await;
        net::post(url, trust, document, SEND_TIMEOUT, route).await.map_err(|error| Failure::of_post(&error))
    }

    async fn route(&self) -> Route {
        Route::for_service(Some(self.reach.filter(self.allow_loopback).await))
    }
}

/// Builds the SNS JSON envelope, without the fields that point to AWS's own servers.
fn envelope(topic: &Topic, notice: &Notice) -> String {
    let text = &notice.text;
    let mut envelope = json!({
        "Type": "Notification",
        "MessageId": &*text.id,
        "TopicArn": topic.arn(),
        "Message": &*text.message,
        "Timestamp": iso_8601(notice.at),
    });
    if let Some(subject) = &text.subject {
        envelope["Subject"] = (**subject).into();
    }
    if !text.attributes.is_empty() {
        let typed = text
            .attributes
            .iter()
            .map(|one| (one.name.to_string(), json!({ "Type": &*one.data_type, "Value": &*one.value })));
        envelope["MessageAttributes"] = Value::Object(typed.collect::<Map<_, _>>());
    }
    envelope.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn receivers(networks: &[&str], hosts: &[&str], allow_loopback: bool) -> Receivers {
        let owned = |texts: &[&str]| texts.iter().map(|text| (*text).to_owned()).collect::<Vec<_>>();
        let listed = Destinations::parse(Some(&owned(networks)), Some(&owned(hosts))).unwrap();
        let settings = NotifySettings { webhooks: Some(listed.clone()), allow_loopback, ..NotifySettings::default() };
        Receivers::new(settings, EgressPolicy::to(listed)).unwrap()
    }

    async fn allows(receivers: &Receivers, url: &str) -> bool {
        receivers.allows(&Endpoint::parse("https", url).unwrap()).await
    }

    /// Addresses are only compared here. No connection is made.
    #[tokio::test]
    async fn only_listed_receivers_are_allowed() {
        let listed = receivers(&["192.0.2.0/24"], &[], false);
        assert!(allows(&listed, "https://192.0.2.7/hook").await);
        assert!(!allows(&listed, "https://198.51.100.7/hook").await);

        let everything = receivers(&["0.0.0.0/0", "::/0"], &["localhost"], false);
        for never in ["127.0.0.1", "[::1]", "[::ffff:127.0.0.1]", "localhost", "169.254.169.254", "0.0.0.0"] {
            assert!(!allows(&everything, &format!("https://{never}/")).await, "{never}");
        }
        assert!(allows(&receivers(&[], &["localhost"], true), "https://localhost:8443/").await);
        assert!(!allows(&receivers(&[], &["localhost"], true), "https://127.0.0.1:8443/").await);

        let default = Receivers::new(NotifySettings::default(), EgressPolicy::default()).unwrap();
        assert!(!allows(&default, "https://192.0.2.7/hook").await);
        assert!(!default.allows(&Endpoint::parse("email", "ann@example.com").unwrap()).await);
    }

    #[test]
    fn only_transient_statuses_are_retried() {
        let is_permanent =
            |code| Failure::of_post(&FetchError::Status(StatusCode::from_u16(code).unwrap())).is_permanent;
        assert!([301, 400, 401, 403, 404, 410, 413].into_iter().all(is_permanent));
        assert!(![408, 429, 500, 503].into_iter().any(is_permanent));
    }
}
