use super::*;
use crate::linearizable::{Failure, check};

fn read(text: &str) -> Result<History, ReadError> {
    History::read(text.replace('\'', "\"").as_bytes())
}

fn is_linearizable(text: &str) -> bool {
    match check(&read(text).unwrap()) {
        Ok(_) => true,
        Err(Failure::Violation(_)) => false,
        Err(failure) => panic!("{failure}"),
    }
}

fn written(history: &History) -> String {
    let mut bytes = Vec::new();
    history.write(&mut bytes).unwrap();
    String::from_utf8(bytes).unwrap()
}

/// A write by process 0, followed by a read of `null`.
fn write_then_stale_read(reader: u8, [a, b, c, d]: [&str; 4]) -> String {
    format!(
        "{{'process':0,'type':'invoke','f':'write','value':1,'time':{a}}}
         {{'process':0,'type':'ok','f':'write','value':1,'time':{b}}}
         {{'process':{reader},'type':'invoke','f':'read','value':null,'time':{c}}}
         {{'process':{reader},'type':'ok','f':'read','value':null,'time':{d}}}"
    )
}

#[test]
fn format_is_stable_and_round_trips() {
    let text = r#"{"process":3,"type":"invoke","f":"write","key":"a","value":"4","time":1200}
{"process":4,"type":"invoke","f":"cas","key":"a","value":[null,"5"],"time":1300,"via":"node 1"}
{"process":3,"type":"ok","f":"write","key":"a","value":"4","time":1900}
{"process":4,"type":"fail","f":"cas","key":"a","value":[null,"5"],"time":2000,"mismatch":true}
"#;
    assert_eq!(written(&read(text).unwrap()), text);
    let simulated = Simulation { operations: 500, clients: 5, keys: 3, values: Some(4), unknown_percent: 10 }.run(1);
    assert_eq!(written(&read(&written(&simulated)).unwrap()), written(&simulated));
}

#[test]
fn histories_of_other_tools_are_accepted() {
    let text = "\u{feff}{'process':'c1','type':':invoke','f':':write','key':7,'value':{'a':1.0,'b':[2]},'index':0}\r
        \r
        {'process':'nemesis','type':'info','f':'start','value':['isolated',{}],'time':'soon'}
        {'process':'c1','type':'info','f':'write','value':'timed-out','error':['timeout']}
        {'process':'c1','type':'invoke','f':'read','key':7}
        {'process':2,'type':'invoke','f':'write','key':'7','value':3}
        {'process':'c1','type':'ok','f':'read','key':7,'value':{'b':[2],'a':1}}";
    assert!(is_linearizable(text));
    assert!(!is_linearizable(&text.replace("'a':1}", "'a':'1'}")));
    assert_eq!(read(text).unwrap().tally(), Tally { operations: 3, reads: 1, unknown: 2, ..Tally::default() });
}

#[test]
fn timestamps_order_events_and_ties_are_concurrent() {
    assert!(!is_linearizable(&write_then_stale_read(1, ["1", "2", "3", "4"])));
    assert!(!is_linearizable(&write_then_stale_read(1, ["-9", "-8", "3.0", "4e0"])));
    assert!(!is_linearizable(&write_then_stale_read(1, ["null"; 4])), "line order counts");
    assert!(is_linearizable(&write_then_stale_read(1, ["5", "6", "1", "2"])), "lines need not be sorted");
    assert!(is_linearizable(&write_then_stale_read(1, ["1", "2", "2", "3"])));
    assert!(!is_linearizable(&write_then_stale_read(0, ["1", "2", "2", "3"])), "a process is sequential");
}

#[test]
fn malformed_input_names_the_line() {
    let invoke = "{'process':0,'type':'invoke','f':'write','key':'a','value':1,'time':5}";
    for (second, reason) in [
        ("{'process':0,", "invalid JSON"),
        ("[0,'ok','write']", "JSON object"),
        ("{'type':'ok','f':'write'}", "`process`"),
        ("{'process':0,'type':'done','f':'write'}", "`type`"),
        ("{'process':1,'type':'invoke','f':'append','value':1}", "`f` must be"),
        ("{'process':1,'type':'invoke','f':'write'}", "needs a `value`"),
        ("{'process':1,'type':'invoke','f':'cas','value':[1]}", "[expected, new]"),
        ("{'process':1,'type':'ok','f':'write'}", "no operation in flight"),
        (invoke, "from line 1 is in flight"),
        ("{'process':0,'type':'ok','f':'read'}", "`f` differs"),
        ("{'process':0,'type':'ok','f':'write','key':'b'}", "`key` differs"),
        ("{'process':0,'type':'ok','f':'write','value':2}", "`value` differs"),
        ("{'process':0,'type':'ok','f':'write','time':4}", "earlier"),
        ("{'process':0,'type':'ok','f':'write','time':'6'}", "whole number"),
        ("{'process':0,'type':'fail','f':'write','mismatch':true}", "only valid"),
        ("{'process':0,'type':'fail','f':'write','mismatch':'yes'}", "true or false"),
        ("{'process':0,'type':'ok','f':'write'}\n{'process':0,'type':'invoke','f':'read','time':1}", "back in time"),
        (&format!("{{'value':{}", "[".repeat(100_000)), "recursion limit"),
        (&" ".repeat(MAX_LINE_BYTES + 1), "longer than"),
    ] {
        let error = read(&format!("{invoke}\n\n{second}")).unwrap_err().to_string();
        assert!(error.starts_with("line 3: ") && error.contains(reason), "{reason}: {error}");
    }
}

#[test]
fn values_are_safe_to_display() {
    assert_eq!(Value::from("a\u{1b}\u{9b}\u{202e}").to_string(), r#""a\u001b\u009b\u202e""#);
    assert_eq!(Value::from("x".repeat(1_000)).to_string().chars().count(), 81);
}

#[test]
fn recorder_starts_a_new_process_after_an_unknown_outcome() {
    let recorder = Recorder::default();
    let mut client = recorder.client("node 1");
    for outcome in [Some(Outcome::Done), Some(Outcome::Unknown), None, Some(Outcome::Done)] {
        let invocation = client.invoke("k", Request::Write("v".into()));
        if let Some(outcome) = outcome {
            client.complete(invocation, outcome);
        }
    }
    let history = read(&written(&recorder.finish())).unwrap();
    let processes: Vec<&str> = history.operations.iter().map(|operation| operation.process.as_json()).collect();
    assert_eq!(processes, ["0", "0", "1", "2"]);
    assert_eq!(history.tally().unknown, 2);
}
