//! Implements `secret()` for one rendering.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use anyhow::{anyhow, ensure};
use client::SecretValue;
use minijinja::value::Kwargs;
use minijinja::{Error, ErrorKind, Value};
use parking_lot::Mutex;

use super::printer::Printer;
use super::value::Converter;
use super::{MissingKey, Template, environment, lookahead};
use crate::{Reference, Source};

/// Maximum number of secrets that one template may read.
const MAX_SECRETS: usize = 10_000;

/// Each secret is read once, so that a user name and a password always come from the same version.
type Results = Arc<Mutex<BTreeMap<Source, anyhow::Result<SecretValue>>>>;

/// The state of one rendering.
pub(super) struct Reads {
    template: Template,
    results: Results,
    converted: Converted,
    /// The steps that remain for looking ahead.
    lookahead_steps: usize,
    /// The cause of a failed `secret()` call, kept intact so that callers can inspect it.
    pub(super) failure: Option<anyhow::Error>,
    /// Set after the first rendering. The name of any other secret would come from a placeholder.
    pub(super) is_complete: bool,
}

impl Reads {
    pub(super) fn new(template: &Template, missing: &MissingKey, printer: &Printer) -> Self {
        Self {
            template: template.clone(),
            results: Results::default(),
            converted: Converted { values: BTreeMap::new(), missing: missing.clone(), printer: printer.clone() },
            lookahead_steps: lookahead::MAX_STEPS,
            failure: None,
            is_complete: false,
        }
    }

    /// Returns the secrets that have been read.
    pub(super) fn sources(&self) -> Vec<Source> {
        self.results.lock().keys().cloned().collect()
    }

    /// Returns a secret's value. If it has not been read, also reads the others that the template is certain to use.
    pub(super) fn resolve(
        &mut self,
        reference: &str,
        is_raw: bool,
        read: &impl Fn(&[Source]) -> Vec<anyhow::Result<SecretValue>>,
    ) -> anyhow::Result<Value> {
        let reference: Reference = reference.parse().map_err(|error| anyhow!("invalid reference: {error}"))?;
        let source = &reference.source;
        if !self.results.lock().contains_key(source) {
            ensure!(!self.is_complete, "the template reads other secrets when it is rendered again");
            let remaining = MAX_SECRETS - self.results.lock().len();
            ensure!(remaining > 0, "a template can read at most {MAX_SECRETS} secrets");
            let mut sources = vec![source.clone()];
            sources.extend(self.predict()?.into_iter().filter(|other| other != source).take(remaining - 1));
            let results = read(&sources);
            self.results.lock().extend(sources.into_iter().zip(results));
        }
        let mut results = self.results.lock();
        if let Some(Ok(secret)) = results.get(source) {
            return self.converted.get(&reference, is_raw, secret);
        }
        let cause = results.remove(source).and_then(Result::err).unwrap_or_else(|| anyhow!("it was not read"));
        Err(cause.context(format!("cannot read {}", source.secret_id)))
    }

    /// Returns the unread secrets that the template will use unless it fails, in the order of their first use.
    fn predict(&mut self) -> anyhow::Result<Vec<Source>> {
        if self.lookahead_steps == 0 {
            return Ok(Vec::new());
        }
        // A printer of its own keeps the prediction from affecting the output.
        let converted = Converted::default();
        let mut environment = environment(&converted.printer)?;
        let converted = Mutex::new(converted);
        let unread = Arc::new(Mutex::new(Vec::new()));
        environment.add_function("secret", {
            let results = self.results.clone();
            let unread = unread.clone();
            move |reference: &str, options: Kwargs| -> Result<Value, Error> {
                let unknown = || Error::from(ErrorKind::InvalidOperation);
                let is_raw = raw_option(&options)?;
                let reference: Reference = reference.parse().map_err(|_| unknown())?;
                match results.lock().get(&reference.source) {
                    Some(Ok(secret)) => return converted.lock().get(&reference, is_raw, secret).map_err(|_| unknown()),
                    Some(Err(_)) => {}
                    None => unread.lock().push(reference.source),
                }
                Err(unknown())
            }
        });
        lookahead::run(&self.template, &environment, &mut self.lookahead_steps)?;

        let mut sources = std::mem::take(&mut *unread.lock());
        let mut seen = BTreeSet::new();
        sources.retain(|source| seen.insert(source.clone()));
        Ok(sources)
    }
}

/// Parses the options of `secret()`.
pub(super) fn raw_option(options: &Kwargs) -> Result<bool, Error> {
    let is_raw = options.get::<Option<bool>>("raw")?.unwrap_or_default();
    options.assert_all_used()?;
    Ok(is_raw)
}

/// The template values so far. Repeated references share one, so that they cost neither time nor memory.
#[derive(Default)]
struct Converted {
    values: BTreeMap<(Reference, bool), Value>,
    missing: MissingKey,
    printer: Printer,
}

impl Converted {
    fn get(&mut self, reference: &Reference, is_raw: bool, secret: &SecretValue) -> anyhow::Result<Value> {
        let key = (reference.clone(), is_raw);
        if let Some(value) = self.values.get(&key) {
            return Ok(value.clone());
        }
        let converter =
            Converter { secret: &reference.source.secret_id, missing: &self.missing, printer: &self.printer };
        let value = converter.select(secret, reference.key.as_deref(), is_raw)?;
        self.values.insert(key, value.clone());
        Ok(value)
    }
}
