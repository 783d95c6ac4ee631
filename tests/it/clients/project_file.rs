//! Tests a repository that lists its secrets in `.conclave.toml`, and the warnings about stale copies.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use testkit::{Cluster, Program};

use super::run::{conclave, write};
use crate::support::terminal::Terminal;

const PROJECT: &str = r#"
environment = "dev"
secrets = ["${CONCLAVE_ENVIRONMENT}/shop"]
env_files = ["shop.env", ".env.local"]
"#;
const ENV_FILE: &str = "DB_PASSWORD=conclave://${CONCLAVE_ENVIRONMENT}/db#password
DATABASE_URL=postgres://shop:${DB_PASSWORD|urlencode}@${DB_HOST}/shop";

fn start_with_repository() -> Cluster {
    let cluster = Cluster::start(1).unwrap();
    for environment in ["dev", "staging"] {
        write(&cluster, &format!("secret create {environment}/shop"), &format!(r#"{{"DB_HOST":"{environment}"}}"#));
        write(&cluster, &format!("secret create {environment}/db"), &format!(r#"{{"password":"{environment}@pw"}}"#));
    }
    fs::create_dir_all(cluster.dir().join("shop/src")).unwrap();
    fs::write(cluster.dir().join("shop/.conclave.toml"), PROJECT).unwrap();
    fs::write(cluster.dir().join("shop/shop.env"), ENV_FILE).unwrap();
    cluster
}

fn in_repository(cluster: &Cluster, line: &str) -> Program {
    conclave(cluster, line).in_directory(&cluster.dir().join("shop/src"))
}

#[ignore = "cluster"]
#[test]
fn repository_needs_no_options() {
    let cluster = start_with_repository();
    let quietly = |line: &str| {
        let output =
            in_repository(&cluster, line).envs([("AWS_ENDPOINT_URL_S3", "https://127.0.0.1:1")]).run().unwrap();
        assert_eq!(output.stderr, "");
        output.success().unwrap()
    };
    assert_eq!(quietly("run -- printenv DATABASE_URL"), "postgres://shop:dev%40pw@dev/shop\n");
    fs::write(cluster.dir().join("shop/.env.local"), "DB_HOST=localhost").unwrap();
    let url = quietly("run --environment staging -- printenv DATABASE_URL");
    assert_eq!(url, "postgres://shop:staging%40pw@localhost/shop\n");
    assert!(quietly("run --mask github -- true").contains("::add-mask::dev%2540pw\n"));

    for line in ["run -- env", "run --on-change restart -- env"] {
        let variables = quietly(line);
        for name in ["CONCLAVE_KEY=", "AWS_SECRET_ACCESS_KEY=", "AWS_ENDPOINT_URL=", "AWS_CA_BUNDLE="] {
            assert!(!variables.contains(name), "{line}: {name}");
        }
        for name in ["PATH=", "HOME=", "AWS_ENDPOINT_URL_S3="] {
            assert!(variables.contains(name), "{line}: {name}");
        }
    }
    fs::write(cluster.dir().join("shop/.conclave.toml"), format!("{PROJECT}isolate = false")).unwrap();
    assert!(quietly("run -- env").contains("CONCLAVE_KEY="));

    fs::write(cluster.dir().join("shop/src/crlf"), "#!/bin/sh\r\n").unwrap();
    fs::set_permissions(cluster.dir().join("shop/src/crlf"), fs::Permissions::from_mode(0o755)).unwrap();
    for (line, advice) in [
        ("run --environment stagign -- true", "environment stagign from --environment (check its spelling)"),
        ("run --env staging -- true", "pass --environment"),
        ("run -- ./crlf", "CRLF"),
    ] {
        let refused = in_repository(&cluster, line).run().unwrap();
        assert!(refused.stderr.contains(advice), "{refused:?}");
    }

    Terminal::start(&in_repository(&cluster, "run -- true")).wait_for_text("using the environment dev");
    assert_eq!(conclave(&cluster, "run -- true").run().unwrap().code, Some(2));
}

#[ignore = "cluster"]
#[test]
fn every_write_reports_a_stale_copy() {
    const OLD: &str = r#"{"PW":"hunter2","URL":"pg://shop:hunter2@db"}"#;
    const NEW: &str = r#"{"PW":"hunter3","URL":"pg://shop:hunter2@db"}"#;
    let cluster = Cluster::start(1).unwrap();
    write(&cluster, "secret create shop", OLD);
    write(&cluster, "secret create new", NEW);
    fs::write(cluster.dir().join("new.json"), NEW).unwrap();
    for (line, input) in [
        ("secret set shop PW", "hunter3"),
        ("secret put shop", NEW),
        ("secret update shop --from-file new.json", ""),
        ("secret copy new shop --overwrite", ""),
        ("import env - --to shop --on-conflict merge", "PW=hunter3"),
    ] {
        write(&cluster, "secret put shop", OLD);
        let output = conclave(&cluster, line).stdin(input).run().unwrap();
        let printed = format!("{}{}", output.stdout, output.stderr);
        assert!(printed.contains(r#""URL" still contains the previous value of "PW""#), "{line}: {printed}");
        assert!(!printed.contains("hunter"), "{line}: {printed}");
    }
}
