//! `conclave audit`, and the audit trail queries behind the secret access reports.

pub(crate) mod args;
mod coverage;
mod filter;
mod hints;
mod lookup;
mod search;
mod sessions;
mod tail;
mod verify;

use self::args::AuditCommand;
pub(super) use self::coverage::Coverage;
pub(super) use self::search::{SearchProgress, for_each_event, record_fields};
use super::{block_on, connect};
use crate::output::Output;
use crate::{OpenBarrier, period};

pub(crate) fn run(command: AuditCommand, output: Output, open: OpenBarrier) -> anyhow::Result<()> {
    block_on(async move {
        match command {
            AuditCommand::Lookup { events, until, max_items, connection } => {
                period::announce(events.since, until)?;
                Box::pin(lookup::run(&connect(&connection)?, &events, until, max_items, output)).await
            }
            AuditCommand::Tail { events, connection } => {
                period::announce(events.since, None)?;
                Box::pin(tail::run(&connect(&connection)?, &events, output)).await
            }
            AuditCommand::Proof(command) => Box::pin(verify::run(command, output, open)).await,
        }
    })
}
