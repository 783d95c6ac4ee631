//! Writes a history as JSON Lines.

use std::io::{self, Write};

use serde::Serialize;

use super::{EventTime, History, Operation, Outcome, Request, Value};

/// An invocation or completion in the history format.
#[derive(Debug, Serialize)]
pub(crate) struct Line<'a> {
    process: &'a Value,
    r#type: &'static str,
    f: &'static str,
    #[serde(skip_serializing_if = "Value::is_null")]
    key: &'a Value,
    value: Payload<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    time: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    mismatch: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    exists: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    via: Option<&'a str>,
}

#[derive(Debug, Serialize)]
#[serde(untagged)]
enum Payload<'a> {
    Null,
    One(&'a Value),
    Pair(&'a Value, &'a Value),
}

impl History {
    /// Writes one line for each invocation and completion, in the order in which they happened.
    ///
    /// # Errors
    /// Fails if `out` does.
    pub fn write(&self, out: &mut impl Write) -> io::Result<()> {
        let mut events = Vec::with_capacity(2 * self.operations.len());
        for (position, operation) in self.operations.iter().enumerate() {
            // Equal timestamps do not order the events of one process, but its lines must alternate.
            events.push((operation.invoked.nanos, position, false));
            events.extend(operation.completed.map(|time| (time.nanos, position, true)));
        }
        events.sort_unstable();
        for (_, position, is_completion) in events {
            let operation = &self.operations[position];
            let line = if is_completion { operation.completion_line() } else { Some(operation.invocation_line()) };
            let line = line.map(|line| Line { time: line.time.filter(|_| !self.is_untimed), ..line });
            serde_json::to_writer(&mut *out, &line)?;
            out.write_all(b"\n")?;
        }
        Ok(())
    }
}

impl Operation {
    pub(crate) fn invocation_line(&self) -> Line<'_> {
        Line { via: self.via.as_deref(), ..self.line("invoke", self.invoked) }
    }

    pub(crate) fn completion_line(&self) -> Option<Line<'_>> {
        let time = self.completed?;
        Some(match &self.outcome {
            Outcome::Done => self.line("ok", time),
            Outcome::Found(value) => Line { value: Payload::One(value), ..self.line("ok", time) },
            Outcome::Mismatch { exists } => Line { mismatch: Some(true), exists: *exists, ..self.line("fail", time) },
            Outcome::Failed(error) => {
                Line { error: (!error.is_empty()).then_some(&**error), ..self.line("fail", time) }
            }
            Outcome::Unknown => self.line("info", time),
        })
    }

    fn line(&self, r#type: &'static str, time: EventTime) -> Line<'_> {
        let value = match &self.request {
            Request::Read => Payload::Null,
            Request::Write(new) | Request::Update(new) => Payload::One(new),
            Request::Cas { expected, new } => Payload::Pair(expected, new),
        };
        let process = &self.process;
        let key = &self.key;
        let f = self.request.name();
        let time = Some(time.nanos);
        Line { process, r#type, f, key, value, time, mismatch: None, exists: None, error: None, via: None }
    }
}
