//! The pages of a single secret.

mod conflict;
mod consumers;
mod editor;
mod import;
pub(super) mod invisible;
mod key_state;
mod namesakes;
mod readers;
mod regions;
mod settings;
pub(super) mod tabs;
mod upload;
mod value;
mod versions;

use http::Method;

use super::Route;

pub(super) const ROUTES: &[Route] = &[
    (Method::GET, "/{region}/secret", |visit| Box::pin(tabs::show(visit))),
    (Method::GET, "/{region}/import", |visit| Box::pin(async { import::show(visit) })),
    (Method::POST, "/{region}/import", |visit| Box::pin(import::submit(visit))),
    (Method::POST, "/{region}/secret", |visit| Box::pin(tabs::submit(visit))),
];
