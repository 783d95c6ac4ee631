//! `conclave audit lookup` and `tail`, and the audit trail queries behind the secret access reports.

pub mod args;
mod coverage;
mod filter;
mod hints;
mod lookup;
mod search;
mod sessions;
mod tail;

use self::args::EventCommand;
pub(super) use self::coverage::{Coverage, ensure_complete};
pub(super) use self::search::{ClusterTrail, MAX_SEARCHES, SearchProgress, for_each_event, record_fields};
use super::{block_on, connect};
use crate::output::Output;
use crate::period;

pub fn run(command: EventCommand, output: Output) -> anyhow::Result<()> {
    block_on(async move {
        match command {
            EventCommand::Lookup { events, until, max_items, connection } => {
                period::announce(events.since, until)?;
                Box::pin(lookup::run(&connect(&connection)?, &events, until, max_items, output)).await
            }
            EventCommand::Tail { events, connection } => {
                period::announce(events.since, None)?;
                Box::pin(tail::run(&connect(&connection)?, &events, output)).await
            }
        }
    })
}
