//! Pages that every signed-in user can open.

mod credentials;
pub(super) mod mfa;
pub(super) mod role_switch;
mod start;

use http::Method;

use super::Route;

pub(super) const ROUTES: &[Route] = &[
    (Method::GET, "/home", |visit| Box::pin(async { start::show(visit) })),
    (Method::GET, "/me", |visit| Box::pin(credentials::show(visit))),
    (Method::GET, "/mfa", |visit| Box::pin(async { mfa::show(visit) })),
    (Method::POST, "/me", |visit| Box::pin(credentials::submit(visit))),
    (Method::POST, "/mfa", |visit| Box::pin(mfa::submit(visit))),
];
