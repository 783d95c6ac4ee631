//! Tests a repository that lists its secrets in `.conclave.toml`, and the warnings about stale copies.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use testkit::{Cluster, Program};

use super::run::{conclave, write};
use crate::support::github_runner::{Stdout, run_step};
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
    check_options_in_project(&cluster);
    check_masks(&cluster);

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
    assert!(!quietly("run --isolate -- env").contains("CONCLAVE_KEY="));

    fs::write(cluster.dir().join("shop/src/crlf"), "#!/bin/sh\r\n").unwrap();
    fs::set_permissions(cluster.dir().join("shop/src/crlf"), fs::Permissions::from_mode(0o755)).unwrap();
    for (line, advice) in [
        ("run --environment stagign -- true", "environment stagign from --environment (check its spelling)"),
        ("run --env staging -- true", "pass --environment"),
        ("run -- ./crlf", "CRLF"),
        ("run --secret staging/shop -- true", "--no-project"),
        ("run --no-project --secret dev/shop --environment staging -- true", "would have no effect"),
    ] {
        let refused = in_repository(&cluster, line).run().unwrap();
        assert!(refused.stderr.contains(advice), "{refused:?}");
    }

    Terminal::start(&in_repository(&cluster, "run -- true")).wait_for_text("using the environment dev");
    assert_eq!(conclave(&cluster, "run -- true").run().unwrap().code, Some(2));

    fs::write(cluster.dir().join("shop/.env.local"), "PYTHONPATH=src").unwrap();
    assert_eq!(in_repository(&cluster, "run -- true").run().unwrap().code, Some(125));
    for options in ["--allow-variable PYTHONPATH", "--project .. --env-file ../.env.local"] {
        assert_eq!(quietly(&format!("run {options} -- printenv PYTHONPATH")), "src\n");
    }
}

fn check_options_in_project(cluster: &Cluster) {
    let nested = format!("--no-isolate -- {} run", cluster.provision().binary().display());
    for (options, expected) in [
        ("--env MORE=staging/shop#DB_HOST", "dev@pw staging"),
        ("--project .. --secret staging/shop --env MORE=dev/shop#DB_HOST", "dev@pw dev"),
        ("--no-project --env MORE=dev/shop#DB_HOST", "dev"),
        (&format!("--environment staging {nested}"), "staging@pw"),
        (&format!("--environment staging {nested} --environment dev"), "dev@pw"),
    ] {
        let command = in_repository(cluster, &format!("run {options} -- sh -c")).args(["echo $DB_PASSWORD $MORE"]);
        assert_eq!(command.run().unwrap().success().unwrap().trim(), expected, "{options}");
    }
}

fn check_masks(cluster: &Cluster) {
    write(cluster, "secret create job", r#"{"TOKEN":"Hq72xk'Lm94rt","KEYS":["key-15bd60mc"],"WORKERS":1,"TLS":true}"#);
    let run = format!("{} run --secret job", cluster.provision().binary().display());
    let step = |script: &str, order| {
        let program = cluster.program("bash").args(["-ec", &script.replace("RUN", &run)]);
        run_step(&program.in_directory(cluster.dir()), order)
    };
    for (script, order, expected) in [
        ("RUN -- sh -c 'echo token: $TOKEN, 1 true'", Stdout::AtOnce, "token: ***, 1 true"),
        ("RUN --mask github -- sh -c 'echo token: $TOKEN >&2'", Stdout::AfterStderr, "token: ***"),
        ("printf unfinished >&2; RUN -- bash -xc ': \"$TOKEN\"'", Stdout::AtOnce, "+ : '***'"),
        ("RUN -- echo element: key-15bd60mc", Stdout::AtOnce, "element: ***"),
        ("echo \"[$(RUN -- echo captured)]\"", Stdout::AtOnce, "[captured]"),
        ("RUN -- true; RUN --mask off -- printenv TOKEN 2>&1 | sed s/^/piped:/", Stdout::AtOnce, "piped:***"),
    ] {
        let (code, log) = step(script, order);
        assert_eq!(code, Some(0), "{script}: {log}");
        assert!(log.lines().any(|line| line == expected), "{script}: {log}");
        assert!(!log.contains("Lm94rt"), "{script}: {log}");
    }
    for script in ["RUN -- true > step.log 2>&1", "set -o pipefail; RUN -- true 2>&1 | cat > step.log"] {
        assert_eq!(step(script, Stdout::AtOnce).0, Some(125), "{script}");
        assert!(!fs::read_to_string(cluster.dir().join("step.log")).unwrap().contains("Lm94rt"), "{script}");
    }
}
