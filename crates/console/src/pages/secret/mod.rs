//! The pages of a single secret.

mod editor;
pub(super) mod invisible;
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
    (Method::POST, "/{region}/secret", |visit| Box::pin(tabs::submit(visit))),
];
