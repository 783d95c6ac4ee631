//! The readers of the audit trail, as a user meets them.

use std::io::{BufRead, BufReader, read_to_string};
use std::process::Stdio;

use audit::GapCause;
use testkit::{WAIT_TIMEOUT, until};

use super::causes::Site;
use crate::limits::connections::{exchange, post_form};
use crate::support::health::findings;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Period {
    Overlapping,
    Later,
}

impl Period {
    /// Returns the name of a user and of a secret that were created at the start of the period.
    pub(super) fn subject(self) -> &'static str {
        if self == Self::Later { "late" } else { "early" }
    }

    fn age(self) -> &'static str {
        if self == Self::Later { "1s" } else { "1h" }
    }
}

/// Returns whether the reader calls the period complete, or `None` if it cannot answer for that period.
type Reader = fn(&Site, Period) -> Option<bool>;

/// Each reader, with the file that implements it.
pub(super) const READERS: [(&str, Reader); 13] = [
    ("cli/src/commands/audit/tail.rs", |site, period| Some(tail(site, period))),
    ("cli/src/commands/audit/lookup.rs", |site, period| {
        flag(site, &format!("audit lookup --user x --without-sessions --since {}", period.age()))
    }),
    ("cli/src/commands/secret/access.rs", |site, period| {
        Some(!has_trail_gap(&site.json(&format!("secret access early --since {}", period.age()))))
    }),
    ("cli/src/commands/secret/unused.rs", |site, period| {
        flag(site, &format!("secret unused --days {}", u8::from(period == Period::Overlapping)))
    }),
    ("cli/src/commands/policy/replay.rs", |site, period| {
        let replay = site.command(&format!("policy replay --policy - --output json --since {}", period.age()));
        let policy = r#"{"Statement": {"Effect": "Allow", "Action": "*", "Resource": "*"}}"#;
        let output = replay.stdin(policy).run().unwrap();
        // It also exits 6 if there is no call to replay.
        assert!(matches!(output.code, Some(0 | 6)), "{output:?}");
        Some(!output.stderr.contains("this result is incomplete"))
    }),
    ("cli/src/commands/access/members.rs", |site, period| Some(remove_group(site, period.subject()))),
    ("cli/src/commands/access/reads.rs", |site, period| {
        flag(site, &format!("access remove {} --yes", period.subject()))
    }),
    ("cli-admin/src/audit.rs", verify),
    ("server/src/self_check/report.rs", health),
    ("console/src/pages/operations/audit/search.rs", |site, period| {
        Some(!page(site, &format!("/audit?from={}", period.age())).contains("results are incomplete"))
    }),
    ("console/src/pages/operations/audit/export.rs", |site, period| {
        Some(!page(site, &format!("/audit?csv=1&from={}", period.age())).contains("INCOMPLETE"))
    }),
    ("console/src/pages/iam/exposure.rs", |site, period| {
        let name = period.subject();
        let path = format!("/person?kind=user&name={name}");
        let confirmation = send(site, &path, Some("do=delete"));
        let [id, consequences] = ["id", "consequences"].map(|field| {
            confirmation.split_once(&format!(r#"name="{field}" value=""#)).unwrap().1.split('"').next().unwrap()
        });
        let fields = format!("do=delete&confirm={name}&id={id}&consequences={consequences}");
        Some(!send(site, &path, Some(&fields)).contains("list is incomplete"))
    }),
    ("console/src/pages/secret/readers.rs", |site, period| {
        Some(!page(site, &format!("/us-east-1/secret?name={}", period.subject())).contains("list is incomplete"))
    }),
];

fn flag(site: &Site, line: &str) -> Option<bool> {
    let output = site.command(line).args(["--output", "json"]).run().unwrap();
    let has_warned = output.stderr.contains("this result is incomplete");
    assert_eq!(output.code, Some(if has_warned { 6 } else { 0 }), "{line}: {output:?}");
    let complete = serde_json::from_str::<serde_json::Value>(&output.stdout).unwrap()["complete"].as_bool();
    assert_eq!(complete, Some(!has_warned), "{line}");
    complete
}

/// Examines the report of `secret access`, which a node that is lost or has just restarted also makes incomplete.
pub(super) fn has_trail_gap(report: &serde_json::Value) -> bool {
    let gaps = report["gaps"].as_array().unwrap();
    assert_eq!(report["complete"], gaps.is_empty(), "{report}");
    gaps.iter().any(|gap| gap["until"].is_string() || gap["cause"] == "trail")
}

fn remove_group(site: &Site, member: &str) -> bool {
    site.json("iam create-group team");
    site.json(&format!("iam add-user-to-group {member} team"));
    let output = site.command("access remove team --yes").run().unwrap();
    let is_complete = !output.stderr.contains("this result is incomplete");
    assert_eq!(output.code, Some(if is_complete { 0 } else { 6 }), "{output:?}");
    is_complete
}

/// Follows the command's own searches. A warning precedes the first line.
fn tail(site: &Site, period: Period) -> bool {
    let mut command = site.command(&format!("audit tail --event SearchEvents --since {}", period.age())).command();
    let mut tail = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    BufReader::new(tail.stdout.as_mut().unwrap()).lines().next().unwrap().unwrap();
    tail.kill().unwrap();
    tail.wait().unwrap();
    !read_to_string(tail.stderr.unwrap()).unwrap().contains("this result is incomplete")
}

fn verify(site: &Site, period: Period) -> Option<bool> {
    let failure = match site.cause {
        GapCause::Restore | GapCause::Recovery | GapCause::Removal | GapCause::FailedMerge | GapCause::Eviction => 3,
        GapCause::Uncopied | GapCause::Damage => 1,
        // The silent member cannot be checked for any period.
        GapCause::Unreachable if period == Period::Later => return None,
        GapCause::Unreachable => 6,
    };
    let output = site.command(&format!("audit verify --since {}", period.age())).run().unwrap();
    assert!([Some(0), Some(failure)].contains(&output.code), "{:?}: {output:?}", site.cause);
    Some(output.code == Some(0))
}

fn health(site: &Site, period: Period) -> Option<bool> {
    let text = match site.cause {
        GapCause::Restore => "restored from a backup",
        GapCause::Recovery => "takeover or recovery",
        GapCause::Removal => "when it was removed",
        GapCause::FailedMerge => "cannot merge",
        GapCause::Eviction => "evict",
        GapCause::Unreachable => "node-down",
        GapCause::Uncopied => "incomplete copy",
        GapCause::Damage => "lost audit records",
    };
    let command = site.command("cluster health --output json");
    let find = || Ok(findings(&command).into_iter().find(|finding| finding.to_string().contains(text)));
    (period == Period::Overlapping).then(|| until(text, WAIT_TIMEOUT, find).is_err())
}

fn page(site: &Site, path: &str) -> String {
    send(site, path, None)
}

fn send(site: &Site, path: &str, fields: Option<&str>) -> String {
    let env = site.cluster.env();
    let form =
        format!("do=key&id={}&secret={}", env["AWS_ACCESS_KEY_ID"], env["AWS_SECRET_ACCESS_KEY"].replace('+', "%2B"));
    let address = site.console();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let response = runtime.block_on(post_form(address, "/sign-in", "", &form));
    let cookie = response.split_once("set-cookie: ").unwrap().1.split(';').next().unwrap();
    let request = format!("GET {path} HTTP/1.1\r\nhost: {address}\r\ncookie: {cookie}\r\nconnection: close\r\n\r\n");
    let page = match fields {
        Some(fields) => runtime.block_on(post_form(address, path, cookie, fields)),
        None => runtime.block_on(exchange(address, &request)),
    };
    if let Some((_, location)) = page.split_once("\r\nlocation: ") {
        return send(site, location.lines().next().unwrap(), None);
    }
    assert!(page.starts_with("HTTP/1.1 200"), "{path}: {page}");
    page
}
