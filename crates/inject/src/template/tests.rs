use std::sync::atomic::{AtomicUsize, Ordering};

use super::*;

const DB: &str =
    r#"{"password":"hunter2 '/<$(x)","port":5432,"rate":1.10,"tls":false,"hosts":["a","b"],"o":{"k":null}}"#;

fn render(text: &str) -> Result<String, String> {
    let read = |source: &Source| match source.secret_id.as_str() {
        "db" => Ok(SecretValue::string(DB)),
        "plain" => Ok(SecretValue::string("{{ 1 }}\u{85}")),
        "malformed" => Ok(SecretValue::string(r#"{"sslmode":"verify-full",}"#)),
        "binary" => Ok(SecretValue::binary([0xff])),
        _ => Err(anyhow!("not found")),
    };
    let rendered = Template::parse("t.html", text).and_then(|template| template.render_with(read));
    rendered.map(|rendered| rendered.text.to_string()).map_err(|error| format!("{error:#}"))
}

#[test]
fn values_print_as_stored_or_quoted() {
    for (expression, expected) in [
        ("db", DB),
        ("db.password", "hunter2 '/<$(x)"),
        ("secret('db#password') | sh", r"'hunter2 '\''/<$(x)'"),
        ("db.password | urlencode", "hunter2%20%27%2F%3C%24%28x%29"),
        ("db.port + 1", "5433"),
        ("db.rate | json", "1.10"),
        ("db.tls", "false"),
        ("'on' if db.tls or db.o.k else 'off'", "off"),
        ("db.hosts | join(',')", "a,b"),
        ("db.nope | default('x')", "x"),
        ("secret('plain')", "{{ 1 }}\u{85}"),
        ("secret('plain') | yaml", r#""{{ 1 }}\u0085""#),
        ("secret('binary') | b64", "/w=="),
    ] {
        let rendered = render(&format!("{{% set db = secret('db') %}}{{{{ {expression} }}}}\r\n"));
        assert_eq!(rendered, Ok(format!("{expected}\r\n")), "{expression}");
    }
}

#[test]
fn errors_name_the_line_but_not_the_value() {
    let mut wrong = Vec::new();
    for (expression, message) in [
        ("secret('db').pasword", "db has no key \"pasword\""),
        ("secret('malformed').sslmode | default('disable')", "malformed: "),
        ("secret('db#pasword')", "db has no key \"pasword\""),
        ("secret('db').pasword | sh", "db has no key"),
        ("secret('db').pasword | b64", "db has no key"),
        ("secret('db').pasword | trim", "db has no key"),
        ("secret('db').pasword | int", "db has no key"),
        ("'a' ~ secret('db').pasword", "db has no key"),
        ("['a', secret('db').pasword] | join", "db has no key"),
        ("'%s' | format(secret('db').pasword)", "db has no key"),
        ("secret('plain').key", "undefined"),
        ("secret('nope')", "cannot read nope: not found"),
        ("secret('binary')", "binary"),
        ("secret('db').password | int", "invalid operation"),
        ("typo", "undefined"),
        ("1 | typo", "unknown filter"),
        ("secret(“db”)", "syntax error"),
    ] {
        match render(&format!("first\n{{{{ {expression} }}}}")) {
            Err(error) if error.starts_with("t.html:2: ") && error.contains(message) && !error.contains("hunter2") => {}
            other => wrong.push((expression, other)),
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn each_secret_is_read_once() {
    let reads = AtomicUsize::new(0);
    let read =
        move |_: &Source| Ok(SecretValue::string(format!(r#"{{"a":{}}}"#, reads.fetch_add(1, Ordering::SeqCst))));
    let template = Template::parse("t", "{{ secret('s').a }}{{ secret('s#a') }}").unwrap();
    let rendered = template.render_with(read).unwrap();
    assert_eq!((rendered.text.as_str(), rendered.sources), ("00", vec![Source::current("s")]));
}

#[test]
fn shell_length_is_not_taken_for_a_comment() {
    assert!(render("a\nn=${#x}\nb\n{# note #}").unwrap_err().starts_with("t.html:2: `${#`"));
    assert_eq!(render("{% raw -%} ${#x}{% endraw %}{# note #}").as_deref(), Ok("${#x}"));
}
