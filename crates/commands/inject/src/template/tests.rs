use std::sync::atomic::{AtomicUsize, Ordering};

use super::*;

const DB: &str =
    r#"{"password":"hunter2 '/<$(x)","port":5432,"rate":1.10,"tls":false,"hosts":["a","b"],"o":{"k":null}}"#;

fn each(
    read: impl Fn(&Source) -> anyhow::Result<SecretValue>,
) -> impl Fn(&[Source]) -> Vec<anyhow::Result<SecretValue>> {
    move |sources| sources.iter().map(&read).collect()
}

fn render(text: &str) -> Result<String, String> {
    let read = |source: &Source| match source.secret_id.as_str() {
        "db" => Ok(SecretValue::string(DB)),
        "plain" => Ok(SecretValue::string("{{ 1 }}\u{85}")),
        "malformed" => Ok(SecretValue::string(r#"{"sslmode":"verify-full",}"#)),
        "numbers" => Ok(SecretValue::string(r#"{"a":1.1,"b":1.10,"zero":0.00,"id":12345678901234567890}"#)),
        "list" => Ok(SecretValue::string(r#"["k-1","k-2"]"#)),
        "large" => Ok(SecretValue::string("!".repeat(65_536))),
        "binary" => Ok(SecretValue::binary([0xff])),
        _ => Err(anyhow!("not found")),
    };
    let rendered = Template::parse("t.html", text).and_then(|template| template.render_with(None, each(read)));
    rendered
        .map(|rendered| {
            String::from_utf8(rendered.content.to_vec()).unwrap_or_else(|binary| format!("{:x?}", binary.as_bytes()))
        })
        .map_err(|error| format!("{error:#}"))
}

#[test]
fn attribute_option_must_name_an_existing_key() {
    for filter in ["sort", "unique", "groupby"] {
        let template =
            |key| format!("{{{{ [{{'a': 1}}, {{'a': 2}}] | {filter}(attribute='{key}') | list | length }}}}");
        assert_eq!(render(&template("a")).unwrap(), "2");
        assert!(render(&template("b")).unwrap_err().contains("undefined"), "{filter}");
    }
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
        ("[db.o.k is none, db.rate > 2, 1 < db.rate < 2, not secret('numbers').zero] | json", "[true,false,true,true]"),
        ("(db.rate | float) * 2", "2.2"),
        ("secret('numbers').id", "12345678901234567890"),
        ("secret('numbers').a ~ '/' ~ secret('numbers#b', raw=true)", "1.1/1.10"),
        ("'x=' ~ db.tls ~ db.o.k ~ db.rate ~ ('!' if db.tls)", "x=falsenull1.10"),
        ("db.tls | string", "false"),
        ("'a' if db.tls", ""),
        ("{'a': db.hosts, 'b': [db.rate, 'c']} | tojson", r#"{"a":["a","b"],"b":[1.10,"c"]}"#),
        ("db.o.items() | map('join', '=') | join", "k=null"),
        ("db.get('nope', ' a,b').strip().split(',')[1].upper()", "B"),
        ("[db.nope, 'a'] | select('defined') | first", "a"),
        ("db.hosts | sort(reverse=true) | join", "ba"),
        ("'<&' | e", "&lt;&amp;"),
        ("secret('malformed', raw=true) | length", "26"),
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
        ("secret('binary') | sh", "binary"),
        ("secret('db').password | b64decode", "base64"),
        ("secret('numbers').a ~ secret('numbers').b", "two spellings"),
        ("secret('db').password | int", "invalid operation"),
        ("secret('db').password.startswith(('h', 'x'))", "one string"),
        ("'a' is endingwith(secret('db').hosts)", "one string"),
        ("'a'.strip(['a'])", "one string"),
        ("'a' | replace(['a'], 'b')", "one string"),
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
    let rendered = template.render_with(None, each(read)).unwrap();
    assert_eq!((&rendered.content[..], rendered.sources), (&b"00"[..], vec![Source::current("s")]));
}

#[test]
fn shell_length_is_not_taken_for_a_comment() {
    assert!(render("a\nn=${#x}\nb\n{# note #}").unwrap_err().starts_with("t.html:2: `${#`"));
    assert_eq!(render("{% raw -%} ${#x}{% endraw %}{# note #}").as_deref(), Ok("${#x}"));
}

#[test]
fn missing_key_fails_in_every_filter_function_and_comparison() {
    let builtins = builtins::filters().into_iter().map(|(name, ..)| name);
    let mut expressions = Vec::new();
    for name in builtins.chain(filters::ENCODERS.map(|(name, _)| name)).chain(["join", "b64decode"]) {
        expressions.extend([format!("x | {name}"), format!("[x] | map('{name}') | list")]);
    }
    for (name, ..) in builtins::filters() {
        expressions.extend([format!("'a' | {name}(x)"), format!("'a' | {name}('b', x)")]);
    }
    for (name, _) in environment(&Printer::default()).unwrap().globals() {
        expressions.extend([format!("{name}(x)"), format!("{name}(a=x)")]);
    }
    expressions.extend(builtins::VALUE_TESTS.split(' ').map(|name| format!("[x] | select('{name}', 1) | list")));
    expressions.extend(["[x] | length", "{'a': [x]} | json", "[1, 2] | join(x)"].map(str::to_owned));
    expressions.retain(|expression| {
        let result = render(&format!("{{% set x = secret('db').nope %}}{{% set unused = {expression} %}}"));
        !result.is_err_and(|error| error.contains("db has no key"))
    });
    assert!(expressions.is_empty(), "{expressions:#?}");
}

#[test]
fn binary_value_becomes_the_whole_file() {
    assert_eq!(render("{{ secret('binary') }}\n").as_deref(), Ok("[ff]"));
    assert_eq!(render("{{ '/w\n==' | b64decode }}\r\n").as_deref(), Ok("[ff]"));
    assert_eq!(render("a={{ 'Yg==' | b64decode }}\n").as_deref(), Ok("a=b\n"));
    assert!(render("a={{ secret('binary') }}").unwrap_err().contains("only output"));
}

#[test]
fn array_secret_yields_its_elements() {
    for (template, expected) in [
        ("{% for key in s %}<{{ key }}>{% endfor %}", "<k-1><k-2>"),
        ("{% for a in s if a != 'k-1' %}{% for b in s %}{{ a ~ b }} {% endfor %}{% endfor %}", "k-2k-1 k-2k-2 "),
        ("{% for a in [s] recursive %}{{ a if a is string else loop(a) }}{% endfor %}", "k-1k-2"),
        ("{{ s[1] }} {{ s | first }} {{ s | length }} {{ s | join('+') }} {{ 'k' in s }}", "k-2 k-1 2 k-1+k-2 false"),
        ("{{ s }} {{ s | list | json }}", r#"["k-1","k-2"] ["k-1","k-2"]"#),
        ("{{ s | json }} {{ s.strip('[]') }}", r#""[\"k-1\",\"k-2\"]" "k-1","k-2""#),
    ] {
        assert_eq!(render(&format!("{{% set s = secret('list') %}}{template}")).as_deref(), Ok(expected), "{template}");
    }
}

#[test]
fn text_is_not_taken_for_a_list() {
    for (template, message) in [
        ("{% for key in secret('db').password %}\n{% endfor %}", "split or lines"),
        ("{{ secret('db').password | join(',') }}", "split or lines"),
        ("{% for key in secret('db').nope %}\n{% endfor %}", "db has no key"),
    ] {
        let error = render(&format!("first\n{template}\n{{{{ 1 }}}}")).unwrap_err();
        assert!(error.starts_with("t.html:2: ") && error.contains(message), "{error}");
    }
    assert_eq!(render("{% for c in 'ab' | list %}{{ c }},{% endfor %}").as_deref(), Ok("a,b,"));
}

/// Renders a template for the file `path`, with `pw` as the only secret.
fn render_password(path: &str, text: &str, password: &'static str) -> Result<String, String> {
    let template = Template::parse("t.j2", &format!("{{% set pw = secret('pw', raw=true) %}}{text}")).unwrap();
    let rendered = template.render_with(Some(Path::new(path)), each(move |_| Ok(SecretValue::string(password))));
    Ok(String::from_utf8(rendered.map_err(|error| format!("{error:#}"))?.content.to_vec()).unwrap())
}

#[test]
fn password_in_a_url_is_encoded_once() {
    // The result of Python's `urllib.parse.quote`.
    let url = "pg://shop:a%2Fb%22c%20%23d%40e@db";
    for (text, expected) in [
        ("pg://shop:{{ pw }}@db", url.to_owned()),
        ("pg://shop:{{ pw | trim }}@db", url.to_owned()),
        ("pg://shop:{{ pw | urlencode }}@db", url.to_owned()),
        ("{% set encoded = pw | urlencode %}pg://shop:{{ encoded }}@db", url.to_owned()),
        ("{% macro url(pw) %}pg://shop:{{ pw }}@db{% endmacro %}{{ url(pw) }}", url.to_owned()),
        ("{{ ('pg://shop:' ~ pw ~ '@db') | json }}", format!("\"{url}\"")),
        ("{{ pw }} pg://shop:{{ pw }}@db", format!("a/b\"c #d@e {url}")),
        ("pg://shop:{{ pw | safe }}@db", "pg://shop:a/b\"c #d@e@db".to_owned()),
    ] {
        assert_eq!(render_password("app.conf", text, "a/b\"c #d@e"), Ok(expected), "{text}");
    }
}

#[test]
fn value_survives_json_and_yaml_or_the_filter_is_named() {
    for (path, text, intact, damaged) in [
        ("app.json", r#"{"pw": "{{ pw }}"}"#, &["a #b'c", "007"][..], &["a\"b", r"a\nb", r#"a", "admin": "b"#][..]),
        ("app.json", r#"{"pw": "{{ pw | json }}"}"#, &[], &["word"]),
        ("app.json", r#"{"port": {{ pw }}}"#, &["5432", "true"], &["word", "[1]", "1.10"]),
        (
            "app.yaml",
            "pw: {{ pw }}\n",
            &["a/b\"c", "5432"],
            &["a #b", "a: b", "[a]", "!a", "&a", "'a'", "a ", "007", "no", "1e3"],
        ),
        ("app.yml", "a: 1\n---\npw: !Ref '{{ pw }}'\n", &["a #b", "007"], &["a'b", "a''b", "a\n  b"]),
        ("app.yaml", "pw: {{ pw }}\nagain: {{ pw | yaml }}\n", &["a/b"], &["a #b"]),
        ("app.yaml", "pw: |\n  {{ pw | indent(2) }}\n", &["a: b\n#c"], &[]),
        ("app.yaml", "url: pg://shop:{{ pw }}@db\n", &["a: #b"], &[]),
        ("app.yaml", "{{ pw }}\n", &["a: b"], &["a: b: c"]),
    ] {
        for password in intact {
            assert!(render_password(path, text, password).is_ok(), "{text}: {password}");
        }
        for password in damaged {
            let error = render_password(path, text, password).unwrap_err();
            assert!(error.contains(if path == "app.json" { "| json" } else { "| yaml" }), "{text}: {error}");
        }
    }
}

#[test]
fn many_references_to_a_large_secret_are_refused() {
    for template in [
        "{{ secret('large') }}".repeat(20_000),
        "{{ ([secret('large')] * 2000) | join | length }}".to_owned(),
        format!("{{% set a = secret('large') %}}{}", "{% set a = a ~ a %}".repeat(20)),
    ] {
        let error = render(&template).map(drop).unwrap_err();
        assert!(error.contains("more than 64 MiB"), "{error}");
    }
}

/// Returns the names that a template reads, with a `|` wherever it waits. Most secrets have their name as their value.
fn waits(text: &str) -> String {
    let batches = Arc::new(Mutex::new(Vec::new()));
    let log = batches.clone();
    let read = each(|source| {
        Ok(SecretValue::string(match source.secret_id.as_str() {
            "db" => DB,
            "empty" => "",
            name => name,
        }))
    });
    let rendered = Template::parse("t", text).unwrap().render_with(None, move |sources| {
        log.lock().push(sources.iter().map(|source| source.secret_id.as_str()).collect::<Vec<_>>().join(" "));
        read(sources)
    });
    rendered.unwrap_or_else(|error| panic!("{text}: {error:#}"));
    batches.lock().join("|")
}

#[test]
fn independent_secrets_are_read_together() {
    for (template, expected) in [
        ("{{ secret('a') }}{{ secret('db').port + 1 }}{{ secret('b') | sh }}{{ secret('a') }}", "a db b"),
        ("{{ secret('a') ~ [secret('b'), secret('c').upper()] | join | default(secret('d')) }}", "a b c d"),
        ("{% set a = secret('a') %}{% with b = secret('b') %}{{ a ~ b ~ secret('c') }}{% endwith %}", "a b c"),
        ("{% for n in range(3) %}{{ secret('s' ~ n) }}{{ ',' if not loop.last }}{% endfor %}", "s0 s1 s2"),
        ("{% for k, v in {'a': 'x'}.items() %}{{ secret(k) ~ secret(v ~ loop.index) }}{% endfor %}", "a x1"),
        ("{% for host in secret('db').hosts %}{{ secret(host) }}{% endfor %}{{ secret('c') }}", "db c|a b"),
        ("{% for n in ['a', 'b'] %}{% if secret(n) %}{{ secret(n ~ 1) }}{% endif %}{% endfor %}", "a b|a1 b1"),
        ("{% for n in ['a', 'empty', 'b'] if secret(n) %}{{ secret(n ~ 1) }}{% endfor %}", "a empty b|a1 b1"),
        ("{% macro m(n, end='1') %}{{ secret(n ~ end) }}{% endmacro %}{{ m('a') }}{{ m(end=2, n='b') }}", "a1 b2"),
        ("{% set text %}{{ secret('a') }}{% endset %}{% filter upper %}{{ secret('b') }}{% endfilter %}", "a b"),
        ("{{ secret(secret('a') ~ 1) }}{{ secret(secret('b') ~ 1) }}", "a b|a1 b1"),
    ] {
        assert_eq!(waits(template), expected, "{template}");
    }
}

#[test]
fn branch_that_is_not_taken_reads_nothing() {
    for (template, expected) in [
        ("{% if secret('db').tls %}{{ secret('no') }}{% else %}{{ secret('a') }}{% endif %}", "db|a"),
        ("{{ secret('a') }}{% if false %}{{ secret('no') }}{% endif %}", "a"),
        ("{{ secret('a') or secret('no') }}{{ secret('empty') and secret('no') }}", "a empty"),
        ("{{ secret('no') if secret('empty') else secret('a') }}", "empty|a"),
        ("{{ 'z' < secret('a') < secret('no') }}", "a"),
        ("{% set x = secret('a') %}{{ secret('no') if x is undefined }}{{ secret(x | default('no')) }}", "a"),
        ("{% set n = 'no' %}{% if secret('a') %}{% set n = 'b' %}{% endif %}{{ secret(n) }}", "a|b"),
        ("{% set n = 'no' %}{% set n %}{{ secret('a') }}{% endset %}{{ secret(n) }}", "a"),
        ("{% set n = 'b' %}{% for n in ['no'] %}{{ secret('a') }}{% endfor %}{{ secret(n) }}", "a b"),
        ("{% for n in secret('db').hosts %}{% else %}{{ secret('no') }}{% endfor %}", "db"),
        ("{% for n in ['a', 'no'] %}{% if secret(n) %}{% break %}{% endif %}{% endfor %}", "a"),
        ("{% for n in ['a', 'b'] %}{% if secret(n) %}{% continue %}{% endif %}{{ secret('no') }}{% endfor %}", "a b"),
        ("{% for n in ['empty', 'no'] %}{% if secret(n) %}{% continue %}{% endif %}{% break %}{% endfor %}", "empty"),
        ("{% for n in ['a'] %}{{ secret(n) }}{{ secret('no') if loop.length is undefined }}{% endfor %}", "a"),
        ("{% set s = namespace(n='no') %}{% set s.n = secret('a') %}{{ secret(s.n) }}", "a"),
        ("{% macro unused() %}{{ secret('no') }}{% endmacro %}{{ secret('a') }}", "a"),
        (
            "{% macro m() %}{{ caller() if secret('empty') }}{% endmacro %}{% call m() %}{{ secret('no') }}{% endcall %}",
            "empty",
        ),
        (
            "{% set n = 'a' %}{% macro m() %}{{ secret(n) }}{% endmacro %}{% for n in ['no'] %}{{ m() }}{% endfor %}",
            "a",
        ),
        ("{% set n = 'no' %}{% macro m() %}{{ secret(n) }}{% endmacro %}{% set n = 'a' %}{{ m() }}", "a"),
        ("{{ secret('a') }}{% macro secret(n) %}{% endmacro %}{{ secret('no') }}", "a"),
    ] {
        assert_eq!(waits(template), expected, "{template}");
    }
}

#[test]
fn first_failed_read_is_reported_at_its_line() {
    let error = render("{{ secret('db') }}\n{{ secret('nope') }}\n{{ secret('other') }}").unwrap_err();
    assert_eq!(error, "t.html:2: cannot read nope: not found");
}

#[tokio::test]
async fn concurrent_templates_share_each_read() {
    let cluster = client::testing::TestCluster::default();
    cluster.put("a", "1");
    cluster.put("b", "2");
    let snapshot = Snapshot::new(&cluster.client());
    let template = Template::parse("t", "{{ secret('a') }}{{ secret('b') }}").unwrap();

    let renderings = (0..8).map(|_| template.render(&snapshot, None));
    for rendered in futures_util::future::join_all(renderings).await {
        assert_eq!(*rendered.unwrap().content, b"12");
    }
    assert_eq!(cluster.reads(), 2);
}
