//! The lists of secrets and keys, and bulk actions.

mod bulk;
mod filters;
mod key;
pub(super) mod keys;
mod list;
mod receipt;

use http::Method;

use super::Route;

pub(super) const ROUTES: &[Route] = &[
    (Method::GET, "/{region}/secrets", |visit| Box::pin(list::show(visit))),
    (Method::GET, "/{region}/keys", |visit| Box::pin(keys::show(visit))),
    (Method::GET, "/{region}/key", |visit| Box::pin(key::show(visit))),
    (Method::POST, "/{region}/secrets", |visit| Box::pin(bulk::submit(visit))),
    (Method::POST, "/{region}/keys", |visit| Box::pin(keys::submit(visit))),
    (Method::POST, "/{region}/key", |visit| Box::pin(key::submit(visit))),
];
