//! `conclave audit lookup`. Each page is printed as it arrives, so memory does not grow with the result.

use std::io::{self, Write};

use client::Client;
use client::audit::{Event, SearchEventsRequest};
use proto::to_wire_time;
use serde_json::{Value, json};
use types::SecretName;
use types::report::Usage;

use super::args::EventArgs;
use super::coverage::{Coverage, ensure_complete};
use super::filter::search_request;
use super::hints::Hints;
use super::search::{Pages, cells, record_fields};
use super::sessions::Sessions;
use crate::output::{Output, Table, stdio, warn};
use crate::period::{self, AgeOrTime};

const JSON_START: &str = "{\n  \"events\": [";

pub(super) async fn run(
    client: &Client,
    args: &EventArgs,
    until: Option<AgeOrTime>,
    max_items: Option<usize>,
    output: Output,
) -> anyhow::Result<()> {
    let now = period::now();
    let end_time = until.map(|until| to_wire_time(until.end(now)));
    let mut request = SearchEventsRequest { end_time, ..search_request(args, now) };
    let mut coverage = Coverage::default();
    let mut sessions = Sessions::new(client, args);
    sessions.add_to(&mut request, &mut coverage).await?;

    let mut hints = Hints::new(args);
    let mut printer = Printer::new(output, args.all_accounts);
    let mut pages = Pages::new(client, request, max_items.unwrap_or(usize::MAX));
    while let Some(page) = pages.next(&mut coverage).await? {
        hints.announce_keys(&page.resolved_keys);
        for event in &page.events {
            let record = record_fields(event);
            hints.add(&record);
            printer.add(event, &record)?;
        }
        printer.flush()?;
    }

    let truncated = pages.has_more;
    if !truncated && pages.count == 0 {
        ensure_not_a_folder(client, args).await?;
    }
    if !truncated && pages.count == 0 && output != Output::Json {
        let scope = if args.all_accounts { "any account" } else { "this account" };
        warn(&format!("no matching events in {scope}. Names are case-sensitive"));
    }
    let is_covered = coverage.report(args.since.or(until).map(|start| start.age(now)));
    hints.print();
    let has_no_gaps = is_covered && sessions.are_all_visible();
    let complete = has_no_gaps && !truncated;
    let printed =
        printer.finish(&json!({ "truncated": truncated, "complete": complete, "gaps": coverage.gaps_json() }));
    ensure_complete(has_no_gaps).and(printed.map_err(Into::into))
}

/// Fails if the search, which has found nothing, has matches once a slash makes its resource a folder.
async fn ensure_not_a_folder(client: &Client, args: &EventArgs) -> anyhow::Result<()> {
    let Some(name) = args.resource.as_ref().filter(|name| !name.ends_with('/')) else { return Ok(()) };
    let folder = format!("{name}/");
    if SecretName::parse(&folder).is_err() {
        return Ok(());
    }
    let args = EventArgs { resource: Some(folder), ..args.clone() };
    let mut pages = Pages::new(client, search_request(&args, period::now()), 1);
    while pages.next(&mut Coverage::default()).await?.is_some() {}
    if pages.count > 0 {
        return Err(Usage(format!("no event names {name}. For the folder, pass --resource {name}/")).into());
    }
    Ok(())
}

/// Buffers one page of output. If the search fails later, the JSON stays unterminated, and cannot pass for a result.
struct Printer {
    output: Output,
    with_account: bool,
    table: Option<Table>,
    text: Vec<u8>,
    has_events: bool,
    has_headings: bool,
}

impl Printer {
    fn new(output: Output, with_account: bool) -> Self {
        let table = output.is_human_readable().then(|| Table::new(["TIME", "WHO", "EVENT", "OBJECT", "ERROR"]));
        Self { output, with_account, table, text: Vec::new(), has_events: false, has_headings: false }
    }

    fn add(&mut self, event: &Event, record: &Value) -> io::Result<()> {
        let separator = if self.has_events { "," } else { JSON_START };
        self.has_events = true;
        if self.output == Output::Json {
            let indented = serde_json::to_string_pretty(record)?.replace('\n', "\n    ");
            return write!(self.text, "{separator}\n    {indented}");
        }
        let cells = cells(event, record, self.with_account);
        match &mut self.table {
            Some(table) => table.row(cells),
            None => stdio::write_fields(&mut self.text, &cells)?,
        }
        Ok(())
    }

    fn flush(&mut self) -> io::Result<()> {
        if let Some(table) = self.table.as_mut().filter(|_| self.has_events) {
            if self.has_headings { table.write_rows(&mut self.text) } else { table.write(&mut self.text) }?;
            self.has_headings = true;
            table.clear();
        }
        let mut out = stdio::stdout();
        out.write_all(&std::mem::take(&mut self.text))?;
        out.flush()
    }

    /// In JSON, appends the fields of `summary`.
    fn finish(mut self, summary: &Value) -> io::Result<()> {
        if self.output == Output::Json {
            let start = if self.has_events { "\n  " } else { JSON_START };
            writeln!(self.text, "{start}],{}", format!("{summary:#}").trim_start_matches('{'))?;
        }
        self.flush()
    }
}
