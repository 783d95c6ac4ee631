//! `conclave policy replay`: evaluates recorded calls against a new policy.

use std::collections::BTreeMap;
use std::path::PathBuf;

use anyhow::Context as _;
use clap::Args;
use client::audit::Event;
use policy::{Context, Kind, Layers, Named, Policy, Subject, SubjectKind, evaluate};
use serde_json::{Value, json};
use types::format::counted;

use crate::commands::audit::args::EventArgs;
use crate::commands::audit::{Coverage, for_each_event, record_fields};
use crate::commands::connect;
use crate::connection::Connection;
use crate::error::Incomplete;
use crate::input::read_policy;
use crate::output::{Output, Table, note, stdio};
use crate::period::{self, AgeOrTime};

/// Condition keys whose values can be recovered from an audit record.
const KNOWN_KEYS: [&str; 9] = [
    "aws:currenttime",
    "aws:principalaccount",
    "aws:principalarn",
    "aws:requestedregion",
    "aws:securetransport",
    "aws:sourceip",
    "aws:useragent",
    "aws:userid",
    "aws:username",
];

/// The principal, action and resource of a call, used as the key for grouping identical calls.
type Call = (String, String, String);

/// Selects the recorded calls to replay against a policy.
#[derive(Debug, Args)]
pub struct ReplayArgs {
    /// Policy file, or `-` for stdin.
    #[arg(long = "policy", value_name = "FILE")]
    pub(crate) document: PathBuf,
    /// Replay only calls by this user or role session.
    #[arg(long, value_name = "NAME")]
    pub(crate) user: Option<String>,
    /// Replay only calls since this age or time, such as 12h, 2w or 2027-01-02.
    #[arg(long, value_name = "AGE|TIME", default_value = "30d")]
    pub(crate) since: AgeOrTime,
}

/// A group of calls whose decision the policy would change.
struct DecisionChange {
    calls: u64,
    is_allowed: bool,
}

/// Reports the calls that a policy would decide differently if it were each caller's only policy.
pub(crate) async fn replay(args: ReplayArgs, connection: &Connection, output: Output) -> anyhow::Result<()> {
    period::announce_until_now(Some(args.since))?;
    let text = read_policy(Some(&args.document))?;
    let policy = Policy::parse(&text, Kind::Identity).context("cannot parse the policy")?;
    let mut missing_keys = policy.context_keys();
    missing_keys.retain(|key| !KNOWN_KEYS.contains(&key.to_ascii_lowercase().as_str()));
    let event_args = EventArgs { user: args.user, since: Some(args.since), ..EventArgs::default() };
    let mut replayed = 0_u64;
    let mut changed = BTreeMap::<Call, DecisionChange>::new();
    let replay = |event: Event| {
        let Some((was_allowed, is_allowed, call)) = reevaluate(&policy, &event, &record_fields(&event)) else { return };
        replayed += 1;
        if was_allowed != is_allowed {
            changed.entry(call).or_insert(DecisionChange { calls: 0, is_allowed }).calls += 1;
        }
    };
    let client = connect(connection)?;
    let mut coverage = Coverage::default();
    for_each_event(&client, &event_args, &mut coverage, replay).await?;
    let has_all_calls = coverage.report(Some(args.since.age(period::now())));
    let doubt = doubt(replayed, has_all_calls, &missing_keys);
    let denied: u64 = changed.values().filter(|changed| !changed.is_allowed).map(|changed| changed.calls).sum();
    let json = changed.iter().map(|((principal, action, resource), changed)| {
        json!({
            "principal": principal,
            "action": action,
            "resource": resource,
            "calls": changed.calls,
            "would_be": effect(changed.is_allowed),
        })
    });
    let cells = |((principal, action, resource), changed): (&Call, &DecisionChange)| {
        [effect(changed.is_allowed), principal, action, resource, &changed.calls.to_string()].map(str::to_owned)
    };
    let printed = output.print_table(
        &json!({
            "replayed": replayed,
            "complete": doubt.is_none(),
            "gaps": coverage.gaps_json(),
            "changed": json.collect::<Vec<_>>(),
        }),
        || Table::new(["WOULD BE", "PRINCIPAL", "ACTION", "RESOURCE", "CALLS"]).with(changed.iter().map(cells)),
        |out| changed.iter().try_for_each(|entry| stdio::write_fields(out, &cells(entry))),
    );
    let calls = counted(replayed, "call");
    let caveat = doubt.as_ref().map(|doubt| format!("; {doubt}")).unwrap_or_default();
    anyhow::ensure!(denied == 0, "the policy would deny {denied} of {calls} that were previously allowed{caveat}");
    anyhow::ensure!(doubt.is_none(), Incomplete(format!("{calls} replayed{caveat}")));
    if output != Output::Json {
        note(&format!("{calls} replayed; no allowed call would be denied"));
    }
    printed
}

/// Returns the reason why a replay proves less than it should.
fn doubt(replayed: u64, has_all_calls: bool, missing_keys: &[&str]) -> Option<String> {
    if !missing_keys.is_empty() {
        let keys = missing_keys.join(", ");
        Some(format!("audit records do not include {keys}, so the result is unknown for calls that depend on them"))
    } else if replayed == 0 {
        Some("the policy was not tested. Check --user and --since. Root's calls are not replayed".to_owned())
    } else if !has_all_calls {
        Some("the audit trail may lack other calls".to_owned())
    } else {
        None
    }
}

const fn effect(is_allowed: bool) -> &'static str {
    if is_allowed { "allowed" } else { "denied" }
}

/// Returns the recorded decision and the new policy's decision, or `None` if policies do not apply to the call.
fn reevaluate(policy: &Policy, event: &Event, record: &Value) -> Option<(bool, bool, Call)> {
    let was_allowed = record["additionalEventData"]["decision"]["effect"].as_str()? == "Allow";
    let principal = record["userIdentity"]["arn"].as_str()?;
    let subject = Subject::from_arn(principal).filter(|subject| !matches!(subject.kind, SubjectKind::Root))?;
    let service = event.event_source.strip_suffix(".amazonaws.com").unwrap_or("conclave");
    let action = match (service, event.event_name.as_str()) {
        // These operations are authorized under a different action name.
        ("kms", "ReEncrypt") => "kms:ReEncryptTo".to_owned(),
        ("kms", "CountDependentSecrets") => "kms:DescribeKey".to_owned(),
        ("iam", "CheckOpenIDConnectProviderKeys") => "iam:GetOpenIDConnectProvider".to_owned(),
        ("cloudtrail", "SearchEvents" | "ListSecretReaders") => "cloudtrail:LookupEvents".to_owned(),
        ("iam", "ListAccessGrants") => "iam:ListPolicies".to_owned(),
        ("iam", "ListPathAccess" | "ListAllowedPrincipals") => "iam:SimulatePrincipalPolicy".to_owned(),
        ("secretsmanager", "ListSecretFields") => "secretsmanager:GetSecretValue".to_owned(),
        ("secretsmanager", "DescribeSecretHistory") => "secretsmanager:ListSecretVersionIds".to_owned(),
        ("secretsmanager", "DescribeRotation") => "secretsmanager:DescribeSecret".to_owned(),
        ("secretsmanager", "RetryRotation" | "RollBackRotation") => "secretsmanager:RotateSecret".to_owned(),
        (service, name) => format!("{service}:{name}"),
    };
    // A record may list resources for a request that was authorized against `*`.
    let has_resource = record["additionalEventData"]["policyResource"] != "*";
    let resource = event.resources.first().filter(|_| has_resource).map(|resource| resource.resource_name.as_str());
    let mut context = Context::new();
    context.set("aws:SecureTransport", "true");
    // For a role session, `aws:PrincipalArn` is the role's ARN.
    let role = record["userIdentity"]["sessionContext"]["sessionIssuer"]["arn"].as_str();
    context.set("aws:PrincipalArn", role.unwrap_or(principal));
    for (key, value) in [
        ("aws:CurrentTime", &record["eventTime"]),
        ("aws:PrincipalAccount", &record["userIdentity"]["accountId"]),
        ("aws:RequestedRegion", &record["awsRegion"]),
        ("aws:SourceIp", &record["sourceIPAddress"]),
        ("aws:UserAgent", &record["userAgent"]),
        ("aws:userid", &record["userIdentity"]["principalId"]),
        ("aws:username", &record["userIdentity"]["userName"]),
    ] {
        if let Some(value) = value.as_str() {
            context.set(key, value);
        }
    }
    let identity = [Named { name: "new policy", policy }];
    let layers = Layers { identity: &identity, ..Layers::default() };
    let is_allowed = evaluate(&subject, &action, resource, &context, &layers).is_allowed();
    Some((was_allowed, is_allowed, (principal.to_owned(), action, resource.unwrap_or("*").to_owned())))
}

#[cfg(test)]
mod tests {
    use client::audit::EventResource;

    use super::*;

    const SECRET: &str = "arn:aws:secretsmanager:us-east-1:123456789012:secret:prod/db-AbCdEf";

    fn event(effect: &str) -> Event {
        let record = json!({
            "userIdentity": {"arn": "arn:aws:iam::123456789012:user/anna", "userName": "anna"},
            "sourceIPAddress": "192.0.2.1",
            "additionalEventData": {"decision": {"effect": effect}},
        });
        Event {
            event_name: "GetSecretValue".to_owned(),
            event_source: "secretsmanager.amazonaws.com".to_owned(),
            resources: vec![EventResource { resource_type: String::new(), resource_name: SECRET.to_owned() }],
            cloud_trail_event: record.to_string(),
            ..Event::default()
        }
    }

    fn decided(statement: &str, effect: &str) -> Option<(bool, bool)> {
        let text = format!(r#"{{"Version":"2012-10-17","Statement":[{{"Effect":"Allow",{statement}}}]}}"#);
        let policy = Policy::parse(&text, Kind::Identity).unwrap();
        let event = event(effect);
        reevaluate(&policy, &event, &record_fields(&event)).map(|(was, is, _)| (was, is))
    }

    #[test]
    fn replay_evaluates_new_policy() {
        let on = |resource: &str| format!(r#""Action":"secretsmanager:GetSecretValue","Resource":"{resource}""#);
        assert_eq!(decided(&on("*"), "Allow"), Some((true, true)));
        assert_eq!(decided(&on("arn:aws:secretsmanager:*:*:secret:test/*"), "Allow"), Some((true, false)));
        assert_eq!(decided(&on("arn:aws:secretsmanager:*:*:secret:prod/*"), "Deny"), Some((false, true)));
        let at_home = on("*") + r#","Condition":{"IpAddress":{"aws:SourceIp":"192.0.2.0/24"}}"#;
        assert_eq!(decided(&at_home, "Allow"), Some((true, true)));
    }

    #[test]
    fn all_clear_needs_calls_and_their_context() {
        assert_eq!(doubt(1, true, &[]), None);
        assert!(doubt(0, true, &[]).is_some());
        assert!(doubt(1, false, &[]).is_some());
        assert!(doubt(1, true, &["aws:SourceVpc"]).is_some());
    }

    #[test]
    fn key_listing_replays_as_a_read() {
        let text = r#"{"Statement":{"Effect":"Allow","Action":"secretsmanager:List*","Resource":"*"}}"#;
        let policy = Policy::parse(text, Kind::Identity).unwrap();
        let listing = Event { event_name: "ListSecretFields".to_owned(), ..event("Allow") };
        let (_, is_allowed, _) = reevaluate(&policy, &listing, &record_fields(&listing)).unwrap();
        assert!(!is_allowed);
    }

    #[test]
    fn search_events_replays_as_lookup_events() {
        let text = r#"{"Statement":{"Effect":"Allow","Action":"cloudtrail:LookupEvents","Resource":"*"}}"#;
        let policy = Policy::parse(text, Kind::Identity).unwrap();
        let search = Event {
            event_name: "SearchEvents".to_owned(),
            event_source: "cloudtrail.amazonaws.com".to_owned(),
            resources: Vec::new(),
            ..event("Allow")
        };
        let (_, is_allowed, _) = reevaluate(&policy, &search, &record_fields(&search)).unwrap();
        assert!(is_allowed);
    }
}
