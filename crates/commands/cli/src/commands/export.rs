//! `conclave export`: prints the secrets in a path.

use std::collections::BTreeMap;
use std::io::Write;
use std::path::PathBuf;

use clap::{Args, ValueEnum};
use client::Secret;
use env_file::{Format, name};
use inject::file::{FileOptions, Written};
use inject::variables::{self, Naming, Variable};
use inject::{fetch, listing};
use platform::System;
use serde_json::json;
use types::report::Usage;
use zeroize::Zeroizing;

use super::run::NamingArgs;
use super::{block_on, connect};
use crate::connection::Connection;
use crate::error::with_hint;
use crate::output::{Output, note, stdio, warn};

#[derive(Debug, Args)]
pub struct ExportArgs {
    /// Path to export, such as prod/app/, or the name of one secret.
    #[arg(value_name = "PREFIX")]
    path: String,
    /// File format.
    #[arg(long, value_enum, default_value_t)]
    format: ExportFormat,
    /// Quote the dotenv format for this reader only, which allows more values.
    #[arg(long, value_enum)]
    reader: Option<Reader>,
    /// Replace this file atomically, with mode 0600, instead of printing.
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Print the values even if the output is a terminal.
    #[arg(long, conflicts_with = "out")]
    reveal: bool,
    #[command(flatten)]
    naming: NamingArgs,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
enum ExportFormat {
    /// An object that maps secret names to their values; with --upper or --env-prefix, variable names.
    #[default]
    Json,
    /// Quoted variables for dotenv libraries.
    Dotenv,
    /// `export` commands for a POSIX shell.
    Shell,
    /// Assignments for PowerShell.
    Powershell,
    /// Unquoted variables for `docker run --env-file`; never source this in a shell.
    Docker,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Reader {
    /// Docker Compose.
    Compose,
    /// The dotenv package for Node.js.
    Node,
    /// python-dotenv.
    Python,
}

pub fn run(args: &ExportArgs, output: Output) -> anyhow::Result<()> {
    let dotenv = match args.reader {
        None => Format::Dotenv,
        Some(_) if args.format != ExportFormat::Dotenv => {
            return Err(Usage("--reader applies only to --format dotenv".to_owned()).into());
        }
        Some(Reader::Compose) => Format::Compose,
        Some(Reader::Node) => Format::Node,
        Some(Reader::Python) => Format::Python,
    };
    let is_terminal = args.out.is_none() && stdio::stdout_is_terminal();
    if is_terminal && !args.reveal {
        return Err(Usage("this would show secrets on the terminal: pass --out FILE or --reveal".to_owned()).into());
    }
    let contents = block_on(async { fetch::read_path(&connect(&args.connection)?, &args.path).await })?;
    contents.ensure_not_empty(&args.path)?;
    if contents.is_limited {
        note(listing::LIMITED);
    }
    contents.warnings.iter().for_each(|message| warn(message));
    let secrets = contents.secrets;
    let naming = Naming::from(&args.naming);
    let text = match args.format {
        ExportFormat::Json if !naming.upper && naming.prefix.is_empty() => as_json(&secrets),
        ExportFormat::Json => as_json_variables(args, &secrets),
        _ if output == Output::Json && args.out.is_none() => as_json_variables(args, &secrets),
        ExportFormat::Dotenv => as_variables(args, &secrets, dotenv),
        ExportFormat::Shell => as_variables(args, &secrets, Format::Shell),
        ExportFormat::Powershell => as_variables(args, &secrets, Format::PowerShell),
        ExportFormat::Docker => as_variables(args, &secrets, Format::Docker),
    }?;
    let Some(path) = &args.out else { return print_document(&text) };
    let Written { is_changed } = inject::file::replace(path, text.as_bytes(), FileOptions::default())?;
    let json = json!({ "Path": path.to_string_lossy(), "Changed": is_changed, "Count": secrets.len() });
    output.print_done(&json, &format!("{}: {}", path.display(), if is_changed { "written" } else { "unchanged" }), "")
}

/// Prints text that contains secrets, verbatim unless a terminal would interpret its control characters.
pub(super) fn print_document(text: &str) -> anyhow::Result<()> {
    let mut out: Box<dyn Write> =
        if stdio::stdout_is_terminal() { Box::new(stdio::stdout()) } else { Box::new(stdio::raw_stdout()) };
    out.write_all(text.as_bytes())?;
    Ok(out.flush()?)
}

fn as_json(secrets: &[Secret]) -> anyhow::Result<Zeroizing<String>> {
    let mut values = BTreeMap::new();
    for secret in secrets {
        values.insert(&secret.name, variables::text(&secret.name, &secret.value)?);
    }
    Ok(Zeroizing::new(serde_json::to_string_pretty(&values)? + "\n"))
}

/// Formats the variables as a JSON object.
///
/// `CONCLAVE_OUTPUT=json` can send this to a script that expects `--format shell`, so `$` and backticks are written as
/// escapes, which `eval` does not expand.
fn as_json_variables(args: &ExportArgs, secrets: &[Secret]) -> anyhow::Result<Zeroizing<String>> {
    let variables = to_variables(args, secrets)?;
    let values: BTreeMap<&str, &str> = variables.iter().map(|it| (it.name.as_str(), it.value.as_str())).collect();
    let text = Zeroizing::new(serde_json::to_string_pretty(&values)?);
    let text = Zeroizing::new(text.replace('$', "\\u0024"));
    Ok(Zeroizing::new(text.replace('`', "\\u0060") + "\n"))
}

fn to_variables(args: &ExportArgs, secrets: &[Secret]) -> anyhow::Result<Vec<Variable>> {
    let values = secrets.iter().map(|secret| (secret.name.as_str(), &secret.value));
    let mut naming = Naming::from(&args.naming);
    // The script may be written here and run on Windows.
    if args.format == ExportFormat::Powershell {
        naming.system = System::Windows;
    }
    let variables = naming.of_path(&args.path, values)?;
    naming.check(&variables)?;
    for message in secrets.iter().filter_map(|secret| variables::dotenv_warning(&secret.name, &secret.value)) {
        warn(&message);
    }
    for message in variables::traffic_warnings(&variables, naming.system).iter() {
        warn(message);
    }
    for Variable { name, value, origin } in &variables {
        if let Some(problem) = env_file::reference_warning(value) {
            anyhow::bail!("{name} from {origin} {problem}");
        }
    }
    Ok(variables)
}

fn as_variables(args: &ExportArgs, secrets: &[Secret], format: Format) -> anyhow::Result<Zeroizing<String>> {
    let variables = to_variables(args, secrets)?;
    let naming = Naming::from(&args.naming);
    let is_special = |name: &String| name::is_shell_parameter(name) && !naming.allows(name);
    let special = variables.iter().find(|it| matches!(format, Format::Shell) && is_special(&it.name));
    if let Some(Variable { name, origin, .. }) = special {
        anyhow::bail!(
            "refusing to set {name} (from {origin}): assigning it can run code in zsh. Pass --allow-variable {name}, \
             or rename all variables with --env-prefix"
        );
    }
    write_variables(&variables, format)
}

fn write_variables(variables: &[Variable], format: Format) -> anyhow::Result<Zeroizing<String>> {
    let hint = match format {
        Format::Dotenv => {
            "`--reader compose`, `node` or `python` can represent more values, and `--format json` any text"
        }
        _ => "`--format json` can represent any text value",
    };
    let text = format.write(variables.iter().map(|variable| (variable.name.as_str(), variable.value.as_str())));
    text.map_err(|error| {
        let variable = variables.iter().find(|variable| variable.name == error.name);
        let origin = variable.map_or("a secret", |variable| &variable.origin);
        with_hint(anyhow::Error::from(error).context(format!("cannot export {origin}")), hint.to_owned())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unwritable_value_names_its_secret() {
        let value = client::SecretValue::string(r#"{"user":"a","key":"hunter2\n"}"#);
        let variables = Naming::default().of_path("app/", [("app/db", &value)]).unwrap();
        let error = format!("{:#}", write_variables(&variables, Format::Docker).unwrap_err());
        assert!(error.contains("cannot export app/db#key") && !error.contains("hunter2"), "{error}");
    }
}
