//! Matches a record's caller by qualified name, and by the subject of an identity provider.

use audit_event::{CallerForm, split_account};

use crate::record::caller::invoked_by;
use crate::record::{ActorKind, Record, Value};

/// The detail that holds a token's subject if the caller's name is another claim.
pub(crate) const SUBJECT_DETAIL: &str = "sub";

impl Record {
    /// Returns the provider and the subject of the token that the caller presented, or derived a session from.
    pub(crate) fn subject(&self) -> Option<(&str, &str)> {
        if self.actor.kind == ActorKind::WebIdentity {
            // During single sign-on, the name is a claim that the person may be able to edit.
            let subject = self.text_detail(SUBJECT_DETAIL).or(self.actor.name.as_deref());
            return self.actor.arn.as_deref().zip(subject);
        }
        let federation = self.actor.session.as_ref()?.federation.as_ref()?;
        Some((&federation.provider, &federation.subject))
    }

    /// Returns whether `caller` is the ARN or display name of the caller or of the caller's role, or the subject of the
    /// token in the request.
    pub(crate) fn has_caller(&self, caller: &str) -> bool {
        let actor = &self.actor;
        let (account, short) = split_account(caller);
        let is_in_account = account.is_none_or(|account| account.parse().ok() == actor.account);
        let is_shown_as = |name: &str| is_in_account && short == name;
        let has_token = actor.kind == ActorKind::WebIdentity && self.subject().is_some_and(|(_, sub)| sub == caller);
        match CallerForm::of(caller) {
            CallerForm::Named(name) if actor.name.as_deref() != Some(name) => false,
            CallerForm::Named(name) => {
                actor.arn.as_deref() == Some(caller)
                    || is_shown_as(&self.caller_name())
                    || actor.kind == ActorKind::User && is_shown_as(&format!("user/{name}"))
            }
            CallerForm::Role(_) => {
                let role = actor.session.as_ref().and_then(|session| session.issuer.as_ref());
                has_token || role.is_some_and(|role| role.arn == caller || is_shown_as(&format!("role/{}", role.name)))
            }
            CallerForm::Subject => has_token,
            _ => has_token || is_shown_as(&self.caller_name()),
        }
    }

    /// Like [`crate::caller_name`], without the cost of rendering the record.
    pub fn caller_name(&self) -> String {
        let actor = &self.actor;
        let [name, id, arn] = [&actor.name, &actor.id, &actor.arn].map(|text| text.as_deref().unwrap_or("-"));
        match actor.kind {
            ActorKind::Root => "root".to_owned(),
            ActorKind::User if name.eq_ignore_ascii_case("root") => format!("user/{name}"),
            ActorKind::User => name.to_owned(),
            ActorKind::AssumedRole => format!("role/{}", arn.split_once('/').map_or("-", |(_, session)| session)),
            ActorKind::WebIdentity => format!("web-identity/{id}"),
            ActorKind::OtherAccount => {
                let account = actor.account.map_or_else(|| "-".to_owned(), |account| account.to_string());
                format!("account/{account}/{id}")
            }
            ActorKind::Service => match self.text_detail("usedBy").and_then(|arn| arn.rsplit_once(':')) {
                Some((prefix, name)) if prefix.ends_with(":function") => format!("service/rotator/{name}"),
                Some((_, name)) => format!("service/{name}"),
                None => format!("service/{}", invoked_by(&self.source())),
            },
            ActorKind::Unknown => {
                let address = self.address.map(|address| address.to_string());
                let claim = [&actor.access_key, &actor.certificate, &address].into_iter().find_map(Option::as_deref);
                format!("unauthenticated/{}", claim.unwrap_or_else(|| invoked_by(&self.source())))
            }
        }
    }

    pub(crate) fn text_detail(&self, key: &str) -> Option<&str> {
        self.details.iter().find_map(|(name, value)| match value {
            Value::Text(text) if name == key => Some(text.as_str()),
            _ => None,
        })
    }
}
