use super::*;

const SHOP: &str = "PW=conclave://${CONCLAVE_ENVIRONMENT}/db#password\nURL=pg://shop:${PW|urlencode}@${HOST}/shop";
const STORED: &str = "p@ss/%#é ~${HOST}";

#[derive(Debug)]
struct Outcome {
    variables: BTreeMap<String, String>,
    secrets: Vec<String>,
}

/// Evaluates files in `dev`, with `STAGE=staging` in the shell. A file that starts with `#local` is a personal one.
fn evaluate(texts: &[&str]) -> Result<Outcome, String> {
    let file = |(number, text): (usize, &&str)| EnvFile {
        name: format!("file{number}"),
        entries: env_file::deferred(text).unwrap(),
        is_local: text.starts_with("#local"),
    };
    let files = texts.iter().enumerate().map(file).collect();
    let selection = Some(Selection { name: "dev".to_owned(), origin: "--environment" });
    let assignments = Assignments::new(files, Vec::new(), selection).map_err(|error| format!("{error:#}"))?;
    let derived = Derived::from([("HOST", "db"), ("EMPTY", ""), ("LINK", "conclave://prod/db")]);
    let stored = Variable { name: String::new(), value: STORED.to_owned().into(), origin: "secret".to_owned() };
    let referenced = assignments.references().map(|reference| (reference, stored.clone())).collect();
    let shell = [("STAGE".to_owned(), "staging".to_owned())].into();
    let named = assignments.evaluate(&derived, &referenced, &shell).map_err(|error| format!("{error:#}"))?;
    Ok(Outcome {
        variables: named.into_iter().map(|it| (it.variable.name, it.variable.value.to_string())).collect(),
        secrets: assignments.references().map(|reference| reference.source.secret_id.clone()).collect(),
    })
}

#[test]
fn url_is_built_from_secrets() {
    let outcome = evaluate(&[SHOP]).unwrap();
    // The password is the result of Python's `urllib.parse.quote(STORED, safe="")`.
    assert_eq!(outcome.variables["URL"], "pg://shop:p%40ss%2F%25%23%C3%A9%20~%24%7BHOST%7D@db/shop");
    assert_eq!(outcome.secrets, ["dev/db"]);
}

#[test]
fn stored_values_are_only_data() {
    let outcome = evaluate(&["PW=conclave://db\nA=${PW}\nB=${LINK}\nC=${B}"]).unwrap();
    assert_eq!(outcome.variables["A"], STORED);
    assert_eq!(outcome.variables["C"], "conclave://prod/db");
    assert_eq!(outcome.secrets, ["db"]);
}

#[test]
fn overrides_reach_the_values_that_are_built_from_them() {
    for (files, url) in [
        ([SHOP, "#local\nHOST=localhost\nPW=a@b"], "pg://shop:a%40b@localhost/shop"),
        ([SHOP, "HOST=${HOST}.test\nPW=pw"], "pg://shop:pw@db.test/shop"),
        (["PORT=1\nAT=db:${PORT}\nURL=${AT}/shop", "#local\nPORT=2"], "db:2/shop"),
        (["URL=${PORT:-1}", "#local\nPORT=2"], "2"),
        (["URL=${HOST}\nURL=${URL}?a", "#local\nURL=\"${URL}&b\""], "db?a&b"),
        (["URL=${CONCLAVE_ENVIRONMENT:-prod}", ""], "dev"),
    ] {
        let outcome = evaluate(&files).unwrap();
        assert_eq!(outcome.variables["URL"], url);
    }
}

#[test]
fn default_never_hides_a_value() {
    for (files, value) in [
        (["A=${HOST:-localhost}", ""], "db"),
        (["A=${HOST:+set}", ""], "set"),
        (["B=1", "A=${B:-2}"], "1"),
        (["A=${B:-2}", "B=1"], "1"),
        (["B=1\nA=${B}", "B=2"], "2"),
        (["B=1", "B=2\nA=${B}"], "2"),
        (["A=${STAGE:-staging}${UNSET:-}${EMPTY:-x}", ""], "stagingx"),
        (["B=conclave://db\nA=${B:+set}", ""], "set"),
        (["A=conclave://${UNSET:-dev}/db", ""], STORED),
    ] {
        assert_eq!(evaluate(&files).unwrap().variables["A"], value, "{files:?}");
    }
}

#[test]
fn default_for_a_variable_itself_yields_to_the_shell() {
    assert_eq!(evaluate(&["STAGE=${STAGE:-dev}"]).unwrap().variables["STAGE"], "staging");
}

#[test]
fn superseded_reference_is_read_only_if_it_is_used() {
    assert_eq!(evaluate(&["A=conclave://old\nA=conclave://new"]).unwrap().secrets, ["new"]);
    assert_eq!(evaluate(&["A=conclave://old\nA=${A}!"]).unwrap().secrets, ["old"]);
}

#[test]
fn password_in_a_url_is_encoded_once() {
    let expected = &evaluate(&[SHOP]).unwrap().variables["URL"];
    for line in ["A=${PW}", "A=${PW|urlencode}"] {
        let text = format!("PW=conclave://db\n{line}\nURL=pg://shop:${{A}}@${{HOST}}/shop");
        assert_eq!(&evaluate(&[&text]).unwrap().variables["URL"], expected, "{line}");
    }
}

#[test]
fn impossible_values_are_errors() {
    let doubling = format!("A=${{HOST}}\n{}", "A=${A}${A}\n".repeat(25));
    for (files, message) in [
        (["A=conclave://${HOST}/db", ""], "a reference can use only"),
        (["PW=conclave://db\nA=conclave://${PW}", ""], "PW comes from a secret"),
        (["A=${STAGE}", ""], "file0:1: cannot set A: no secret"),
        (["A=${B}\nB=later", ""], "file0:1: cannot set A: no secret"),
        (["A=${STAGE:-dev}", ""], "your shell sets STAGE"),
        (["STAGE=${STAGE:-dev}\nA=${STAGE}", ""], "your shell sets STAGE"),
        (["A=${STAGE+x}", ""], "your shell sets STAGE"),
        (["STAGE=dev\nA=conclave://${STAGE}/db", ""], "your shell sets STAGE"),
        (["A=conclave://${HOST:-dev}/db", ""], "a secret sets one of its variables"),
        (["A=${EMPTY:?}", ""], "requires EMPTY"),
        (["A=${B}", "B=${A}"], "depends on itself"),
        ([SHOP, "#local\nCONCLAVE_ENVIRONMENT=prod"], "cannot change the environment"),
        ([&doubling, ""], "more than 1 MiB"),
    ] {
        let error = evaluate(&files).unwrap_err();
        assert!(error.contains(message), "{error}");
    }
}

#[test]
fn long_chain_in_one_file_is_evaluated() {
    let text = format!("A=a\n{}B=conclave://${{A}}", "A=${A}\n".repeat(40_000));
    assert_eq!(evaluate(&[&text]).unwrap().secrets, ["a"]);
}

#[test]
fn long_chain_of_overrides_is_evaluated() {
    let files: Vec<String> = (0..1_000).map(|number| format!("V{number}=${{V{}:-end}}", number + 1)).collect();
    let outcome = evaluate(&files.iter().map(String::as_str).collect::<Vec<_>>()).unwrap();
    assert_eq!(outcome.variables["V0"], "end");
}

#[test]
fn long_chain_reports_the_line_that_breaks_it() {
    let text = format!("A=${{UNSET}}\n{}", "A=${A}\n".repeat(100));
    assert!(evaluate(&[&text]).unwrap_err().starts_with("file0:1: cannot set A: no secret"));
}

#[test]
fn expansions_of_all_files_share_a_limit() {
    let large = format!("A={}", "a".repeat(500_000));
    let files: Vec<&str> = [large.as_str()].into_iter().chain(["B=${A}"; 1_000]).collect();
    assert!(evaluate(&files).map(drop).unwrap_err().contains("exceed 16 MiB"));
}
