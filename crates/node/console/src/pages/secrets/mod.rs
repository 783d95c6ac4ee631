//! The lists of secrets and keys, and bulk actions.

mod bulk;
mod compare;
mod comparison;
mod copy;
mod copy_store;
pub(super) mod filters;
pub(super) mod key;
pub(super) mod key_picker;
pub(super) mod keys;
mod list;
mod receipt;
mod row_id;

use http::Method;

use super::Route;

pub(super) const ROUTES: &[Route] = &[
    (Method::GET, "/{region}/secrets", |visit| Box::pin(list::show(visit))),
    (Method::GET, "/{region}/compare", |visit| Box::pin(compare::show(visit))),
    (Method::GET, "/{region}/keys", |visit| Box::pin(keys::show(visit))),
    (Method::GET, "/{region}/key", |visit| Box::pin(key::show(visit))),
    (Method::GET, "/{region}/public-key", |visit| Box::pin(key::download_public_key(visit))),
    (Method::POST, "/{region}/secrets", |visit| Box::pin(bulk::submit(visit))),
    (Method::POST, "/{region}/compare", |visit| Box::pin(copy::submit(visit))),
    (Method::POST, "/{region}/keys", |visit| Box::pin(keys::submit(visit))),
    (Method::POST, "/{region}/key", |visit| Box::pin(key::submit(visit))),
];
