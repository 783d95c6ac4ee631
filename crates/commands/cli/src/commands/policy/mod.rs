//! `conclave policy`: explaining, auditing and linting policies.

pub mod args;
mod replay;

use std::collections::BTreeMap;
use std::io::{self, Write};

use client::console::{AllowedPrincipal, ListAllowedPrincipalsRequest};
use client::identity::{
    ContextEntry, ExplainDecisionRequest, ExplainDecisionResponse, ExplainedStatement, GetRoleRequest, GetUserRequest,
    Identity,
};
use policy::{Kind, Lint, Policy};
use serde_json::json;
use types::ErrorCode;

use self::args::{IamPolicyCommand, PolicyKindArg};
use super::block_on;
use super::iam::identity;
use super::iam::json::Json;
use crate::connection::Connection;
use crate::input::read_policy;
use crate::output::format::format_timestamp;
use crate::output::{Output, Table, note, warn};
use crate::values::parse_key_value;

pub fn run(command: IamPolicyCommand, output: Output) -> anyhow::Result<()> {
    match command {
        IamPolicyCommand::Explain { principal, action, resource, context, connection } => {
            let context_entries = context_entries(&context)?;
            let request =
                ExplainDecisionRequest { principal_arn: principal, action_name: action, resource, context_entries };
            let explained = block_on(explain(request, &connection))?;
            output.print(&explained.json(), |out| write_explained(out, &explained))
        }
        IamPolicyCommand::Who { secret_id, action, connection } => {
            let request = ListAllowedPrincipalsRequest { secret_id, action_name: action, resource_policy: None };
            block_on(Box::pin(who(request, &connection, output)))
        }
        IamPolicyCommand::Replay { replay, connection } => {
            block_on(Box::pin(replay::replay(replay, &connection, output)))
        }
        IamPolicyCommand::Lint { kind, document } => lint(kind, &read_policy(document.from_file.as_deref())?, output),
    }
}

async fn who(request: ListAllowedPrincipalsRequest, connection: &Connection, output: Output) -> anyhow::Result<()> {
    let principals = super::connect(connection)?.console().list_allowed_principals(request).await?.principals;
    let end = |one: &AllowedPrincipal| one.expiration.as_ref().and_then(proto::from_wire_time).map(format_timestamp);
    let json = principals.iter().map(|one| {
        json!({
            "Arn": one.arn,
            "Kind": one.kind,
            "Name": one.name,
            "Conditions": one.conditions,
            "Reason": one.reason,
            "Expiration": end(one),
            "ThroughRoles": one.through_roles,
        })
    });
    let table = Table::new(["PRINCIPAL", "KIND", "ALLOWED", "BY"]).with(principals.iter().map(|one| {
        let allowed =
            if one.conditions.is_empty() { "yes".to_owned() } else { format!("if {}", one.conditions.join(", ")) };
        let until = end(one).map(|end| format!(", until {end}")).unwrap_or_default();
        let source = [one.through_roles.as_slice(), std::slice::from_ref(&one.reason)].concat().join(", ");
        [one.name.clone(), one.kind.clone(), allowed + &until, source]
    }));
    output.print(&json!({ "Principals": json.collect::<Vec<_>>() }), |out| table.write(out))
}

async fn explain(
    mut request: ExplainDecisionRequest,
    connection: &Connection,
) -> anyhow::Result<ExplainDecisionResponse> {
    let identity = identity(connection)?;
    request.principal_arn = arn_of(&identity, request.principal_arn).await?;
    Ok(identity.explain_decision(request).await?)
}

/// Resolves a principal given as an ARN, a bare name, `user/NAME` or `role/NAME` to its ARN.
async fn arn_of(identity: &Identity, given: String) -> anyhow::Result<String> {
    if given.starts_with("arn:") {
        return Ok(given);
    }
    let (kind, name) = match given.split_once('/') {
        Some((kind @ ("user" | "role"), name)) => (Some(kind), name.to_owned()),
        _ => (None, given),
    };
    if kind != Some("role") {
        match identity.get_user(GetUserRequest { user_name: Some(name.clone()) }).await {
            Err(error) if kind.is_none() && error.code() == Some(ErrorCode::NoSuchEntity) => {}
            result => return Ok(result?.user.map(|user| user.arn).unwrap_or_default()),
        }
    }
    match identity.get_role(GetRoleRequest { role_name: name.clone() }).await {
        Err(error) if kind.is_none() && error.code() == Some(ErrorCode::NoSuchEntity) => {
            anyhow::bail!(
                "no user or role is named {name}: see `conclave iam list-users` and `conclave iam \
                list-roles`"
            )
        }
        result => Ok(result?.role.map(|role| role.arn).unwrap_or_default()),
    }
}

/// Parses `KEY=VALUE` condition keys. A repeated key becomes multivalued.
fn context_entries(given: &[String]) -> anyhow::Result<Vec<ContextEntry>> {
    let mut entries = BTreeMap::<&str, Vec<String>>::new();
    for text in given {
        let (key, value) = parse_key_value(text)?;
        entries.entry(key).or_default().push(value.to_owned());
    }
    let entry = |(key, values): (&str, Vec<String>)| {
        let context_key_type = if values.len() == 1 { "string" } else { "stringList" }.to_owned();
        ContextEntry { context_key_name: key.to_owned(), context_key_values: values, context_key_type }
    };
    Ok(entries.into_iter().map(entry).collect())
}

fn write_explained(out: &mut dyn Write, explained: &ExplainDecisionResponse) -> io::Result<()> {
    let verdict = if explained.eval_decision == "allowed" { "allowed" } else { "denied" };
    writeln!(out, "{verdict} {}", explained.reason)?;
    if let Some(statement) = &explained.decided_by {
        writeln!(out, "decided by {}", describe_statement(statement))?;
    }
    for needed in &explained.needed {
        writeln!(out, "needed: {needed}")?;
    }
    for near in &explained.near_misses {
        writeln!(out, "{} allows it, but {}", describe_statement(near), near.because.join("; "))?;
    }
    if !explained.missing_context_values.is_empty() {
        writeln!(out, "the request context is missing {}", explained.missing_context_values.join(", "))?;
    }
    Ok(())
}

fn describe_statement(statement: &ExplainedStatement) -> String {
    let sid = statement.sid.as_ref().filter(|sid| !sid.is_empty()).map(|sid| format!(" ({sid})")).unwrap_or_default();
    let line = statement.position.map(|position| format!(", line {}", position.line)).unwrap_or_default();
    format!("statement {}{sid} of the {} {}{line}", statement.number, statement.layer, statement.policy)
}

fn lint(kind: PolicyKindArg, text: &str, output: Output) -> anyhow::Result<()> {
    let kind = match kind {
        PolicyKindArg::Identity => Kind::Identity,
        PolicyKindArg::Resource => Kind::Resource,
        PolicyKindArg::Trust => Kind::Trust,
    };
    let policy = Policy::parse(text, kind)?;
    let lints = policy::lint(&types::Steps::default(), &policy, kind);
    output.print(&json!({ "findings": lints }), |out| {
        lints.iter().try_for_each(|lint| writeln!(out, "{}", line(lint)))
    })?;
    anyhow::ensure!(lints.is_empty(), "policy findings: {}", lints.len());
    if output != Output::Json {
        // Goes to stderr, because scripts count the lines on stdout.
        note("no findings");
    }
    Ok(())
}

/// Prints lint warnings for a policy that is about to be stored. Parse errors are left for the server to report.
pub(super) fn print_lint_warnings(text: &str, kind: Kind) {
    let lints = Policy::parse(text, kind)
        .map(|policy| policy::lint(&types::Steps::default(), &policy, kind))
        .unwrap_or_default();
    for lint in lints.iter() {
        warn(&line(lint));
    }
}

fn line(lint: &Lint) -> String {
    let Lint { severity, code, position, message, .. } = lint;
    format!("line {}, column {}: {severity:?} {code}: {message}", position.line, position.column)
}
