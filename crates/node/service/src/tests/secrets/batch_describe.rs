//! Tests of DescribeSecrets: it reveals what DescribeSecret would, and leaves out the rest.

use std::sync::Arc;
use std::time::{Duration, Instant};

use api::console::DescribeSecretsInput;
use types::{ErrorCode, Steps};

use crate::pipeline::Call;
use crate::pipeline::authorize::Action;
use crate::pipeline::budget::RequestBudget;
use crate::secrets::DescribeSecrets;
use crate::secrets::messages::DescribeSecretsOutput;
use crate::tests::sign_in::session::code;
use crate::tests::support::principals::People;

const PARENT: &str = "arn:aws:secretsmanager:us-east-1:123456789012:secret:";

fn statement(effect: &str, names: &str) -> String {
    format!(r#"{{"Effect":"{effect}","Action":"secretsmanager:DescribeSecret","Resource":"{PARENT}{names}"}}"#)
}

fn named(names: &[&str]) -> DescribeSecretsInput {
    DescribeSecretsInput { names: Some(names.iter().copied().map(str::to_owned).collect()) }
}

fn found(output: &DescribeSecretsOutput) -> Vec<&str> {
    output.secrets.iter().map(|secret| secret.name.as_str()).collect()
}

#[tokio::test]
async fn denied_names_look_alike_whether_or_not_they_exist() {
    let people = People::new();
    for name in ["app/db", "app/hidden/key", "other/db"] {
        people.world.create(name, Some("value")).await.unwrap();
    }
    people.allow_all(&[statement("Allow", "app/*"), statement("Deny", "app/hidden/*")].join(","));
    let arn = format!("{PARENT}app/db");
    let names =
        ["app/db", "app/db", "app/new", "app/hidden/key", "app/hidden/new", "other/db", "other/new", "a b", &arn];

    let output = people.read::<DescribeSecrets>(named(&names)).await.unwrap();

    assert_eq!(found(&output), ["app/db"]);
    assert_eq!(output.missing_names, ["app/new"]);
    let record = people.world.trail.records().pop().unwrap().record;
    assert_eq!(record.name(), "DescribeSecrets");
    assert!(record.failure.is_none(), "{record:?}");
}

#[tokio::test]
async fn explicit_deny_of_listing_rejects_the_request() {
    let people = People::new();
    let deny = r#"{"Effect":"Deny","Action":"secretsmanager:ListSecrets","Resource":"*"}"#;
    people.allow_all(&format!("{},{deny}", statement("Allow", "*")));

    assert_eq!(code(people.read::<DescribeSecrets>(named(&["app/db"])).await), Some(ErrorCode::AccessDenied));
}

#[tokio::test]
async fn names_are_limited() {
    let people = People::new();

    assert_eq!(code(people.read::<DescribeSecrets>(named(&["app/db"; 500])).await), None);
    assert_eq!(code(people.read::<DescribeSecrets>(named(&["app/db"; 501])).await), Some(ErrorCode::Validation));
}

#[tokio::test]
async fn response_ends_before_the_work_limit() {
    const BUDGET: u64 = 1 << 20;
    let people = People::new();
    people.allow_all(&statement("Allow", "*"));
    let names = (0..500).map(|number| format!("app/{number}")).collect();
    let mut call = Call::<DescribeSecrets>::new(DescribeSecretsInput { names: Some(names) });
    let pipeline = &people.world.pipeline;
    let mut record = pipeline.open_record(Action::ListSecrets, &people.ann);
    let work = Arc::new(RequestBudget::new(Steps::new(BUDGET), Instant::now() + Duration::from_hours(1)));
    record.work = work.clone();

    pipeline.read_recorded(&people.ann, &mut call, &mut record).await.unwrap();

    assert!((BUDGET / 4..BUDGET / 2).contains(&work.steps.left()), "{work:?}");
}
