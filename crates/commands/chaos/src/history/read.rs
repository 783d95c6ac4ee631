//! Parses a history from JSON Lines, including histories that other tools recorded.

use std::collections::{HashMap, HashSet};
use std::io::{self, BufRead, Read};
use std::sync::Arc;

use serde::{Deserialize, Deserializer};
use serde_json::Value as Json;
use types::text::BYTE_ORDER_MARK;

use super::{EventTime, History, Operation, Outcome, Request, Value};

/// The maximum length of a line.
pub const MAX_LINE_BYTES: usize = 1 << 20;
/// The maximum number of operations in a history.
pub const MAX_OPERATIONS: usize = 5_000_000;
/// The maximum total size of the distinct keys, values and process names.
pub const MAX_TEXT_BYTES: usize = 512 << 20;

/// A first timestamp later than an hour does not count from the start of the run.
const MAX_FIRST_NANOS: u64 = 3_600_000_000_000;
/// Added to timestamps while parsing, because some clocks return negative ones.
const TIME_OFFSET: u64 = 1 << 63;
/// The number of characters that are kept of `error` and `via`.
const NOTE_CHARS: usize = 80;

/// Why a history could not be read.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    #[error("line {line}: {reason}")]
    Malformed { line: u64, reason: String },
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl History {
    /// Reads a history.
    ///
    /// # Errors
    /// Fails if the input cannot be read, is malformed or exceeds a limit.
    pub fn read(mut input: impl BufRead) -> Result<Self, ReadError> {
        let mut parser = Parser::default();
        let mut bytes = Vec::new();
        while input.by_ref().take(MAX_LINE_BYTES as u64 + 1).read_until(b'\n', &mut bytes)? > 0 {
            parser.line += 1;
            parser.parse(&bytes).map_err(|reason| ReadError::Malformed { line: parser.line, reason })?;
            bytes.clear();
        }
        parser.finish()
    }
}

/// The fields of a line. They are validated later, because a nemesis line can hold anything.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Fields {
    process: Json,
    r#type: Json,
    f: Json,
    key: Json,
    #[serde(deserialize_with = "present")]
    value: Option<Json>,
    time: Json,
    mismatch: Json,
    exists: Json,
    error: Json,
    via: Json,
}

/// Distinguishes `null` from a missing field.
fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Json>, D::Error> {
    Json::deserialize(deserializer).map(Some)
}

/// Until [`Parser::finish`], an [`EventTime`] holds the line number as its tick.
#[derive(Debug, Default)]
struct Parser {
    line: u64,
    operations: Vec<Operation>,
    /// The operation that each process has in flight.
    in_flight: HashMap<Value, usize>,
    texts: HashSet<Arc<str>>,
    text_bytes: usize,
    last_time: u64,
    first_untimed_line: Option<u64>,
    /// The first line whose timestamp is smaller than an earlier one.
    first_unsorted_line: Option<u64>,
}

impl Parser {
    fn parse(&mut self, bytes: &[u8]) -> Result<(), String> {
        if bytes.strip_suffix(b"\n").unwrap_or(bytes).len() > MAX_LINE_BYTES {
            return Err(format!("the line is longer than {MAX_LINE_BYTES} bytes"));
        }
        let bytes = bytes.strip_prefix(BYTE_ORDER_MARK.as_bytes()).unwrap_or(bytes);
        match bytes.trim_ascii_start().first() {
            None => return Ok(()),
            Some(b'{') => {}
            Some(_) => return Err("expected one JSON object per line, in UTF-8".to_owned()),
        }
        let mut fields: Fields = serde_json::from_slice(bytes.trim_ascii_end())
            .map_err(|error| format!("invalid JSON: {}", error.to_string().replace("at line 1 column", "at column")))?;
        let process = match fields.process.take() {
            process if keyword(&process) == Some("nemesis") => return Ok(()),
            process @ (Json::Number(_) | Json::String(_)) => self.value(process)?,
            _ => return Err("`process` must be a number or a string".to_owned()),
        };
        match keyword(&fields.r#type) {
            Some("invoke") => self.invoke(process, fields),
            Some("ok" | "fail" | "info") => self.complete(&process, fields),
            _ => Err("`type` must be invoke, ok, fail or info".to_owned()),
        }
    }

    fn invoke(&mut self, process: Value, fields: Fields) -> Result<(), String> {
        if self.operations.len() == MAX_OPERATIONS {
            return Err(format!("the history has more than {MAX_OPERATIONS} operations; split it by key"));
        }
        if let Some(earlier) = self.in_flight.insert(process.clone(), self.operations.len()) {
            let line = self.operations[earlier].invoked.tick;
            return Err(format!(
                "process {process} invokes an operation, but its operation from line {line} is in flight"
            ));
        }
        let request = self.request(&fields.f, fields.value)?;
        let invoked = self.time(&fields.time)?;
        let key = self.value(fields.key)?;
        let via = self.note(&fields.via)?;
        let outcome = Outcome::Unknown;
        self.operations.push(Operation { process, key, request, outcome, invoked, completed: None, via });
        Ok(())
    }

    fn request(&mut self, f: &Json, value: Option<Json>) -> Result<Request, String> {
        match (keyword(f), value) {
            (Some("read"), _) => Ok(Request::Read),
            (Some("write"), Some(new)) => Ok(Request::Write(self.value(new)?)),
            (Some("update"), Some(new)) => Ok(Request::Update(self.value(new)?)),
            (Some("write" | "update"), None) => Err("a write or update needs a `value`".to_owned()),
            (Some("cas"), Some(Json::Array(mut pair))) if pair.len() == 2 => {
                Ok(Request::Cas { expected: self.value(pair[0].take())?, new: self.value(pair[1].take())? })
            }
            (Some("cas"), _) => Err("the `value` of a cas must be [expected, new]".to_owned()),
            _ => Err("`f` must be read, write, cas or update".to_owned()),
        }
    }

    fn complete(&mut self, process: &Value, mut fields: Fields) -> Result<(), String> {
        let position = self.in_flight.remove(process);
        let position = position.ok_or_else(|| format!("process {process} has no operation in flight to complete"))?;
        let Operation { key, request, invoked, .. } = self.operations[position].clone();
        let differs = |field: &str| Err(format!("`{field}` differs from the invocation on line {}", invoked.tick));
        if keyword(&fields.f) != Some(request.name()) {
            return differs("f");
        }
        if !fields.key.is_null() && Value::from(fields.key.take()) != key {
            return differs("key");
        }
        // Other tools put error details into the value of a `fail` or `info`.
        if request != Request::Read
            && keyword(&fields.r#type) == Some("ok")
            && let Some(value) = fields.value.take().filter(|value| !value.is_null())
            && self.request(&fields.f, Some(value))? != request
        {
            return differs("value");
        }
        let completed = self.time(&fields.time)?;
        if completed.nanos < invoked.nanos && !fields.time.is_null() {
            return Err(format!("`time` is earlier than that of the invocation on line {}", invoked.tick));
        }
        self.operations[position].outcome = self.outcome(&request, fields)?;
        self.operations[position].completed = Some(completed);
        Ok(())
    }

    fn outcome(&mut self, request: &Request, fields: Fields) -> Result<Outcome, String> {
        let is_conditional = matches!(request, Request::Cas { .. } | Request::Update(_));
        match (keyword(&fields.r#type), flag(&fields.mismatch, "mismatch")?) {
            (Some("fail"), Some(true)) if is_conditional => {
                Ok(Outcome::Mismatch { exists: flag(&fields.exists, "exists")? })
            }
            (_, Some(true)) => Err("`mismatch` is only valid on the `fail` of a cas or update".to_owned()),
            (Some("fail"), _) => Ok(Outcome::Failed(self.note(&fields.error)?.unwrap_or_default())),
            (Some("ok"), _) if *request == Request::Read => {
                let value = fields.value.ok_or("a successful read needs a `value`, which may be null")?;
                Ok(Outcome::Found(self.value(value)?))
            }
            (Some("ok"), _) => Ok(Outcome::Done),
            _ => Ok(Outcome::Unknown),
        }
    }

    fn time(&mut self, time: &Json) -> Result<EventTime, String> {
        if time.is_null() {
            self.first_untimed_line.get_or_insert(self.line);
            return Ok(EventTime { tick: self.line, nanos: 0 });
        }
        let nanos = time.as_i64().or_else(|| Value::from(time.clone()).as_json().parse().ok());
        let nanos = TIME_OFFSET.wrapping_add_signed(nanos.ok_or("`time` must be a whole number of nanoseconds")?);
        if nanos < self.last_time {
            self.first_unsorted_line.get_or_insert(self.line);
        }
        self.last_time = nanos;
        Ok(EventTime { tick: self.line, nanos })
    }

    fn value(&mut self, json: Json) -> Result<Value, String> {
        self.intern(Value::from(json).0).map(Value)
    }

    /// Returns a text that is only displayed.
    fn note(&mut self, json: &Json) -> Result<Option<Arc<str>>, String> {
        let printable = |text: &str| text.chars().filter(|c| !c.is_control()).take(NOTE_CHARS).collect::<String>();
        json.as_str().map(|text| self.intern(printable(text).into())).transpose()
    }

    fn intern(&mut self, text: Arc<str>) -> Result<Arc<str>, String> {
        if let Some(known) = self.texts.get(&text) {
            return Ok(known.clone());
        }
        self.text_bytes += text.len();
        if self.text_bytes > MAX_TEXT_BYTES {
            return Err(format!(
                "the distinct keys and values exceed {MAX_TEXT_BYTES} bytes; replace them with hashes"
            ));
        }
        self.texts.insert(text.clone());
        Ok(text)
    }

    fn finish(self) -> Result<History, ReadError> {
        let Self { mut operations, first_untimed_line, first_unsorted_line, .. } = self;
        match (first_untimed_line, first_unsorted_line) {
            (Some(line), Some(unsorted)) => {
                let reason = format!("`time` is missing, so line order counts, but line {unsorted} goes back in time");
                return Err(ReadError::Malformed { line, reason });
            }
            (Some(_), None) => operations.iter_mut().flat_map(times).for_each(|time| time.nanos = time.tick),
            (None, _) => order_by_time(&mut operations),
        }
        Ok(History { operations, is_untimed: first_untimed_line.is_some() })
    }
}

/// Assigns ticks in timestamp order.
///
/// Events with equal timestamps may have happened in any order, so invocations come first, which makes the operations
/// concurrent. The exception is a tie among the events of a single process, which happened in line order.
fn order_by_time(operations: &mut [Operation]) {
    let first = operations.iter().map(|operation| operation.invoked.nanos).min().unwrap_or(TIME_OFFSET);
    let origin = if (TIME_OFFSET..TIME_OFFSET + MAX_FIRST_NANOS).contains(&first) { TIME_OFFSET } else { first };
    let mut events = Vec::with_capacity(2 * operations.len());
    for (position, operation) in operations.iter().enumerate() {
        events.push((operation.invoked.nanos, position, false));
        events.extend(operation.completed.map(|time| (time.nanos, position, true)));
    }
    let key = |position: usize| &operations[position].key;
    events.sort_by(|a, b| a.0.cmp(&b.0).then_with(|| key(a.1).cmp(key(b.1))));
    for tie in events.chunk_by_mut(|a, b| a.0 == b.0 && key(a.1) == key(b.1)) {
        if tie.iter().any(|event| operations[event.1].process != operations[tie[0].1].process) {
            tie.sort_by_key(|(_, _, is_completion)| *is_completion);
        }
    }
    for (tick, (nanos, position, is_completion)) in (1..).zip(events) {
        let time = EventTime { tick, nanos: nanos - origin };
        match is_completion {
            true => operations[position].completed = Some(time),
            false => operations[position].invoked = time,
        }
    }
    operations.sort_by_cached_key(|operation| operation.invoked.nanos);
}

fn times(operation: &mut Operation) -> impl Iterator<Item = &mut EventTime> {
    [Some(&mut operation.invoked), operation.completed.as_mut()].into_iter().flatten()
}

/// Returns a string without the colon that Clojure's keywords start with.
fn keyword(json: &Json) -> Option<&str> {
    json.as_str().map(|text| text.strip_prefix(':').unwrap_or(text))
}

fn flag(json: &Json, name: &str) -> Result<Option<bool>, String> {
    match json {
        Json::Null => Ok(None),
        Json::Bool(flag) => Ok(Some(*flag)),
        _ => Err(format!("`{name}` must be true or false")),
    }
}
