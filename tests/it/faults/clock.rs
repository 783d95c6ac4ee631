//! A temporary clock error has no permanent effect, even on a single node.

use std::fs;

use testkit::{Cluster, WAIT_TIMEOUT, until};

const DAY: i64 = 86_400;

fn succeed(cluster: &Cluster, line: &str) -> String {
    let command = cluster.conclave(line.split(' ')).stdin("value");
    until(line, WAIT_TIMEOUT, || Ok(command.run()?.success().ok())).unwrap()
}

fn restart_with_offset(cluster: &Cluster, seconds: i64) {
    succeed(cluster, "cluster snapshot");
    cluster.kill_9(&[1]).unwrap();
    cluster.machine(1).set_clock_offset(seconds).unwrap();
    cluster.restart(1).unwrap();
}

fn count_in_log(cluster: &Cluster, message: &str) -> usize {
    fs::read_to_string(cluster.node(1).unwrap().log).unwrap().matches(message).count()
}

#[ignore = "cluster"]
#[test]
fn starts_with_wrong_clock_are_undone() {
    let cluster = Cluster::start_with_faults(1).unwrap();
    succeed(&cluster, "secret create pending");
    succeed(&cluster, "secret delete pending --recovery-window-in-days 7");
    let probation = cluster.node(1).unwrap().data_dir.join("clock");
    for start in 0..2 {
        restart_with_offset(&cluster, 45 * DAY);
        succeed(&cluster, &format!("secret create future-{start}"));
        until("purges to be delayed", WAIT_TIMEOUT, || Ok(probation.exists().then_some(()))).unwrap();
    }

    restart_with_offset(&cluster, 0);
    let is_repaired = || count_in_log(&cluster, "moved the cluster's time back") > 0;
    until("the automatic repair", WAIT_TIMEOUT, || Ok(is_repaired().then_some(()))).unwrap();
    succeed(&cluster, "secret restore pending");
    succeed(&cluster, "cluster health");
}

#[ignore = "cluster"]
#[test]
fn brief_jump_rejects_no_certificate() {
    let cluster = Cluster::start_with_faults_and(1, &[("CONCLAVE_TLS_CERTIFICATE_LIFETIME_S", "10")]).unwrap();
    let renewals = || count_in_log(&cluster, "certificate renewed certificate=\"server\"");
    until("automatic renewal", WAIT_TIMEOUT, || Ok((renewals() > 0).then_some(()))).unwrap();
    cluster.machine(1).set_clock_offset(120 * DAY).unwrap();
    let before = renewals();
    until("a renewal for the new time", WAIT_TIMEOUT, || Ok((renewals() > before + 1).then_some(()))).unwrap();
    // The client's clock is right.
    succeed(&cluster, "secret create during-the-jump");
    cluster.machine(1).set_clock_offset(0).unwrap();
    succeed(&cluster, "secret get during-the-jump");
}
