//! Prints the client library's warnings about failed renewals, which no call returns.

use std::fmt::{self, Write};

use tracing::field::Field;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::{Context, Layer};
use tracing_subscriber::prelude::*;

use super::{stdio, warn};

/// Does nothing if the process already has a logger, as the agent does.
pub(crate) fn print_renewal_warnings() {
    let renewals = Targets::new().with_target("client::renewal", Level::WARN);
    let _installed =
        tracing::subscriber::set_global_default(tracing_subscriber::registry().with(Warnings).with(renewals));
}

struct Warnings;

impl<S: Subscriber> Layer<S> for Warnings {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let mut text = String::new();
        event.record(&mut |_: &Field, value: &dyn fmt::Debug| {
            let _infallible = write!(text, "{value:?}");
        });
        warn(&stdio::escape(&text));
    }
}
