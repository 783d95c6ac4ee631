//! Storing a new secret and setting up its rotation.

pub(super) mod choice;
mod create_secret;
mod name_lookup;
mod paste;
mod progress;
pub(super) mod rotation;
mod rotation_form;
mod rotator_form;
mod rotators;
mod schedule;
mod wizard;

use http::Method;

use super::Route;

pub(super) const ROUTES: &[Route] = &[
    (Method::GET, "/{region}/store", |visit| Box::pin(wizard::show(visit))),
    (Method::GET, "/{region}/name-check", |visit| Box::pin(name_lookup::check(visit))),
    (Method::GET, "/{region}/name-suggestions", |visit| Box::pin(name_lookup::suggest(visit))),
    (Method::GET, "/{region}/schedule-check", |visit| Box::pin(schedule::show_preview(visit))),
    (Method::GET, "/{region}/rotators", |visit| Box::pin(rotators::show(visit))),
    (Method::POST, "/{region}/store", |visit| Box::pin(wizard::submit(visit))),
    (Method::POST, "/{region}/rotators", |visit| Box::pin(rotators::submit(visit))),
    (Method::POST, "/{region}/paste", |visit| Box::pin(async { Ok(paste::submit(visit)) })),
];
