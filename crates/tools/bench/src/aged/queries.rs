//! The rows that only read: searches, reports, verification and the console's pages.

use std::io::{Read, Write};
use std::net::TcpStream;

use anyhow::{Context, Result, ensure};

use super::fixture::Site;
use super::report::{Cost, Probe, Report};
use super::traffic::{
    BUSY_SECRET, LEAKED_KEY, LEAKED_USER, PROVIDER, RARE_POD, RARE_SECRETS, REGION, pod_name, role_name, secret_name,
    subject,
};

/// The target for the first page of an indexed search.
const INDEXED: Cost = Cost::Within(1.0);
/// The number of a pod, and of a secret, that appear throughout the trail.
const COMMON: usize = 42;
const READ: &str = "GetSecretValue";
const POLICY: &str = r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"*","Resource":"*"}]}"#;

pub(super) fn run(site: &Site, report: &mut Report<'_>) -> Result<()> {
    lookups(site, report)?;
    reports(site, report)?;
    console(site, report)
}

/// A search for a rare value never fills its page, so it covers the whole trail.
fn lookups(site: &Site, report: &mut Report<'_>) -> Result<()> {
    let by_subject = |pod| format!("--provider {PROVIDER} --subject {}", subject(pod));
    for (name, options) in [
        ("without a filter", String::new()),
        ("--since", "--since 1d".to_owned()),
        ("--until", "--until 60d".to_owned()),
        ("--all-accounts", "--all-accounts".to_owned()),
        ("--event", "--event PutSecretValue".to_owned()),
        ("--service", "--service kms".to_owned()),
        ("--error", "--error AccessDeniedException".to_owned()),
        ("--access-key, rare", format!("--access-key {LEAKED_KEY}")),
        ("--user, common", format!("--user {}", pod_name(COMMON))),
        ("--user, rare", format!("--user {LEAKED_USER}")),
        ("--user role/NAME, common", format!("--user role/{}", role_name(COMMON))),
        ("--user role/NAME, rare", format!("--user role/{}", role_name(RARE_POD))),
        ("--subject, common", by_subject(COMMON)),
        ("--subject, rare", by_subject(RARE_POD)),
        ("--resource, common", format!("--resource {}", secret_name(COMMON))),
        ("--resource, rare", format!("--resource {}", secret_name(RARE_SECRETS[0]))),
    ] {
        report.row(&format!("audit lookup {name}"), INDEXED, site.node.pid(), |probe| {
            ensure!(
                !probe.run(&site.node.cli(&format!("audit lookup --max-items 100 {options}")))?.is_empty(),
                "it found nothing"
            );
            Ok(())
        })?;
    }
    Ok(())
}

fn reports(site: &Site, report: &mut Report<'_>) -> Result<()> {
    std::fs::write(site.node.path("policy.json"), POLICY)?;
    let access = |secret| format!("secret access {}", secret_name(secret));
    let replay = |options: &str| format!("policy replay --policy policy.json {options}");
    for (name, cost, line, expected) in [
        ("secret access, rare", INDEXED, access(RARE_SECRETS[0]), LEAKED_USER),
        ("secret access, common", Cost::Linear, access(COMMON), "-pod-"),
        ("secret access, busy", Cost::Linear, access(BUSY_SECRET), "-pod-"),
        ("lookup of 100,000 events", Cost::Moderate, "audit lookup --max-items 100000".to_owned(), READ),
        ("secret unused", Cost::Moderate, "secret unused".to_owned(), ""),
        ("policy replay --user", Cost::Linear, replay(&format!("--user {}", pod_name(COMMON))), ""),
        ("policy replay --since 1h", Cost::Moderate, replay("--since 1h"), ""),
        (
            "export of 10,000 events as JSON",
            Cost::Moderate,
            "audit lookup --max-items 10000 --output json".to_owned(),
            READ,
        ),
        ("audit verify --since 1d", Cost::Moderate, "audit verify --since 1d".to_owned(), "intact"),
        ("audit verify, whole trail", Cost::Linear, "audit verify".to_owned(), "intact"),
    ] {
        report.row(name, cost, site.node.pid(), |probe| {
            let output = probe.run(&site.node.cli(&line).in_directory(&site.node.path("")))?;
            ensure!(output.contains(expected), "the output lacks {expected}");
            Ok(())
        })?;
    }
    Ok(())
}

fn console(site: &Site, report: &mut Report<'_>) -> Result<()> {
    // A secret's page searches for readers only if the secret has a last read date.
    site.node.cli("secret get").args([secret_name(COMMON)]).run()?.success()?;
    let rare = secret_name(RARE_SECRETS[0]);
    for (name, cost, path, expected) in [
        ("audit page", INDEXED, "/audit?range=90d&show=reads".to_owned(), "-pod-"),
        ("audit page, changes", INDEXED, "/audit?range=90d&show=changes".to_owned(), "CreateAccessKey"),
        ("audit page, rare user", INDEXED, format!("/audit?range=90d&user={LEAKED_USER}"), rare.as_str()),
        ("a secret's readers", INDEXED, format!("/{REGION}/secret?name={}", secret_name(COMMON)), "-pod-"),
        ("CSV export", Cost::Moderate, "/audit?range=90d&csv=1".to_owned(), READ),
    ] {
        report.row(&format!("console: {name}"), cost, site.node.pid(), |probe| {
            let page = request(site, probe, &format!("GET {path}"), &sign_in(site, probe)?, "")?;
            ensure!(page.starts_with("HTTP/1.1 200"), "{}", page.lines().next().unwrap_or_default());
            ensure!(page.contains(expected), "the page lacks {expected}");
            Ok(())
        })?;
    }
    Ok(())
}

/// Returns a session cookie.
fn sign_in(site: &Site, probe: &Probe) -> Result<String> {
    let [id, secret] = &site.access_key;
    let form = format!("do=key&id={id}&secret={}", secret.replace('+', "%2B"));
    let response = request(site, probe, "POST /sign-in", "", &form)?;
    let cookie = response.split_once("set-cookie: ").and_then(|(_, rest)| rest.split(';').next());
    cookie.map(str::to_owned).context("cannot sign in")
}

fn request(site: &Site, probe: &Probe, line: &str, cookie: &str, form: &str) -> Result<String> {
    let address = site.node.console_address();
    let mut stream = TcpStream::connect(&address)?;
    stream.set_read_timeout(Some(probe.timeout))?;
    let request = format!(
        "{line} HTTP/1.1\r\nhost: {address}\r\norigin: http://{address}\r\nsec-fetch-site: same-origin\r\n\
         cookie: {cookie}\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{form}",
        form.len()
    );
    stream.write_all(request.as_bytes())?;
    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    Ok(response)
}
