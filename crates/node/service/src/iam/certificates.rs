//! Client certificate bindings: a certificate's URI authenticates a user, a role or root.
//!
//! Only root may change root's bindings, and the last one cannot be removed, since nobody could administer the cluster
//! without it. The state also supports bindings for other kinds of names, and bindings pinned to one CA. No frontend
//! reports those names or the issuing CA yet, so such bindings never match.

use std::sync::Arc;

use state::{Applied, Binding, CertificateName, Holder, IdentityChange, IdentityRefusal, NewBinding, Owner};
use types::{AccountId, ApiError, ErrorCode, Principal};

use super::errors::refusal;
use super::messages::{
    BindCertificateInput, BindCertificateOutput, CertificateBinding, ListCertificateBindingsInput,
    ListCertificateBindingsOutput, UnbindCertificateInput,
};
use super::pagination::{Listing, page_from};
use super::validate::{
    BoundCertificate, Entity, IdentityRequest, Page, bind_certificate, list_certificate_bindings, no_such_certificate,
    unbind_certificate,
};
use super::{applied, change, note, owner, role};
use crate::pipeline::authorize::{Action, Authorized};
use crate::pipeline::macros::{changes, use_case};
use crate::pipeline::{Plan, Read, RequestContext, UseCase, Write};

const ROOT_BINDING_DENIED: &str = "Only the account root user can change its own certificate bindings.";
const LAST_ROOT_BINDING: &str = "This is the root user's last certificate. Without it, nobody could administer the cluster. Bind another one \
     first.";
const REVOKED_URI: &str = "This URI was unbound, and binding it again would make its revoked certificates work. Issue a \
                           certificate with a new URI.";
const URI_NEEDS_ACCOUNT_ID: &str = "The URI must contain the account ID as a path segment:";

use_case! {
    /// Binds a client certificate to a user or role, or to the caller by default.
    BindCertificate(BindCertificateInput => IdentityRequest<BoundCertificate>) -> BindCertificateOutput
        = bind_certificate;
    /// Lists client certificates and the principals that they authenticate.
    ListCertificateBindings(ListCertificateBindingsInput => IdentityRequest<Page>) -> ListCertificateBindingsOutput
        = list_certificate_bindings;
}

changes! {
    type Change = IdentityChange;

    /// Revokes all certificates with a URI, which can never be bound again.
    UnbindCertificate(UnbindCertificateInput => IdentityRequest<()>) -> () = unbind_certificate,
        change = |request, ctx| {
            let Entity::BoundTo(uri) = &request.entity else { return Err(ErrorCode::InternalService.into()) };
            let name = CertificateName::Uri(uri.clone());
            let binding = ctx.state().binding(&name).filter(|binding| account(binding, ctx).is_some());
            if let Holder::Root(of) = binding.ok_or_else(|| no_such_certificate(uri))?.holder {
                if ctx.principal != Principal::Root(of) {
                    return Err(ApiError::new(ErrorCode::AccessDenied, ROOT_BINDING_DENIED));
                }
                if ctx.state().root_bindings(of).nth(1).is_none() {
                    return Err(ApiError::new(ErrorCode::DeleteConflict, LAST_ROOT_BINDING));
                }
            }
            Ok(IdentityChange::UnbindCertificate(name))
        };
}

impl Write for BindCertificate {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        if !may_bind_uri(&request.uri, ctx) {
            let account = ctx.namespace.account;
            return Err(ApiError::new(ErrorCode::InvalidInput, format!("{URI_NEEDS_ACCOUNT_ID} {account}.")));
        }
        let name = CertificateName::Uri(request.uri.clone());
        if ctx.state().binding(&name).is_none() && ctx.state().is_certificate_revoked(&name) {
            return Err(ApiError::new(ErrorCode::InvalidInput, REVOKED_URI));
        }
        Ok(change(ctx, binding(request, holder(&request.entity, request, ctx)?)))
    }

    fn output(done: Applied, request: &Self::Request, ctx: &RequestContext<'_>) -> Option<Self::Output> {
        let holder = holder(&request.entity, request, ctx).ok()?;
        note(Self::ACTION, &binding(request, holder.clone()), ctx);
        let certificate_uri = request.uri.clone();
        let create_date = applied(&done)?.at;
        let binding = CertificateBinding { certificate_uri, principal_arn: arn(&holder, ctx)?, create_date };
        Some(BindCertificateOutput { binding })
    }

    fn refused_by_identity(reason: IdentityRefusal, request: &Self::Request, _: &RequestContext<'_>) -> ApiError {
        match reason {
            IdentityRefusal::EntityAlreadyExists => {
                let text = format!(
                    "The client certificate {} is already bound. For another principal, issue a certificate with \
                     a new URI.",
                    request.uri
                );
                ApiError::new(ErrorCode::EntityAlreadyExists, text)
            }
            other => refusal(other, &request.entity),
        }
    }
}

impl Read for ListCertificateBindings {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let listing = Listing { action: Action::ListCertificateBindings, of: &[] };
        let (bindings, marker) = page_from(ctx, &listing, &request, |after| {
            let after = after.map(|uri| CertificateName::Uri(uri.into()));
            let bindings = ctx.state().bindings_in(ctx.namespace.account, after);
            let described = bindings.filter_map(|binding| describe_binding(binding, ctx));
            described.map(|binding| (binding.certificate_uri.as_ref().to_owned(), binding))
        })?;
        Ok(ListCertificateBindingsOutput { bindings, marker })
    }
}

fn binding(request: &BoundCertificate, holder: Holder) -> IdentityChange {
    let name = CertificateName::Uri(request.uri.clone());
    IdentityChange::BindCertificate(NewBinding { name, holder, pinned_ca: None, spares_roots: true })
}

fn holder(entity: &Entity, params: &BoundCertificate, ctx: &RequestContext<'_>) -> Result<Holder, ApiError> {
    if let Entity::Role(name) = entity {
        let session = params.session.clone().ok_or(ErrorCode::InternalService)?;
        return Ok(Holder::Role { role: role(ctx, name)?.id, session });
    }
    Ok(match owner(entity, ctx)? {
        Owner::Root(account) => Holder::Root(account),
        Owner::User(id) => Holder::User(id),
    })
}

/// Returns whether the account may bind this URI. All accounts trust the same CAs, so an account could otherwise claim
/// the URI of another account's workload.
fn may_bind_uri(uri: &str, ctx: &RequestContext<'_>) -> bool {
    let account = ctx.namespace.account;
    ctx.state().is_first_account(account) || uri.split('/').any(|part| part == account.to_string())
}

/// Describes a binding, unless it belongs to another account.
fn describe_binding(binding: &Arc<Binding>, ctx: &RequestContext<'_>) -> Option<CertificateBinding> {
    let CertificateName::Uri(uri) = &binding.name else { return None };
    account(binding, ctx)?;
    Some(CertificateBinding {
        certificate_uri: uri.clone(),
        principal_arn: arn(&binding.holder, ctx)?,
        create_date: binding.created,
    })
}

/// Returns the caller's account if the bound principal belongs to it.
fn account(binding: &Binding, ctx: &RequestContext<'_>) -> Option<AccountId> {
    let of = ctx.state().principal_of_binding(binding)?.account();
    of.filter(|account| *account == ctx.namespace.account)
}

fn arn(holder: &Holder, ctx: &RequestContext<'_>) -> Option<String> {
    let state = ctx.state();
    Some(match holder {
        Holder::Root(account) => Principal::Root(*account).arn(),
        Holder::User(id) => state.user(id)?.arn(),
        Holder::Role { role, session } => state.role(role)?.session(session.clone()).arn(),
    })
}
