//! The console's routes, including sign-in and device approval. The cases are in `console_cases.txt`.

use std::collections::BTreeSet;

use serde_json::json;
use types::limits;
use worst_case::{Meter, policies, rerun_in_own_process};

use crate::node::{AccessKey, Node};
use crate::observer::turns;
use crate::transport::http;

/// The size to which a field grows, just below the limits on a query or sign-in form, and on other forms.
const SMALL_BYTES: usize = 14 << 10;
const LARGE_BYTES: usize = 440 << 10;
const EXTRA_FIELDS: usize = 1_000;

pub(crate) struct Browser<'a> {
    address: &'a str,
    cookie: String,
}

impl<'a> Browser<'a> {
    pub(crate) async fn sign_in(node: &'a Node, [id, secret]: &AccessKey) -> Self {
        let browser = Self { address: &node.console, cookie: String::new() };
        let (_, response) =
            browser.send("POST /sign-in", &format!("do=key&id={id}&secret={}", secret.replace('+', "%2B"))).await;
        let (_, cookie) = response.split_once("set-cookie: ").unwrap_or_else(|| panic!("{response}"));
        Self { cookie: cookie.split(';').next().unwrap().to_owned(), ..browser }
    }

    pub(crate) async fn send(&self, line: &str, form: &str) -> (u16, String) {
        let Self { address, cookie } = self;
        let headers = format!("origin: http://{address}\r\nsec-fetch-site: same-origin\r\ncookie: {cookie}\r\n");
        http(address, &line.replace("{region}", "us-east-1"), &headers, form).await
    }
}

#[derive(Clone)]
struct Case {
    name: String,
    /// The method and the path.
    route: String,
    query: String,
    form: String,
    /// A field has grown, so the page may not recognize the request.
    is_variant: bool,
}

fn is_static(route: &str) -> bool {
    route.contains("/assets/") || route.ends_with("/manual")
}

/// Returns the cases in the file, and one for each asset.
fn cases() -> Vec<Case> {
    let assets = console::routes().into_iter().filter(|(_, path)| is_static(path));
    let lines = include_str!("console_cases.txt").lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    let parse = |line: String| {
        let (target, form) = line.split_once(" | ").unwrap_or((&line, ""));
        let (route, query) = target.split_once('?').unwrap_or((target, ""));
        Case {
            name: line.clone(),
            route: route.to_owned(),
            query: query.to_owned(),
            form: form.to_owned(),
            is_variant: false,
        }
    };
    assets.map(|(method, path)| format!("{method} {path}")).chain(lines.map(str::to_owned)).map(parse).collect()
}

/// Returns the value that `$name` stands for.
fn generate(name: &str) -> String {
    match name {
        "actions" => policies::identity(0, limits::ROLE_INLINE_CHARS),
        "conditions" => policies::identity(2, limits::ROLE_INLINE_CHARS),
        "managed" => policies::identity(3, limits::MANAGED_POLICY_CHARS),
        "resource" => policies::resource(limits::RESOURCE_POLICY_CHARS),
        "key" => policies::resource(limits::KEY_POLICY_BYTES),
        "trust" => policies::trust(limits::TRUST_POLICY_CHARS),
        "oversized" => policies::trust(32 << 10),
        "sid" => {
            let sid = "a".repeat(16_000);
            let resources = vec!["arn:*::::"; 1_300];
            json!({ "Statement": { "Sid": sid, "Effect": "Deny", "Principal": "*", "Action": "*", "Resource": resources } }).to_string()
        }
        "lines" => "\n".repeat(limits::SECRET_VALUE_BYTES),
        "dotenv" => (0..limits::SECRET_VALUE_BYTES / 8).map(|key| format!("A{key}=a")).collect::<Vec<_>>().join("\n"),
        "object" => (0..limits::SECRET_VALUE_BYTES / 10)
            .map(|key| (key.to_string(), ""))
            .collect::<serde_json::Value>()
            .to_string(),
        _ => panic!("unknown value ${name}"),
    }
}

/// Returns variants of `fields`, in each of which one field is very long or repeated very often.
fn grow(fields: &str, filler: &str, bytes: usize) -> Vec<(String, String)> {
    let names = fields.split('&').filter_map(|field| Some(field.split_once('=')?.0));
    let variants = names.filter(|name| !["do", "tab", "kind", "editor"].contains(name)).flat_map(|name| {
        let entry = |number| format!("{name}={number}{}", filler.repeat(bytes / 2 / EXTRA_FIELDS / filler.len()));
        let repeated: Vec<_> = (0..EXTRA_FIELDS.min(bytes / (entry(EXTRA_FIELDS).len() + 1))).map(entry).collect();
        // The first occurrence of a field takes precedence.
        [
            (format!("long {name}"), format!("{name}={}&{fields}", filler.repeat(bytes / filler.len()))),
            (format!("repeated {name}"), format!("{fields}&{}", repeated.join("&"))),
        ]
    });
    variants.collect()
}

impl Case {
    fn variants(&self) -> Vec<Self> {
        let named = |what| Self { name: format!("{}, {what}", self.name), is_variant: true, ..self.clone() };
        let form_bytes = if self.route.contains("/sign-in") { SMALL_BYTES } else { LARGE_BYTES };
        let queries =
            grow(&self.query, "'", SMALL_BYTES).into_iter().map(|(what, query)| Self { query, ..named(what) });
        let forms = grow(&self.form, "<", form_bytes).into_iter().map(|(what, form)| Self { form, ..named(what) });
        [self.clone()].into_iter().chain(queries).chain(forms).collect()
    }

    async fn run(&self, meter: &mut Meter, user: &str, browser: &Browser<'_>) {
        let expand = |field: &str| match field.split_once("=$") {
            Some((name, value)) => format!("{name}={}", generate(value)),
            None => field.to_owned(),
        };
        let line = format!("{}?{}", self.route, self.query);
        let form = self.form.split('&').map(expand).collect::<Vec<_>>();
        let name = format!("{}, as {user}", self.name);
        let before = turns();
        let (status, page) = meter.measure(&name, browser.send(&line, &form.join("&"))).await;
        if self.form.contains("do=password") || self.route == "POST /add-person" {
            meter.allow_password_hash();
        }
        let is_unknown =
            ["This page does not exist", "This page does not support"].iter().any(|text| page.contains(text));
        let is_signed_out = page.contains("location: /sign-in") && !self.route.contains("/sign-");
        assert!(status != 500 && !is_signed_out && (self.is_variant || !is_unknown), "{name}: {status}");
        assert!(turns() > before || is_static(&self.route), "{name} was not offloaded");
    }
}

#[test]
fn every_console_route_has_a_case() {
    let routes: BTreeSet<_> = console::routes().iter().map(|(method, path)| format!("{method} {path}")).collect();
    let covered: BTreeSet<_> = cases().into_iter().map(|case| case.route).collect();
    assert!(routes == covered, "update console_cases.txt for {:?}", &routes ^ &covered);
}

#[ignore = "cluster"]
#[tokio::test]
async fn worst_case_console_input_is_bounded() {
    if rerun_in_own_process() {
        return;
    }
    let node = Node::start().await;
    let mut meter = Meter::default();
    node.store_largest_policies().await;
    node.iam("CreateUser", &[("UserName", "admin")]).await;
    let browser = Browser::sign_in(&node, &node.root_key()).await;
    for case in cases() {
        for variant in case.variants() {
            variant.run(&mut meter, "root", &browser).await;
        }
    }
    meter.finish();
}

#[ignore = "cluster"]
#[tokio::test]
async fn worst_case_console_users_are_bounded() {
    if rerun_in_own_process() {
        return;
    }
    let node = Node::start().await;
    let mut meter = Meter::default();
    node.store_largest_policies().await;
    for (user, excluded) in [("admin", "conclave:SealCluster"), ("nobody", "*")] {
        let browser = Browser::sign_in(&node, &node.create_user(user, excluded).await).await;
        for case in cases() {
            case.run(&mut meter, user, &browser).await;
        }
    }
    meter.finish();

    // An access review must not hide a user whose policies it cannot analyze.
    let root = Browser::sign_in(&node, &node.root_key()).await;
    let (_, page) = root.send("GET /{region}/secret?name=secret&tab=access", "").await;
    assert!(page.split("<tr").any(|row| row.contains("admin") && row.contains("not analyzed")));
}
