//! Checks a real cluster against the AWS API model in botocore. Every operation, field, constraint and error must be
//! supported, or be listed as an exception with a reason. If a newer botocore adds something, the test fails and
//! reports the addition.

mod botocore;
mod checks;
mod keys_scenario;
mod keys_table;
mod scenario;
mod sheet;
mod table;
mod tables;
mod values;

use std::fs;
use std::path::Path;

use serde_json::json;
use testkit::provision::source_root;
use testkit::{Cluster, SignedClient};

use self::botocore::{FieldPath, Model};
use self::checks::{Checks, response_field_names};
pub(crate) use self::table::{OPERATIONS, is_served};
use self::tables::{ErrorTest, Tables, reason};

/// Returns all operations in the KMS model.
pub(crate) const fn key_operations() -> &'static [&'static str] {
    keys_table::KMS.operations
}

#[ignore = "cluster, python"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn secrets_api_matches_aws_model() {
    const TABLES: &Tables = &table::SECRETS_MANAGER;
    let cluster = Cluster::start(1).unwrap();
    let client = cluster.signed(cluster.ids().unwrap()[0]).unwrap();
    let model = Model::read(&cluster, TABLES.service).unwrap();

    let mut checks = Checks::new(&model, TABLES, &client).await;
    for operation in model.operations() {
        checks.requests(operation).await;
    }
    scenario::play(&mut checks).await;
    finish(&model, TABLES, checks).await;

    check_model_additions_are_reported(&model, &client).await;
}

#[ignore = "cluster, python"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn kms_api_matches_aws_model() {
    const TABLES: &Tables = &keys_table::KMS;
    let cluster = Cluster::start(1).unwrap();
    let client = cluster.signed(cluster.ids().unwrap()[0]).unwrap().kms();
    let model = Model::read(&cluster, TABLES.service).unwrap();
    let mut checks = Checks::new(&model, TABLES, &client).await;
    for operation in model.operations() {
        checks.requests(operation).await;
    }
    keys_scenario::play(&mut checks).await;
    finish(&model, TABLES, checks).await;
}

/// Triggers the modeled errors, and compares the observations with the tables and the conformance sheet.
async fn finish(model: &Model, tables: &'static Tables, mut checks: Checks<'_>) {
    for operation in model.operations() {
        if checks.seen[operation].served {
            checks.errors(operation).await;
        }
        checks.members(operation);
    }
    let mut findings = checks.findings;
    findings.extend(stale_lines(model, tables));
    findings.extend(missing_tests(tables));
    assert!(findings.is_empty(), "{} findings:\n{}", findings.len(), findings.join("\n"));
    assert!(checks.calls > 300, "the model produced only {} calls", checks.calls);

    let wrong = sheet::compare(tables, &sheet::render(model, tables, &checks.seen));
    assert!(wrong.is_none(), "{}", wrong.unwrap());
}

async fn check_model_additions_are_reported(model: &Model, client: &SignedClient) {
    let newer = model.with(|model| {
        model["operations"]["BrewCoffee"] = json!({"input": {"shape": "GetSecretValueRequest"}, "errors": []});
        model["shapes"]["GetSecretValueRequest"]["members"]["Sugar"] = json!({"shape": "DescriptionType"});
        model["shapes"]["SecretVersionStageType"]["max"] = json!(255);
        model["shapes"]["SecretIdType"]["pattern"] = json!("a+");
        model["shapes"]["SecretIdType"]["min"] = json!(2);
        model["operations"]["GetSecretValue"]["errors"].as_array_mut().unwrap().push(json!({"shape": "Spilled"}));
        model["shapes"]["GetSecretValueResponse"]["members"]["Cup"] = json!({"shape": "DescriptionType"});
    });
    let mut checks = Checks::new(&newer, &table::SECRETS_MANAGER, client).await;
    for operation in ["BrewCoffee", "GetSecretValue"] {
        checks.requests(operation).await;
    }
    checks.call_ok("GetSecretValue", json!({"SecretId": "model/kept"})).await;
    checks.errors("GetSecretValue").await;
    checks.members("GetSecretValue");
    for new in [
        "BrewCoffee is in the model, but is neither implemented",
        "GetSecretValue.Sugar is in the model, but is neither read",
        "GetSecretValue.VersionStage, above max 255",
        "GetSecretValue.SecretId, not matching a+",
        "GetSecretValue.SecretId, below min 2",
        "GetSecretValue: the model has Spilled",
        "GetSecretValue.Cup appears in no response",
    ] {
        assert!(checks.findings.iter().any(|finding| finding.starts_with(new)), "{new}: {:#?}", checks.findings);
    }
}

/// Returns the table entries that no longer match anything in the model.
fn stale_lines(model: &Model, tables: &Tables) -> Vec<String> {
    let mut stale = Vec::new();
    let operations = model.operations();
    if operations != tables.operations {
        stale.push(format!("OPERATIONS: the model's are {operations:?}"));
    }
    let requests = |operation: &&str| {
        let field_paths = model.field_paths(model.request(operation));
        field_paths.iter().map(FieldPath::name).collect::<Vec<_>>()
    };
    let responses = |operation: &&str| response_field_names(model, operation).into_iter().collect();
    type Reasons = &'static [(&'static str, &'static str)];
    type Members<'a> = &'a (dyn Fn(&&str) -> Vec<String> + 'a);
    let lists: [(&str, Reasons, Members<'_>); 3] = [
        ("IGNORED", tables.ignored, &requests),
        ("NOT_USED", tables.not_used, &requests),
        ("NOT_SHOWN", tables.not_shown, &responses),
    ];
    for (list, lines, members) in lists {
        for line in lines {
            let is_of = |operation: &&str| {
                members(operation).iter().any(|member| reason(&[*line], operation, member).is_some())
            };
            if !operations.iter().any(is_of) {
                stale.push(format!("{list}: the model has no {}", line.0));
            }
        }
    }
    for (operation, _) in tables.not_served {
        if !operations.contains(operation) {
            stale.push(format!("NOT_SERVED: the model has no {operation}"));
        }
    }
    for (operation, error, _) in tables.errors {
        let has = operations
            .iter()
            .filter(|known| *operation == "*" || *known == operation)
            .any(|known| model.errors(known).contains(error));
        if !has {
            stale.push(format!("ERRORS: the model has no {error} of {operation}"));
        }
    }
    stale
}

/// Returns the tests that are listed in the error table but not defined in any source file.
fn missing_tests(tables: &Tables) -> Vec<String> {
    let mut sources = String::new();
    for dir in ["crates", "tests"] {
        read_sources(&source_root().join(dir), &mut sources);
    }
    let named = tables.errors.iter().filter_map(|(operation, error, how)| match how {
        ErrorTest::Test(test) => Some((operation, error, *test)),
        ErrorTest::Here(_) | ErrorTest::Not(_) => None,
    });
    let missing = named.filter(|(_, _, test)| !sources.contains(&format!("fn {test}()")));
    missing.map(|(operation, error, test)| format!("ERRORS, {operation} {error}: no test is named {test}")).collect()
}

fn read_sources(dir: &Path, sources: &mut String) {
    for entry in fs::read_dir(dir).unwrap() {
        let entry = entry.unwrap();
        if entry.file_type().unwrap().is_dir() {
            read_sources(&entry.path(), sources);
        } else if entry.path().extension().is_some_and(|extension| extension == "rs") {
            sources.push_str(&fs::read_to_string(entry.path()).unwrap());
        }
    }
}
