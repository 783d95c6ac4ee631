//! Tests `conclave secret set`, `edit` and `copy`, and the ways to name a version.

use std::fs;
use std::path::{Path, PathBuf};

use client::{CreateSecret, PutSecretValue, SecretValue};
use testkit::{Canary, Cluster, Program};

use super::run::{conclave, write};
use crate::support::terminal::Terminal;

fn stdout(cluster: &Cluster, line: &str) -> String {
    conclave(cluster, line).run().unwrap().success().unwrap()
}

/// Returns `secret edit db` with a shell script as the editor. The script records the path of its file in `draft`.
fn edit(cluster: &Cluster, script: &str) -> Program {
    fs::write(cluster.dir().join("editor"), format!("printf %s \"$1\" > draft\n{script}\n")).unwrap();
    let binary = conclave(cluster, "").command().get_program().to_owned();
    conclave(cluster, "secret edit db").envs([("EDITOR", "sh editor")]).envs([("BINARY", binary)])
}

fn draft(cluster: &Cluster) -> PathBuf {
    fs::read_to_string(cluster.dir().join("draft")).unwrap().into()
}

#[ignore = "cluster"]
#[test]
fn edit_overwrites_nothing_and_loses_nothing() {
    let cluster = Cluster::start(1).unwrap();
    write(&cluster, "secret create db", r#"{"a":"one"}"#);
    for (script, code) in [
        (r#"echo '{"a":"two"}' > "$1"; cp "$1" "$1~""#, 0),
        ("true", 0),
        (r#"echo '{}' > "$1"; kill -9 $$"#, 1),
        ("kill -TERM $PPID; exec sleep 600", 1),
    ] {
        let done = edit(&cluster, script).run().unwrap();
        assert!(done.code == Some(code) && !draft(&cluster).parent().unwrap().exists(), "{done:?}");
        assert_eq!(stdout(&cluster, "secret get db"), r#"{"a":"two"}"#);
    }

    let conflict = r#"echo '{"a":"mine"}' > "$1"; printf '{"a":"theirs"}' | "$BINARY" secret put db"#;
    for (script, message) in [(conflict, "has changed"), (r#"echo '{"a":"mine",}' > "$1""#, "invalid JSON on line 1")] {
        let refused = edit(&cluster, script).run().unwrap();
        let kept = fs::read_to_string(draft(&cluster)).unwrap();
        fs::remove_dir_all(draft(&cluster).parent().unwrap()).unwrap();
        assert!(refused.code == Some(1) && refused.stderr.contains(message) && kept.contains("mine"), "{refused:?}");
        assert_eq!(stdout(&cluster, "secret get db"), r#"{"a":"theirs"}"#);
        assert_eq!(stdout(&cluster, "secret history db").lines().count(), 3);
    }

    // On a terminal, the editor opens again with the invalid text.
    let script = r#"if grep -q , "$1"; then sed -i s/,// "$1"; else echo '{"a":"fixed",}' > "$1"; fi"#;
    let mut terminal = Terminal::start(&edit(&cluster, script));
    for (question, reply) in [("[e]dit again, [k]eep", "e\n"), ("Save?", "y\n")] {
        terminal.wait_for_text(question);
        terminal.type_text(reply);
    }
    assert_eq!(terminal.wait_for_exit().0, Some(0));
    assert!(!terminal.screen().contains("fixed"));
    assert_eq!(stdout(&cluster, "secret get db"), r#"{"a":"fixed"}"#);

    write(&cluster, "rotator create pg --builtin postgres --allow-host db.invalid --allow-user app", "");
    write(&cluster, "secret rotate db --rotator pg --automatically-after-days 30 --no-rotate-immediately", "");
    for line in [
        "secret edit db",
        "secret set db a",
        "secret put db",
        "secret update db --from-file -",
        "secret stage db AWSCURRENT --move-to-version-id 1 --remove-from-version-id 4",
        "secret copy db db --overwrite",
    ] {
        let refused = conclave(&cluster, line).stdin("x").run().unwrap();
        assert!(refused.code == Some(1) && refused.stderr.contains("rotation enabled"), "{refused:?}");
    }
    assert_eq!(stdout(&cluster, "secret get db"), r#"{"a":"fixed"}"#);
    write(&cluster, "secret put db --force", "repaired\r\n");
    assert_eq!(stdout(&cluster, "secret get db"), "repaired");
}

#[ignore = "cluster, vim"]
#[test]
fn vim_leaves_no_plaintext() {
    let cluster = Cluster::start(1).unwrap();
    let home = tempfile::tempdir().unwrap();
    let value = uuid::Uuid::new_v4().to_string();
    write(&cluster, "secret create db", &value);
    let settings = "set nocompatible backup undofile backupdir=~ undodir=~ directory=~ viminfo='9,<9\n";
    fs::write(home.path().join(".vimrc"), settings).unwrap();
    for (keys, code) in [("yyAx\x1b:wq\n", 0), ("yyAy\x1b:w\n:preserve\n:call system('kill -9 ' . getpid())\n", 1)] {
        fs::write(cluster.dir().join("keys"), keys).unwrap();
        let vim = conclave(&cluster, "secret edit db --yes").envs([("EDITOR", "vim -s keys")]);
        assert_eq!(
            Terminal::start(&vim.envs([("HOME", home.path()), ("TMPDIR", home.path())])).wait_for_exit().0,
            Some(code)
        );
        assert_eq!(stdout(&cluster, "secret get db"), format!("{value}x"));
        let roots = [home.path(), cluster.dir(), Path::new("/dev/shm")];
        let scan = Canary::new([("value", &value)]).unwrap().scan(roots).unwrap();
        assert!(scan.findings.is_empty(), "{:?}", scan.findings);
    }
}

#[ignore = "cluster"]
#[test]
fn set_and_copy_keep_values_exact() {
    let cluster = Cluster::start(1).unwrap();
    let other = Cluster::start(1).unwrap();
    let first = r#"{"z": 1.10, "port": 1}"#;
    write(&cluster, "secret create db --tag team=a", first);
    write(&cluster, "secret set db port", "2");
    assert_eq!(stdout(&cluster, "secret get db"), r#"{"z": 1.10, "port": 2}"#);

    let history = conclave(&cluster, "secret history db --output json").run().unwrap().json().unwrap();
    for version in ["1", "AWSPREVIOUS", history["Versions"][1]["VersionId"].as_str().unwrap()] {
        assert_eq!(stdout(&cluster, &format!("secret get db --version {version}")), first);
        assert!(stdout(&cluster, &format!("secret diff db {version} AWSCURRENT")).contains("port"));
        write(&cluster, &format!("secret stage db blue --move-to-version-id {version}"), "");
        write(&cluster, &format!("secret rollback db --to {version}"), "");
        assert_eq!(stdout(&cluster, "secret get db"), first);
        write(&cluster, "secret rollback db --to 2", "");
    }

    std::thread::scope(|scope| {
        for key in 0..8 {
            let set = conclave(&cluster, &format!("secret set db k{key}")).stdin("new");
            scope.spawn(move || set.run().unwrap().success().unwrap());
        }
    });
    assert_eq!(stdout(&cluster, "secret get db").matches("new").count(), 8);
    assert_eq!(conclave(&cluster, "secret set db k=v").run().unwrap().code, Some(2));

    let too_large = conclave(&cluster, "secret set db k0").stdin("x".repeat(65_500).as_str()).run().unwrap();
    assert!(too_large.code == Some(1) && too_large.stderr.contains("ValidationException"), "{too_large:?}");
    assert!(too_large.stderr.contains("all keys together") && !too_large.stderr.contains("xxx"), "{too_large:?}");

    write(&cluster, "secret set db#k0", "mine");
    assert_eq!(stdout(&cluster, "secret get db#k0"), "mine");
    for (line, code, advice) in [
        ("secret set db", 2, "NAME KEY"),
        ("secret set db#k0=v", 2, "KEY=VALUE is refused"),
        ("secret put db#k0", 1, "`conclave secret set db k0`"),
        ("secret describe db#k0", 1, "pass db."),
        ("secret copy db#k0 other", 1, "`conclave secret get db --field k0 | conclave secret set DESTINATION k0`"),
    ] {
        let refused = conclave(&cluster, line).stdin("x").run().unwrap();
        assert_eq!(refused.code, Some(code), "{line}: {refused:?}");
        assert!(refused.stderr.contains(advice), "{line}: {refused:?}");
    }

    write(&cluster, "secret create mail", r#"{"host":"a","port":1}"#);
    for (line, value, warning) in [
        ("secret put mail", r#"{"host":"b","port":2}"#, None),
        ("secret update mail --from-file -", r#"{"host":"c"}"#, Some("removes 1 key: port.")),
        ("secret put mail --version-stage AWSPENDING", "text", None),
        ("secret put mail", "text", Some("removes 1 key: host.")),
        ("secret put mail", "other text", None),
    ] {
        let done = conclave(&cluster, line).stdin(value).run().unwrap();
        assert_eq!(done.code, Some(0), "{line}: {done:?}");
        assert!(warning.map_or(done.stderr.is_empty(), |text| done.stderr.contains(text)), "{line}: {done:?}");
    }
    assert!(stdout(&cluster, "secret describe mail").contains("last read    never"));

    write(&cluster, "secret set db k0 --remove", "");
    assert_eq!(stdout(&cluster, "secret get db").matches("new").count(), 7);
    write(&cluster, "secret copy db stage/", "");
    write(&cluster, "secret copy stage/db prod/", "");
    assert_eq!(stdout(&cluster, "secret get prod/db"), stdout(&cluster, "secret get db"));

    conclave(&other, "login --cluster other").envs([("HOME", cluster.dir())]).run().unwrap().success().unwrap();
    let copy = |options: &str| {
        let line = format!("secret copy db --to-cluster other {options}");
        conclave(&cluster, &line).envs([("HOME", cluster.dir())]).run().unwrap()
    };
    copy("--version blue").success().unwrap();
    assert!(copy("--version 2").stderr.contains("--overwrite"));
    assert_eq!(stdout(&other, "secret get db"), first);
    assert!(stdout(&other, "secret describe db").contains("team=a"));
    copy("--overwrite").success().unwrap();
    assert_eq!(stdout(&other, "secret get db"), stdout(&cluster, "secret get db"));
}

#[ignore = "cluster"]
#[tokio::test]
async fn set_and_edit_write_the_first_value() {
    let cluster = Cluster::start(1).unwrap();
    for name in ["db", "keys"] {
        cluster.client().unwrap().create_secret(CreateSecret::new(name)).await.unwrap();
    }
    edit(&cluster, "true").run().unwrap().success().unwrap();
    edit(&cluster, r#"echo first > "$1""#).run().unwrap().success().unwrap();
    assert_eq!(stdout(&cluster, "secret get db"), "first");

    std::thread::scope(|scope| {
        for key in 0..4 {
            let set = conclave(&cluster, &format!("secret set keys k{key}")).stdin("new");
            scope.spawn(move || set.run().unwrap().success().unwrap());
        }
    });
    assert_eq!(stdout(&cluster, "secret get keys").matches("new").count(), 4);
    assert_eq!(conclave(&cluster, "secret set missing k").stdin("new").run().unwrap().code, Some(4));
}

#[ignore = "cluster"]
#[test]
fn stage_accepts_a_label_as_long_as_an_id() {
    let cluster = Cluster::start(1).unwrap();
    let label = "release-candidate-of-the-payment-service";
    write(&cluster, "secret create db", "one");
    write(&cluster, &format!("secret stage db {label} --move-to-version-id 1"), "");
    write(&cluster, &format!("secret stage db blue --move-to-version-id {label}"), "");
    assert_eq!(stdout(&cluster, "secret get db --version blue"), "one");
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rollback_and_diff_reach_all_of_a_hundred_versions() {
    let cluster = Cluster::start(1).unwrap();
    let client = cluster.client().unwrap();
    let value = |number: u32| format!(r#"{{"n":"v{number}"}}"#);
    write(&cluster, "secret create db", &value(1));
    for number in 2..=100 {
        client.put_secret_value(PutSecretValue::new("db", SecretValue::string(value(number)))).await.unwrap();
    }
    // At a scale of 25, this visits every version.
    for number in (0..100).map(|round| round * 37 % 100 + 1).take(testkit::scaled(4)) {
        let diff = stdout(&cluster, &format!("secret diff db {number} 100 --reveal"));
        assert!(number == 100 || diff.contains(&format!(r#""v{number}" -> "v100""#)), "{diff}");
        write(&cluster, &format!("secret rollback db --to {number}"), "");
        assert_eq!(stdout(&cluster, "secret get db"), value(number));
    }
    assert_eq!(stdout(&cluster, "secret history db").lines().count(), 100);
}
