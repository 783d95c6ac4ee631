//! `secret rollback --at` returns a folder to a point in time.

pub(crate) mod model;
mod undo_model;

use std::fs;
use std::time::{Duration, Instant, SystemTime};

use client::{Client, CreateSecret, PutSecretValue, SecretValue};
use testkit::{Cluster, Program, WAIT_TIMEOUT, until, until_async};
use tokio::task::JoinSet;

use self::model::Model;
use super::run::Background;
use crate::support::terminal::Terminal;

const CANARY: &str = "canary-7f3a";
const MANY: usize = 1_000;
const WRITERS: usize = 20;

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_past_moment_is_returned_exactly() {
    let cluster = Cluster::start(1).unwrap();
    let mut model = Model::new(&cluster);
    model.change(50).await;
    model.check_every_moment(&cluster).await;
}

#[ignore = "cluster"]
#[test]
fn write_grant_undoes_an_import_and_a_deletion() {
    let cluster = Cluster::start(1).unwrap();
    for line in ["access add-service developer --out developer", "access grant staging/ --to developer --write"] {
        cluster.conclave(line.split(' ')).in_directory(cluster.dir()).run().unwrap().success().unwrap();
    }
    let expect = |line: &str, input: &str, code, parts: &[&str]| {
        let output = as_developer(&cluster, line).stdin(input).run().unwrap();
        let printed = output.stdout + &output.stderr;
        assert_eq!(output.code, Some(code), "{line}: {printed}");
        for part in parts {
            assert!(printed.contains(part), "{line}: no {part:?} in {printed}");
        }
        assert!(line.starts_with("secret get") || !printed.contains(CANARY), "{line}: {printed}");
        printed
    };
    let undo_of = |printed: &str| {
        let line = printed.lines().find_map(|line| line.strip_prefix("To undo: conclave ")).unwrap();
        format!("{} --yes", line.replace('\'', ""))
    };
    for name in ["shop", "mail", "same"] {
        expect(&format!("import env - --to staging/{name}"), &format!("OLD={CANARY}"), 0, &[]);
    }
    let rollback = format!("secret rollback staging/ --at {}", rfc_3339(past_moment()));
    let import = expect("import env - --to staging/shop --on-conflict update", &format!("NEW={CANARY}"), 0, &[]);
    expect(&undo_of(&import), "", 0, &["1 rolled back"]);
    expect("secret get staging/shop", "", 0, &["OLD"]);
    expect(&undo_of(&import), "", 0, &["0 rolled back, 0 restored, 1 unchanged"]);

    expect("secret rollback staging/shop --to 2", "", 0, &[]);
    expect("secret delete staging/mail", "", 0, &[]);
    expect("secret create staging/new", CANARY, 0, &[]);
    let plan = ["+05:30", "add 1 key: OLD", "remove 1 key: NEW", "restore  staging/mail", "keep     staging/new"];
    expect(&format!("{rollback} --dry-run"), "", 0, &plan);
    let refused = expect(&rollback, "", 2, &["nothing was changed"]);
    let apply = refused.lines().find_map(|line| line.strip_prefix("To apply this plan: conclave ")).unwrap();
    expect("secret rollback staging/ --at 0s --yes", "", 2, &["this age may have moved"]);
    expect("secret get staging/shop", "", 0, &["NEW"]);

    let done = expect(&apply.replace('\'', ""), "", 0, &["1 rolled back, 1 restored, 1 unchanged, 1 kept"]);
    expect("secret get staging/shop", "", 0, &["OLD"]);
    expect("secret get staging/mail", "", 0, &["OLD"]);
    expect(&rollback, "", 0, &["0 rolled back, 0 restored, 3 unchanged"]);

    expect(&undo_of(&done), "", 0, &["1 rolled back, 0 restored, 1 deleted"]);
    expect("secret get staging/shop", "", 0, &["NEW"]);

    let mut terminal = Terminal::start(&as_developer(&cluster, &rollback));
    terminal.wait_for_text("Type `yes`");
    expect("secret put staging/shop", "a later fix", 0, &[]);
    terminal.type_text("yes\n");
    assert_eq!(terminal.wait_for_exit().0, Some(6), "{}", terminal.screen());
    assert!(terminal.screen().contains("conflict staging/shop"), "{}", terminal.screen());
    expect("secret get staging/shop", "", 0, &["a later fix"]);
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn repeated_rollback_finishes_after_leader_crash() {
    let cluster = Cluster::start(3).unwrap();
    let client = cluster.client().unwrap();
    let rollback = |at| cluster.conclave(["secret", "rollback", "many/", "--at", &rfc_3339(at), "--yes"]);
    for_each_secret(&client, |client, name| async move {
        client.create_secret(CreateSecret::new(name).value(SecretValue::string("good"))).await.unwrap();
    })
    .await;
    let good = past_moment();
    for_each_secret(&client, |client, name| async move {
        client.put_secret_value(PutSecretValue::new(name, SecretValue::string("bad"))).await.unwrap();
    })
    .await;
    let bad = past_moment();

    // The command can ride out an election, so the second round kills it too.
    for (at, value, kills_command) in [(good, "good", false), (bad, "bad", true)] {
        let leader = cluster.leader(None).await.unwrap();
        let mut first = Background::start(&cluster, "rollback", &rollback(at));
        let has_begun =
            async || Ok((client.get_secret_value("many/0000").await?.value.expose_str() == Some(value)).then_some(()));
        until_async("the first secret to be rolled back", WAIT_TIMEOUT, has_begun).await.unwrap();
        cluster.kill_9(&[leader]).unwrap();
        if kills_command {
            first.child.kill().unwrap();
        }
        println!("first run: {}", first.child.wait().unwrap());
        cluster.leader(Some(leader)).await.unwrap();

        let repeated = rollback(at).run().unwrap().success().unwrap();
        println!("second run: {}", repeated.lines().find(|line| line.contains("unchanged,")).unwrap());
        for_each_secret(&client, move |client, name| async move {
            assert_eq!(client.get_secret_value(name).await.unwrap().value.expose_str(), Some(value));
        })
        .await;
        cluster.restart(leader).unwrap();
        cluster.settled().await.unwrap();
    }

    let started = Instant::now();
    let undisturbed = rollback(good).run().unwrap().success().unwrap();
    println!("an undisturbed rollback of {MANY} secrets took {:?}", started.elapsed());
    assert!(undisturbed.contains(&format!("{MANY} rolled back")), "{undisturbed}");
}

async fn for_each_secret<F>(client: &Client, action: impl Fn(Client, String) -> F + Copy + Send + 'static)
where
    F: Future<Output = ()> + Send + 'static,
{
    let mut writers = JoinSet::new();
    for writer in 0..WRITERS {
        let client = client.clone();
        writers.spawn(async move {
            for number in (writer..MANY).step_by(WRITERS) {
                action(client.clone(), format!("many/{number:04}")).await;
            }
        });
    }
    writers.join_all().await;
}

fn as_developer(cluster: &Cluster, line: &str) -> Program {
    let settings = fs::read_to_string(cluster.dir().join("developer/env")).unwrap();
    let program = cluster.conclave(line.split(' ')).in_directory(cluster.dir());
    let program = program.envs([("CONCLAVE_CERT", ""), ("CONCLAVE_KEY", ""), ("TZ", "Asia/Kolkata")]);
    program.envs(settings.lines().filter_map(|line| line.split_once('=')))
}

/// Returns a time after every change so far and before every later one. The cluster's clock counts milliseconds.
pub(crate) fn past_moment() -> SystemTime {
    let moment = SystemTime::now() + Duration::from_millis(2);
    let has_passed = || Ok((SystemTime::now() > moment + Duration::from_millis(2)).then_some(moment));
    until("the clock to advance", WAIT_TIMEOUT, has_passed).unwrap()
}

pub(crate) fn rfc_3339(time: SystemTime) -> String {
    format!("{:.3}", jiff::Timestamp::try_from(time).unwrap())
}
