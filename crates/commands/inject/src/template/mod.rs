//! Jinja templates that read secrets with `secret("NAME")`.

mod builtins;
mod filters;
mod lookahead;
mod printer;
mod reads;
mod rewrite;
mod slots;
mod snapshot;
mod syntax;
#[cfg(test)]
mod tests;
mod value;

use std::collections::BTreeSet;
use std::fmt;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, anyhow};
use client::SecretValue;
use minijinja::machinery::{self, CodeGenerator};
use minijinja::syntax::SyntaxConfig;
use minijinja::value::Kwargs;
use minijinja::{AutoEscape, Environment, Error, ErrorKind, UndefinedBehavior, Value};
use parking_lot::Mutex;
use tokio::runtime::Handle;
use zeroize::Zeroizing;

use self::printer::Printer;
use self::reads::{Reads, raw_option};
use self::slots::Pass;
pub use self::snapshot::Snapshot;
use self::syntax::Syntax;
use crate::Source;

/// Maximum number of instructions that one rendering may execute.
const MAX_INSTRUCTIONS: u64 = 10_000_000;
const UNTRACEABLE: &str = "cannot percent-encode a value in a URL of this template: apply the urlencode filter to it";

/// A template with valid syntax.
#[derive(Clone, Debug)]
pub struct Template {
    name: String,
    text: Arc<str>,
}

/// The output of a template.
pub struct Rendered {
    /// Text, unless the template prints nothing but a binary value.
    pub content: Zeroizing<Vec<u8>>,
    /// The secrets that were read. They can differ between renderings if the template has conditions.
    pub sources: Vec<Source>,
}

impl Rendered {
    /// Returns the IDs of the secrets that were read.
    pub fn secret_ids(&self) -> BTreeSet<String> {
        self.sources.iter().map(|source| source.secret_id.clone()).collect()
    }
}

impl fmt::Debug for Rendered {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Rendered").field("sources", &self.sources).finish_non_exhaustive()
    }
}

/// The key that a template most recently failed to find, and the message for it.
type MissingKey = Arc<Mutex<Option<(String, String)>>>;

impl Template {
    /// Reads a template from a file and checks its syntax.
    pub fn read(path: &Path) -> anyhow::Result<Self> {
        Self::parse(&path.to_string_lossy(), &files::read_text(path)?)
    }

    /// Checks a template's syntax. `name` identifies it in errors.
    pub fn parse(name: &str, text: &str) -> anyhow::Result<Self> {
        let template = Self { name: name.to_owned(), text: text.into() };
        if let Some(line) = shell_length_line(text) {
            anyhow::bail!("{name}:{line}: `${{#` would start a comment: enclose it in {{% raw %}} and {{% endraw %}}");
        }
        if let Err(error) = environment(&Printer::default())?.template_from_named_str(name, text) {
            return Err(anyhow!(describe(&error)).context(template.location(&error)));
        }
        Ok(template)
    }

    /// Renders the template with secrets from the cluster. `path` is the file that the output is for.
    pub async fn render(&self, snapshot: &Snapshot, path: Option<&Path>) -> anyhow::Result<Rendered> {
        let template = self.clone();
        let path = path.map(Path::to_owned);
        let snapshot = snapshot.clone();
        let runtime = Handle::current();
        let read = move |sources: &[Source]| runtime.block_on(snapshot.read_all(sources));
        tokio::task::spawn_blocking(move || template.render_with(path.as_deref(), read)).await?
    }

    /// Renders the template, passing each secret that it uses to `read` once.
    ///
    /// # Errors
    /// Fails with the template's name and line if a secret, key or variable is missing, or if a value would not
    /// survive in a file that `path` or the template's name marks as JSON or YAML.
    fn render_with(
        &self,
        path: Option<&Path>,
        read: impl Fn(&[Source]) -> Vec<anyhow::Result<SecretValue>> + Send + Sync + 'static,
    ) -> anyhow::Result<Rendered> {
        let missing = MissingKey::default();
        let printer = Printer::default();
        let reads = Arc::new(Mutex::new(Reads::new(self, &missing, &printer)));
        let mut environment = environment(&printer)?;
        environment.add_function("secret", {
            let reads = reads.clone();
            move |reference: &str, options: Kwargs| -> Result<Value, Error> {
                let is_raw = raw_option(&options)?;
                let mut reads = reads.lock();
                reads.resolve(reference, is_raw, &read).map_err(|error| {
                    reads.failure = Some(error);
                    Error::from(ErrorKind::InvalidOperation)
                })
            }
        });
        let render = || {
            printer.start();
            let result = self.evaluate(&environment);
            let failure = reads.lock().failure.take();
            let text = result.map_err(|error| {
                let cause = failure.unwrap_or_else(|| anyhow!(self.explain(&error, &missing)));
                cause.context(self.location(&error))
            })?;
            reads.lock().is_complete = true;
            anyhow::Ok(text)
        };
        let syntax = path.and_then(|path| Syntax::of(path, 1)).or_else(|| Syntax::of(Path::new(&self.name), 2));
        let content = self.render_intact(render, syntax, &printer)?;
        let sources = reads.lock().sources();
        Ok(Rendered { content, sources })
    }

    /// Calls `render` up to three times: once for each [`Pass`].
    fn render_intact(
        &self,
        render: impl Fn() -> anyhow::Result<Zeroizing<String>>,
        syntax: Option<Syntax>,
        printer: &Printer,
    ) -> anyhow::Result<Zeroizing<Vec<u8>>> {
        let outline_for = |pass| {
            printer.slots().start(pass);
            let outline = render()?;
            printer.slots().find_credentials(&outline);
            anyhow::Ok(outline)
        };
        let mut text = render()?;
        let mut content = printer.finish(&text).context(self.name.clone())?;
        let mut outline = None;
        if !printer.slots().is_empty() {
            // The outline differs from the output if the template inspects a text that has a placeholder.
            outline = outline_for(Pass::Outline).ok().filter(|outline| printer.slots().fill(outline) == text);
        }
        if printer.slots().has_credentials() {
            outline.context(UNTRACEABLE).context(self.name.clone())?;
            let encoded = outline_for(Pass::EncodedOutline)?;
            text = printer.slots().fill(&encoded);
            content = text.as_bytes().to_vec().into();
            outline = Some(encoded);
        }
        let slots = printer.slots();
        if let Some(syntax) = syntax {
            syntax.check(&text, outline.as_deref().map(String::as_str), &slots).context(self.name.clone())?;
        }
        Ok(content)
    }

    fn evaluate<'t>(&'t self, environment: &'t Environment<'t>) -> Result<Zeroizing<String>, Error> {
        let mut compiler = CodeGenerator::new(&self.name, &self.text);
        compiler.compile_stmt(&machinery::parse(&self.text, &self.name, environment.syntax().clone())?);
        let (mut program, blocks) = compiler.finish();
        rewrite::apply(&mut program);
        let mut text = Zeroizing::new(String::new());
        machinery::eval(
            environment,
            &program,
            ().into(),
            &blocks,
            &mut machinery::make_string_output(&mut text),
            AutoEscape::None,
        )?;
        Ok(text)
    }

    fn location(&self, error: &Error) -> String {
        error.line().map_or_else(|| self.name.clone(), |line| format!("{}:{line}", self.name))
    }

    /// Attributes an undefined value to a missing key if the failing line mentions that key.
    fn explain(&self, error: &Error, missing: &MissingKey) -> String {
        let line = error.line().and_then(|line| self.text.lines().nth(line.saturating_sub(1))).unwrap_or_default();
        match missing.lock().take() {
            Some((key, message)) if error.kind() == ErrorKind::UndefinedError && line.contains(&key) => message,
            _ => describe(error),
        }
    }
}

/// Returns the first line with the shell's `${#NAME}` outside a raw block. Jinja would silently drop everything from
/// there to the end of the next comment.
fn shell_length_line(text: &str) -> Option<usize> {
    let mut is_raw = false;
    for (at, _) in text.match_indices('{') {
        let (before, rest) = text.split_at(at);
        if let Some(tag) = rest.strip_prefix("{%").map(|tag| tag.trim_start_matches(['-', '+']).trim_start()) {
            is_raw = tag.starts_with("raw") || is_raw && !tag.starts_with("endraw");
        } else if !is_raw && before.ends_with('$') && rest.starts_with("{#") {
            return Some(before.matches('\n').count() + 1);
        }
    }
    None
}

fn environment<'s>(printer: &Printer) -> anyhow::Result<Environment<'s>> {
    let mut environment = Environment::empty();
    environment.set_syntax(SyntaxConfig::builder().keep_trailing_newline(true).build()?);
    environment.set_undefined_behavior(UndefinedBehavior::Strict);
    environment.set_fuel(Some(MAX_INSTRUCTIONS));
    builtins::register(&mut environment, printer);
    filters::register(&mut environment, printer);
    Ok(environment)
}

/// Describes an error. The details of a failed operation are omitted, because they could quote its operands.
fn describe(error: &Error) -> String {
    let is_safe = matches!(
        error.kind(),
        ErrorKind::SyntaxError
            | ErrorKind::UnknownFilter
            | ErrorKind::UnknownFunction
            | ErrorKind::UnknownTest
            | ErrorKind::UnknownMethod
    );
    match error.detail() {
        Some(detail) if error.kind() == filters::UNREPRESENTABLE => detail.to_owned(),
        Some(detail) if is_safe => format!("{}: {detail}", error.kind()),
        _ => error.kind().to_string(),
    }
}
