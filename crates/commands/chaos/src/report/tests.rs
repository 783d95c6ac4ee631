use super::*;
use crate::history::{Outcome, Simulation};

const MARKUP: &str = "<script>alert(\"&\")</script>\u{1}";

fn simulated(operations: usize) -> History {
    Simulation { operations, clients: 4, keys: 2, values: None, unknown_percent: 2 }.run(1)
}

fn with_verdicts(verdicts: &[Verdict]) -> Report {
    let guarantees = verdicts.iter().map(|verdict| Guarantee::new("name", "Title", *verdict, "Summary.")).collect();
    Report { guarantees, ..Report::default() }
}

/// Returns `report.html`, `report.json` and `junit.xml`.
fn files(report: &Report, history: &History) -> [String; 3] {
    let directory = tempfile::tempdir().unwrap();
    report.write(directory.path(), history).unwrap();
    ["report.html", "report.json", "junit.xml"].map(|name| fs::read_to_string(directory.path().join(name)).unwrap())
}

#[test]
fn only_a_complete_pass_exits_zero() {
    use Verdict::{Held, Inconclusive, Violated};
    for (verdicts, code, totals) in [
        (&[Held, Held][..], 0, r#"failures="0" errors="0""#),
        (&[Held, Inconclusive], EXIT_INCONCLUSIVE, r#"failures="0" errors="1""#),
        (&[], EXIT_INCONCLUSIVE, r#"failures="0" errors="1""#),
        (&[Violated, Inconclusive], 1, r#"failures="1" errors="1""#),
    ] {
        let [_, json, junit] = files(&with_verdicts(verdicts), &History::default());
        assert_eq!(serde_json::from_str::<serde_json::Value>(&json).unwrap()["exit_code"], code);
        assert!(junit.contains(totals), "{junit}");
    }
    let command = CommandStatus { command: "false".into(), exit_code: Some(1), description: "failed".into() };
    let report = Report { command: Some(command), ..with_verdicts(&[Held]) };
    assert_eq!(report.exit_code(), 1);
    assert!(files(&report, &History::default())[2].contains(r#"failures="1""#));
}

#[test]
fn user_text_is_escaped() {
    let mut history = simulated(100);
    for operation in &mut history.operations {
        operation.key = MARKUP.into();
        operation.process = MARKUP.into();
        operation.via = Some(MARKUP.into());
        if let Outcome::Found(value) = &mut operation.outcome {
            *value = MARKUP.into();
        }
    }
    let text = || MARKUP.to_owned();
    let report = Report {
        run: Run { mode: text(), target: Some(text()), replay: Some(text()), ..Run::default() },
        guarantees: vec![Guarantee::linearizability(&history), Guarantee::new(MARKUP, MARKUP, Verdict::Held, MARKUP)],
        faults: vec![Fault { kind: text(), description: text(), end: history.duration(), ..Fault::default() }],
        command: Some(CommandStatus { command: text(), exit_code: None, description: text() }),
        leaders: Vec::new(),
    };
    let [html, _, junit] = files(&report, &history);
    assert!(html.contains("Shortest failing history") && !html.contains("<script"));
    assert!(!junit.contains("<script") && !junit.contains('\u{1}'));
}

#[test]
fn verify_page_names_outages_and_selected_guarantees() {
    let history = simulated(100);
    let mut report = with_verdicts(&[Verdict::Held]);
    report.run = Run { mode: "verify".into(), skipped: vec!["audit".into()], ..Run::default() };
    report.faults = vec![Fault { end: history.duration(), ..Fault::default() }];
    let [html, ..] = files(&report, &history);
    assert!(html.contains("All selected guarantees held") && html.contains("Downtime per outage"));
    assert!(!html.contains(">Fault"));
}

#[test]
fn page_separates_fault_categories_and_lists_what_was_not_tested() {
    let history = simulated(100);
    let mut report = with_verdicts(&[Verdict::Held]);
    report.run.not_tested = vec!["heavy load".into()];
    let fault = |kind: &str| Fault { kind: kind.into(), end: history.duration(), ..Fault::default() };
    report.faults = vec![fault("bridge"), fault("disk-full")];
    let [html, ..] = files(&report, &history);
    for expected in ["<li>heavy load</li>", "Faults: network", "fault disk"] {
        assert!(html.contains(expected), "{expected}");
    }
}

#[test]
fn regular_file_is_not_a_report_directory() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let error = Report::default().write(file.path(), &History::default()).unwrap_err();
    assert!(format!("{error:#}").ends_with("not a directory"), "{error:#}");
}

#[test]
fn page_size_is_bounded() {
    let history = simulated(20_000);
    let step = history.duration() / 20_000;
    let at = |number: u32| step * number;
    let mut report = with_verdicts(&[Verdict::Violated]);
    report.guarantees[0].evidence = vec!["x".repeat(2_000); 1_000];
    report.faults = (0..20_000).map(|n| Fault { start: at(n), end: at(n + 1), ..Fault::default() }).collect();
    report.leaders = (0..20_000).map(|n| LeaderChange { at: at(n), leader: Some(u64::from(n % 3)) }).collect();
    let [html, ..] = files(&report, &history);
    assert!(html.len() < 1 << 20, "{}", html.len());
    assert!(!html.contains("NaN"));
}

#[test]
fn downtime_is_the_longest_gap_between_acknowledged_writes() {
    let second = Duration::from_secs;
    let mut history = simulated(2_000);
    history.operations.retain(|operation| !(second(2)..second(4)).contains(&operation.invoked.elapsed()));
    let fault = |start, end| Fault { start: second(start), end: second(end), ..Fault::default() };
    let mut report = Report { faults: vec![fault(2, 3), fault(5, 6)], ..Report::default() };
    report.measure_downtime(&history);
    let tenths: Vec<u128> = report.faults.iter().map(|fault| (fault.downtime.as_millis() + 50) / 100).collect();
    assert!((20..=21).contains(&tenths[0]) && tenths[1] <= 2, "{tenths:?}");
}

#[test]
fn silent_node_has_its_own_downtime() {
    let second = Duration::from_secs;
    let mut history = simulated(2_000);
    for (index, operation) in history.operations.iter_mut().enumerate() {
        let is_silent = (second(2)..second(4)).contains(&operation.invoked.elapsed());
        operation.via = Some(if is_silent || index % 2 == 0 { "node 1, gRPC" } else { "node 2, gRPC" }.into());
    }
    let fault = Fault { start: second(2), end: second(4), ..Fault::default() };
    let mut report = Report { faults: vec![fault], ..Report::default() };
    report.measure_downtime(&history);
    assert_eq!(report.faults[0].downtime.as_secs(), 0);
    assert_eq!(report.faults[0].worst_node_downtime.saturating_add(Duration::from_millis(500)).as_secs(), 2);
}
