//! Tests that python-dotenv, Node's dotenv and `sh` all read back what `conclave export --format dotenv` writes.

use std::collections::BTreeMap;

use serde_json::json;
use testkit::Cluster;

use super::run::{conclave, write};

const PORTABLE: [&str; 19] = [
    "",
    " spaces ",
    "a#b",
    "a # b",
    "a=b",
    "$HOME",
    "$(touch ran)",
    "`touch ran`",
    "a;b&c|d>e",
    "\"quoted\"",
    "{\"a\":1}",
    "two\nlines",
    "a\nB=b\n",
    "\ttab",
    r"a\nb",
    "ü\u{2028}€😀",
    "~/*!",
    "it's",
    "'quoted'",
];
const REFUSED: [&str; 6] = ["both ' and \"", "it's $HOME", r"trailing\", r"a\\b", "a\r\nb", "${HOME}"];

const PYTHON: &str = "import dotenv, json; print(json.dumps(dotenv.dotenv_values('out')))";
const NODE: &str = "console.log(JSON.stringify(require('dotenv').parse(require('fs').readFileSync('out'))))";

#[ignore = "cluster, python, node"]
#[test]
fn exported_values_are_portable_or_refused() {
    let cluster = Cluster::start(1).unwrap();
    let values: BTreeMap<String, &str> = (0..).map(|number| format!("V{number}")).zip(PORTABLE).collect();
    write(&cluster, "secret create values", &json!(values).to_string());
    write(&cluster, "export values --format dotenv --out out", "");
    for reader in [cluster.python(&["-c", PYTHON]), cluster.javascript(&["-e", NODE])] {
        assert_eq!(reader.unwrap().in_directory(cluster.dir()).run().unwrap().json().unwrap(), json!(values));
    }
    for (name, value) in values {
        let shell = cluster.program("sh").args(["-c", &format!(". ./out; printf %s \"${name}\"")]);
        assert_eq!(shell.in_directory(cluster.dir()).run().unwrap().stdout, value);
    }

    for value in REFUSED {
        write(&cluster, "secret put values", &json!({ "FIRST": "a", "AWKWARD": value }).to_string());
        let refused = conclave(&cluster, "export values --format dotenv").run().unwrap();
        assert!(
            refused.code == Some(1) && refused.stdout.is_empty() && refused.stderr.contains("AWKWARD"),
            "{value:?}"
        );
    }

    let common = ["both ' and \"", "it's $HOME", r"trailing\", r"a\\b\n'", r#"a'"`$\\b"#, "#'\""];
    for (name, reader, more) in [
        ("python", cluster.python(&["-c", PYTHON]), ["a\r\nb", "'\"`#"]),
        ("node", cluster.javascript(&["-e", NODE]), ["${HOME}", "a\n'b"]),
    ] {
        let values: BTreeMap<String, &str> =
            (0..).map(|number| format!("V{number}")).zip(PORTABLE.into_iter().chain(common).chain(more)).collect();
        write(&cluster, "secret put values", &json!(values).to_string());
        write(&cluster, &format!("export values --format dotenv --reader {name} --out out"), "");
        assert_eq!(reader.unwrap().in_directory(cluster.dir()).run().unwrap().json().unwrap(), json!(values), "{name}");
    }
}
