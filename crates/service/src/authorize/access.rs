//! The conditions on which a principal has access to a secret, from the layers that [`decide`](super::decide) weighs.

use policy::{Access, Context, Layer, Layers, Named, Policy, ResourceLayer, Rule, Subject, SubjectKind};
use state::BuiltInPolicy;
use types::AccountId;

use super::explain::shared_keys;
use super::{Action, Object, accounts, conditions, is_unlimited, layers, named, resource_layer, subject};
use crate::door::View;

const AS_ROOT: &str = "root of the account";

/// The terms on which a principal is allowed.
pub(crate) struct Terms {
    /// Conditions that a request must meet; empty if every request is allowed.
    pub(crate) conditions: Vec<String>,
    /// The statement that allows it, in words.
    pub(crate) reason: String,
}

/// The terms of the view's principal; `None` if it is never allowed.
pub(crate) fn terms(view: &View<'_>, action: Action, object: &Object<'_>) -> Option<Terms> {
    if accounts::denied(view, action, object, None).is_some() {
        return None;
    } else if is_unlimited(view, object) {
        return Some(Terms { conditions: Vec::new(), reason: AS_ROOT.to_owned() });
    }
    let arn = view.principal.arn();
    let subject = subject(&view.principal, &arn)?;
    let policies = view.state().principal_policies(&view.principal).unwrap_or_default();
    let (identity, resource) = (named(&policies.identity), resource_layer(view, object));
    let (layers, context) = (layers(&identity, &policies, resource.as_ref()), shared_keys(view, action, object));
    policy::access(&subject, (action.name(), object.arn()), (&context, depends_on_request), &layers).map(told)
}

/// The terms that a secret's policy sets for a principal of another account, as if that account allowed it everything.
/// Nothing is known of that principal, so all conditions but those of time stay open.
pub(crate) fn terms_of_stranger(
    view: &View<'_>,
    action: Action,
    (object, policy): (&Object<'_>, &Policy),
    (account, arn): (AccountId, &str),
) -> Option<Terms> {
    let kind = if arn.ends_with(":root") { SubjectKind::Root } else { SubjectKind::User { id: None } };
    let mut context = Context::new();
    conditions::add(&mut context, |keys| keys.of_moment(view.now));
    let everything = [Named { name: "own policies", policy: BuiltInPolicy::AdministratorAccess.policy() }];
    let policy = Some(Named { name: super::RESOURCE_POLICY, policy });
    let resource = Some(ResourceLayer { owner: view.namespace.account, rule: Rule::Ordinary, policy });
    let layers = Layers { identity: &everything, resource, ..Layers::default() };
    let subject = Subject { account: Some(account), arn, kind };
    let access = policy::access(&subject, (action.name(), object.arn()), (&context, |_| true), &layers)?;
    Some(Terms { conditions: access.conditions, reason: "resource policy".to_owned() })
}

/// Returns whether a request can bring a key. The tags of a secret and of a principal are the same in all requests.
fn depends_on_request(key: &str) -> bool {
    let key = key.to_ascii_lowercase();
    !key.contains(":resourcetag/") && !key.contains(":principaltag/")
}

fn told(access: Access<'_>) -> Terms {
    let reason = access.by.map_or_else(
        || AS_ROOT.to_owned(),
        |by| {
            let name = by.statement.policy.rsplit('/').next().unwrap_or_default();
            let policy =
                if by.layer == Layer::Resource { "resource policy".to_owned() } else { format!("policy {name}") };
            format!("{policy}, statement {}, line {}", by.statement.statement + 1, by.position.line)
        },
    );
    Terms { conditions: access.conditions, reason }
}
