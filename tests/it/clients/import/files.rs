//! Imports dotenv and JSON files, as editors save them.

use std::fs;

use testkit::Cluster;

use super::{Imported, conclave, get, write};
use crate::support::terminal::Terminal;

const DOTENV: &str = "# Database\nexport USER = anna # owner\nPASSWORD=\"pä#ss \\\"x\\\"\"\nKEY='a\nb'\n";
const JSON: &str = "{\n  \"USER\": \"anna\",\n  \"PASSWORD\": \"p\\u00e4#ss \\\"x\\\"\",\n  \"KEY\": \"a\\nb\"\n}\n";
const STORED: &str = r#"{"USER":"anna","PASSWORD":"pä#ss \"x\"","KEY":"a\nb"}"#;

fn saved_forms(text: &str) -> [Vec<u8>; 6] {
    let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    let utf16 = |bytes: fn(u16) -> [u8; 2]| -> Vec<u8> { windows.encode_utf16().flat_map(bytes).collect() };
    let little = utf16(u16::to_le_bytes);
    let big = utf16(u16::to_be_bytes);
    [text.into(), text.trim_end().into(), text.replace('\n', "\r").into(), windows.into(), little, big]
}

#[ignore = "cluster"]
#[test]
fn files_give_the_right_values_or_an_error() {
    let cluster = Cluster::start(1).unwrap();
    let import = |arguments: &str, content: &[u8]| {
        fs::write(cluster.dir().join("input"), content).unwrap();
        Imported::run(&conclave(&cluster, &format!("import {arguments}")))
    };
    import("env input --to app", DOTENV.as_bytes()).expect(0, [1, 0, 0, 0, 0]);
    assert_eq!(get(&cluster, "app"), STORED);
    for (format, text) in [("env", DOTENV), ("json", JSON)] {
        for form in saved_forms(text) {
            import(&format!("{format} input --to app"), &form).expect(0, [0, 0, 1, 0, 0]);
        }
    }
    let unmarked_utf16: Vec<u8> = DOTENV.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for (format, content, text) in [
        ("env", &b"A=1\nB=p\xe4ss\n"[..], "line 2"),
        ("env", &unmarked_utf16[..], "UTF-8"),
        ("env", &b"A=1\nB=\"open\n"[..], "line 2"),
        ("env", &b"A=1\nexport B=2 C=3\n"[..], "line 2"),
        ("env", &b"A=1\nB=encrypted:BDx7Qk\n"[..], "dotenvx"),
        ("env", &b""[..], "no values"),
        ("json", &b"{\n\"a\": 1, // one\n\"b\": 2}"[..], "line 2 has a comment"),
        ("json", &br#"{"a": 1, "a": 2}"#[..], "more than once"),
    ] {
        import(&format!("{format} input --to bad"), content).fails(1, text);
    }
    import("env input --to bad/", b"A=1").fails(2, "--each");

    let each = import("env input --each --to each", b"A=1\nB=\nA=2\n").expect(0, [1, 0, 0, 1, 0]);
    each.reports("A", "create", "line 3");
    import("env input --each --to each", b"A=3\n").expect(1, [0, 0, 0, 0, 1]);
    assert_eq!(get(&cluster, "each/A"), "2");
    import("env input --each --to each --on-conflict update", b"A=3\n").expect(0, [0, 1, 0, 0, 0]);

    let exported = conclave(&cluster, "export app").run().unwrap().success().unwrap();
    Imported::run(&conclave(&cluster, "import json - --each --to copy/").stdin(exported)).expect(0, [1, 0, 0, 0, 0]);
    assert_eq!(get(&cluster, "copy/app"), STORED);

    super::environments::check(&cluster);
}

#[ignore = "cluster"]
#[test]
fn terminal_shows_the_plan_and_asks_first() {
    let cluster = Cluster::start(1).unwrap();
    fs::write(cluster.dir().join("input"), r#"{"a": "1", "b": "2", "\u001b[2Jc": "3"}"#).unwrap();
    let program = conclave(&cluster, "import json input --each");

    let mut declined = Terminal::start(&program);
    declined.wait_for_text("Type `yes`");
    declined.type_text("no\n");
    assert_eq!(declined.wait_for_exit().0, Some(1));
    assert!(declined.screen().contains("2 to create") && !declined.screen().contains("\x1b[2Jc"));

    // A secret that appears after the comparison is not overwritten.
    let mut accepted = Terminal::start(&program);
    accepted.wait_for_text("2 to create");
    write(&cluster, "secret create b", "local");
    accepted.type_text("yes\n");
    assert_eq!(accepted.wait_for_exit().0, Some(1));
    assert!(accepted.screen().contains("1 created") && accepted.screen().contains("Writing"), "{}", accepted.screen());
    assert_eq!([get(&cluster, "a"), get(&cluster, "b")], ["1", "local"]);
}
