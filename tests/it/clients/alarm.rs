//! Tests `conclave alarm`.

use testkit::Cluster;

use super::run::conclave;

#[ignore = "cluster"]
#[test]
fn alarms_are_managed_and_unknown_names_are_reported() {
    // No notification is ever sent, because the alarm is muted before it fires.
    let smtp = r#"{address = "127.0.0.1:1", from = "conclave@example.com", allow_domains = ["example.com"]}"#;
    let cluster = Cluster::start_with(1, &[("CONCLAVE_NOTIFY_SMTP", smtp)]).unwrap();
    let run = |line: &str| conclave(&cluster, &format!("alarm {line}")).run().unwrap();
    let stdout = |line: &str| run(line).success().unwrap();

    // Without data, this alarm keeps any state that is set.
    let put = "put denied --metric AccessDenied --treat-missing-data ignore --topic security";
    assert!(run(put).stderr.contains("conclave alarm subscribe"));
    assert_eq!(run("subscribe security https://user:hunter2@hooks.invalid/").code, Some(2));
    let subscription = stdout("subscribe security security@example.com");
    assert_eq!(stdout("subscriptions"), format!("security@example.com\t{subscription}"));
    for line in [put, "mute denied", "set-state denied alarm --reason test"] {
        stdout(line);
    }
    assert!(stdout("ls den --state ALARM").starts_with("denied\tALARM\t"));
    assert_eq!(stdout("list --state OK"), "");
    let alarm = run("describe denied -o json").json().unwrap();
    assert!(alarm["ActionsEnabled"] == false && alarm["Threshold"] == 1.0, "{alarm}");
    assert!(alarm["AlarmActions"][0].as_str().unwrap().ends_with(":security"), "{alarm}");
    assert!(stdout("history denied").contains("ALARM"));

    for line in ["describe typo", "mute typo", "unmute typo", "rm typo", "history typo"] {
        assert_eq!(run(line).code, Some(4), "{line}");
    }
    for line in [&format!("unsubscribe {}", subscription.trim()), "unmute denied", "rm denied --yes"] {
        stdout(line);
    }
    assert_eq!(stdout("list") + &stdout("subscriptions"), "");
}
