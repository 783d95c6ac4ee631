//! A developer who has only grants imports, runs, changes and compares environments, and is never shown a value.

use std::fs;

use serde_json::json;
use testkit::{Cluster, Program, WAIT_TIMEOUT, until};

use super::{Imported, conclave, get, write};

const CANARY: &str = "canary-7f3a";
const DOTENV: &str = "TF_VAR_db=canary-7f3a\nGCP='{\"type\":\"canary-7f3a\"}'\nEMPTY=\n";

pub(super) fn check(cluster: &Cluster) {
    write(cluster, "access add-service developer --out developer", "");
    write(cluster, "access grant dev/ staging/ prod/shop --to developer --write", "");
    let developer = Developer(cluster);
    import_names_changed_variables(&developer);
    removed_keys_are_named(&developer);
    folders_are_compared(&developer);
    keys_are_compared_without_reads(&developer);
    hidden_keys_are_inconclusive(&developer);
    folders_are_copied(&developer);
}

fn import_names_changed_variables(developer: &Developer<'_>) {
    let printed =
        developer.expect("import env - --to dev/shop", DOTENV, 0, &["add 3 keys: EMPTY, GCP, TF_VAR_db", "region"]);
    assert!(!printed.contains("warning"), "{printed}");
    let show = "printenv TF_VAR_db GCP EMPTY";
    let by_shell = developer.0.program("sh").args(["-ac", &format!("{DOTENV}{show}")]).run().unwrap();
    let by_run = developer.command(&format!("run --secret dev/shop -- {show}")).run().unwrap();
    assert_eq!(by_run.success().unwrap(), by_shell.success().unwrap());

    developer.expect(
        "import env - --each --to dev/each --dry-run",
        DOTENV,
        0,
        &["renamed to TF_VAR_DB", "split into GCP_TYPE", "EMPTY"],
    );
    for line in ["secret create dev/text", "secret put dev/text"] {
        developer.expect(line, DOTENV, 0, &["looks like a dotenv file"]);
    }
    for line in
        ["run --secret dev/text -- true", "run --path dev/ -- true", "export dev/text --format shell --out text.sh"]
    {
        developer.expect(line, "", 0, &["looks like a dotenv file"]);
    }
    developer.expect("import env - --to dev/text --on-conflict merge", DOTENV, 1, &["cannot merge"]);
}

fn removed_keys_are_named(developer: &Developer<'_>) {
    let import = "import env - --to staging/shop";
    let new = "NEW=canary-7f3a\nEMPTY=canary-7f3a";
    developer.expect(import, DOTENV, 0, &[]);
    developer.expect(import, new, 1, &["pass --on-conflict merge"]);
    for options in ["update --dry-run", "update"] {
        developer.expect(&format!("{import} --on-conflict {options}"), new, 0, &["remove 2 keys: GCP, TF_VAR_db"]);
    }
    developer.expect("secret rollback staging/shop", "", 0, &["version 1 of staging/shop is now current"]);
    developer.expect("secret rollback staging/shop", "", 1, &["no earlier version"]);
    developer.expect("secret history staging/shop", "", 0, &["rolled back from version 2 to 1"]);

    let merge = developer.command(&format!("{import} --on-conflict merge")).stdin(new);
    let merged = Imported::run(&merge).expect(0, [0, 1, 0, 0, 0]);
    let keys = json!({ "Added": ["NEW"], "Changed": ["EMPTY"], "Removed": [] });
    assert_eq!(merged.report["Secrets"][0]["Keys"], keys);
    assert!(!merged.output.contains(CANARY));
    Imported::run(&merge).expect(0, [0, 0, 1, 0, 0]);
    assert_eq!(get(developer.0, "staging/shop --field TF_VAR_db"), CANARY);

    developer.expect("secret copy staging/shop prod/", "", 0, &[]);
    developer.expect("secret copy dev/shop prod/ --overwrite", "", 0, &["removes 1 key from prod/shop: NEW"]);
}

fn folders_are_compared(developer: &Developer<'_>) {
    developer.expect(
        "secret diff dev/ staging/",
        "",
        0,
        &["+ shop#NEW only in staging/ ~ shop#EMPTY differs - text only in dev/"],
    );
    developer.expect("secret diff dev/ staging/ --keys-only --exit-code -o json", "", 3, &[r#""Key": "NEW""#]);
    developer.expect("secret diff dev/shop staging/shop --keys-only --exit-code", "", 3, &["+ NEW"]);
    developer.expect(
        "secret diff dev/ prod/ --exit-code",
        "",
        6,
        &["? text unreadable in prod/", "access grant prod/"],
    );
    developer.expect("secret diff dev/ other/", "", 1, &["access grant other/"]);
    developer.expect("secret diff dev staging", "", 1, &["end both names with a slash"]);
    developer.expect("secret diff dev/a/ dev/b/", "", 4, &["no secrets"]);
    developer.expect("secret diff dev/ staging/ --reveal", "", 2, &[]);

    developer.expect("secret delete dev/text", "", 0, &[]);
    developer.expect("secret diff dev/ prod/ --exit-code", "", 6, &["only a part of prod/"]);
    developer.expect("secret set dev/shop NEW", "other", 0, &[]);
    developer.expect("secret diff dev/ staging/ --keys-only --exit-code", "", 0, &[]);
    developer.expect("secret diff dev/ staging/ --exit-code", "", 3, &["~ shop#NEW"]);
}

fn keys_are_compared_without_reads(developer: &Developer<'_>) {
    let secrets = [
        ("dev/keys/db", r#"{"db":{"host":"canary-7f3a","port":1}}"#),
        ("staging/keys/db", r#"{"db":{"host":"other"}}"#),
        ("dev/keys/token", CANARY),
        ("staging/keys/token", "other"),
    ];
    for (name, value) in secrets {
        developer.expect(&format!("secret create {name}"), value, 0, &[]);
    }

    let parts = [r#""Key": "db.port""#, r#""Complete": true"#];
    developer.expect("secret diff dev/keys/ staging/keys/ --keys-only --exit-code -o json", "", 3, &parts);
    developer.expect("secret diff dev/keys/db staging/keys/db --keys-only --exit-code", "", 3, &["- db.port"]);
    developer.expect("secret diff dev/keys/db 1 AWSCURRENT --keys-only --exit-code", "", 0, &[]);

    for (name, _) in secrets {
        let lookup = |event| {
            let line = format!("audit lookup --resource {name} --event {event}");
            conclave(developer.0, &line).run().unwrap().success().unwrap().contains("developer")
        };
        until("the listing's audit record", WAIT_TIMEOUT, || Ok(lookup("ListSecretFields").then_some(()))).unwrap();
        assert!(!lookup("GetSecretValue"), "{name}");
    }
}

fn hidden_keys_are_inconclusive(developer: &Developer<'_>) {
    let folders = "secret diff dev/files/ staging/files/ --keys-only --exit-code -o json";
    let secrets = "secret diff dev/files/app staging/files/app --keys-only --exit-code -o json";
    for name in ["dev/files/app", "staging/files/app"] {
        developer.expect(&format!("secret create {name}"), DOTENV, 0, &[]);
    }
    for line in [folders, secrets] {
        developer.expect(line, "", 0, &[r#""Complete": true"#]);
    }

    for value in ["EMPTY=canary-7f3a\n", "db:\n  host: canary-7f3a\n", r#"{"EMPTY":""}"#] {
        developer.expect("secret put staging/files/app", value, 0, &[]);
        developer.expect(folders, "", 6, &[r#""Change": "not-compared""#, r#""Complete": false"#]);
        developer.expect(secrets, "", 6, &[r#""Complete": false"#]);
    }
}

fn folders_are_copied(developer: &Developer<'_>) {
    let copy = "secret copy dev/from/ staging/to/";
    developer.expect("secret create dev/from/a", r#"{"pw":"canary-7f3a","port":1}"#, 0, &[]);
    developer.expect("secret create dev/from/deep/b", CANARY, 0, &[]);
    developer.expect("secret create staging/to/a", r#"{"pw":"own","old":true}"#, 0, &[]);

    developer.expect(copy, "", 1, &["no secret was copied", "staging/to/a already exists", "--only-missing"]);
    developer.expect("secret get staging/to/deep/b", "", 4, &[]);
    developer.expect("secret copy dev/from/ staging/to", "", 2, &["pass staging/to/"]);
    developer.expect("secret copy dev/from/ other/", "", 1, &["no secret was copied"]);
    developer.expect("secret copy prod/ staging/", "", 1, &["only a part of prod/"]);

    let added = ["staging/to/a: added 1 key: port staging/to/deep/b: created"];
    developer.expect(&format!("{copy} --only-missing"), "", 0, &added);
    assert_eq!(get(developer.0, "staging/to/a"), r#"{"pw":"own","old":true,"port":1}"#);
    developer.expect(&format!("{copy} --only-missing -o json"), "", 0, &[r#""Action": "unchanged""#]);
    developer.expect(&format!("{copy} --overwrite"), "", 0, &["staging/to/a: replaced, which removed 1 key: old"]);
    developer.expect("secret diff dev/from/ staging/to/ --exit-code", "", 0, &[]);

    // A grant does not cover tags, so the secret without one must not be copied either.
    write(developer.0, "secret tag dev/from/deep/b team=red", "");
    developer.expect("secret copy dev/from/ staging/new/", "", 1, &["no secret was copied"]);
    developer.expect("secret get staging/new/a", "", 4, &[]);
}

struct Developer<'c>(&'c Cluster);

impl Developer<'_> {
    fn command(&self, line: &str) -> Program {
        let settings = fs::read_to_string(self.0.dir().join("developer/env")).unwrap();
        let program = conclave(self.0, line).envs([("CONCLAVE_CERT", ""), ("CONCLAVE_KEY", "")]);
        program.envs(settings.lines().filter_map(|line| line.split_once('=')))
    }

    /// Returns everything that the command printed, with single spaces between its words.
    #[track_caller]
    fn expect(&self, line: &str, input: &str, code: i32, parts: &[&str]) -> String {
        let output = self.command(line).stdin(input).run().unwrap();
        let printed = (output.stdout + &output.stderr).split_whitespace().collect::<Vec<_>>().join(" ");
        assert_eq!(output.code, Some(code), "{line}: {printed}");
        assert!(parts.iter().all(|part| printed.contains(part)) && !printed.contains(CANARY), "{line}: {printed}");
        printed
    }
}
