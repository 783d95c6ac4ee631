//! The rows that change the cluster: a start, a new sink, backup, restore, recovery and node replacement.

use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use testkit::{WAIT_TIMEOUT, until};

use super::fixture::Site;
use super::node::{HOST, Node};
use super::report::{Cost, Probe, Report};
use super::traffic::{LEAKED_KEY, secret_name};

/// How long a started node is observed. Every periodic reader of the trail runs within this time.
const IDLE_TIME: Duration = Duration::from_secs(12);
/// The number of records after which a sink's time is scaled up to the whole trail.
const SINK_SAMPLE: u64 = 100_000;
const RESTORES: [(&str, Cost, &str); 2] = [
    ("restore --audit-since 1h, until a read", Cost::Within(10.0), "--audit-since 1h"),
    ("restore of the whole trail, until a read", Cost::Linear, ""),
];

pub(super) fn start(site: &mut Site, report: &mut Report<'_>) -> Result<()> {
    report.row("start, until a read", Cost::Baseline, None, |probe| serve(&mut site.node, probe))?;
    site.node.start()?;
    report.row("idle after the start", Cost::Baseline, site.node.pid(), |_| {
        thread::sleep(IDLE_TIME);
        Ok(())
    })
}

pub(super) fn run(site: &mut Site, report: &mut Report<'_>) -> Result<()> {
    sink(&site.node, report)?;
    backup(&site.node, report)?;
    restore(site, report)?;
    recover(site, report)?;
    replace(site, report)
}

fn serve(node: &mut Node, probe: &Probe) -> Result<()> {
    node.start()?;
    probe.watch(node.pid());
    probe.run(&node.cli("secret get").args([secret_name(99)])).map(drop)
}

fn sink(node: &Node, report: &mut Report<'_>) -> Result<()> {
    let path = node.path("sink.json");
    let records = report.records;
    report.row("new file sink, scaled from 100,000 records", Cost::Moderate, node.pid(), |probe| {
        probe.run(&node.cli("cluster config set").args([format!("audit.file.path={}", path.display())]))?;
        let mut file = BufReader::new(until("the sink's file", probe.timeout, || Ok(File::open(&path).ok()))?);
        let mut lines = 0;
        until("the sink", probe.timeout, || {
            while file.skip_until(b'\n')? > 0 {
                lines += 1;
            }
            Ok((lines >= records.min(SINK_SAMPLE)).then_some(()))
        })?;
        probe.set_fraction(lines as f64 / records as f64);
        Ok(())
    })?;
    if path.exists() {
        node.cli("cluster config unset audit.file").run()?.success()?;
    }
    Ok(())
}

fn backup(node: &Node, report: &mut Report<'_>) -> Result<()> {
    let [secrets, trail] = ["first scheduled backup: the secrets", "first scheduled backup: the rest of the trail"];
    let is_needed = RESTORES.iter().any(|(name, cost, _)| report.is_selected(name, *cost));
    if !is_needed && !report.is_selected(secrets, Cost::Moderate) && !report.is_selected(trail, Cost::Linear) {
        return Ok(());
    }
    let status = || node.cli("backup schedule show --output json").run()?.json();
    report.required_row(secrets, Cost::Moderate, node.pid(), |probe| {
        fs::create_dir(node.path("backups"))?;
        probe.run(&node.cli("backup schedule set --every 1m --to").args([node.path("backups")]))?;
        probe.poll("a backup", || Ok(!status()?["last"].is_null()))
    })?;
    report.required_row(trail, Cost::Linear, node.pid(), |probe| {
        probe.poll("the copy of the trail", || Ok(status()?["failure"].is_null()))
    })?;
    node.cli("backup schedule remove").run()?.success().map(drop)
}

/// Restores drills, which leave the site intact.
fn restore(site: &Site, report: &mut Report<'_>) -> Result<()> {
    for (name, cost, options) in RESTORES {
        let mut node = site.node.sibling("restored")?;
        report.row(name, cost, None, |probe| {
            let restore = node.install(&format!("restore --drill --host {HOST} {options}"));
            probe.run(&restore.args([site.node.path("backups"), "--keyfile".into(), site.keyfile()]))?;
            fs::copy(site.node.ca_file(), node.ca_file())?;
            serve(&mut node, probe)
        })?;
        node.stop()?;
        fs::remove_dir_all(node.path(""))?;
    }
    Ok(())
}

/// Adds a second voter and loses it, and with it the quorum.
fn recover(site: &mut Site, report: &mut Report<'_>) -> Result<()> {
    let name = "cluster recover, until a read";
    if !report.is_selected(name, Cost::Moderate) {
        return Ok(());
    }
    let lost = join(site, "lost", "cluster join-token create")?;
    until("a second voter", WAIT_TIMEOUT, || {
        Ok(members(&site.node)?.iter().any(|member| member["role"] == "follower").then_some(()))
    })?;
    drop(lost);
    site.node.stop()?;
    report.row(name, Cost::Moderate, None, |probe| {
        let plan: Value = serde_json::from_str(&probe.run(&site.node.configured("cluster recover --output json"))?)?;
        let code = plan["code"].as_str().context("the plan has no code")?;
        probe.run(&site.node.configured(&format!("cluster recover --apply {code}")))?;
        serve(&mut site.node, probe)
    })
}

fn replace(site: &Site, report: &mut Report<'_>) -> Result<()> {
    report.row("cluster replace-node", Cost::Linear, site.node.pid(), |probe| {
        let new = join(site, "replacement", &format!("cluster replace-node {}", site.id))?;
        probe.watch(new.pid());
        probe.poll("the removal", || Ok(members(&new).is_ok_and(|members| members.len() == 1)))?;
        let found = probe.run(&new.cli("audit lookup --access-key").args([LEAKED_KEY]))?;
        ensure!(!found.is_empty(), "the new node lacks old records");
        Ok(())
    })
}

/// Starts a new node with the join token that the command in `line` prints.
fn join(site: &Site, name: &str, line: &str) -> Result<Node> {
    let mut node = site.node.sibling(name)?;
    let token = site.node.cli(line).args(["--host", HOST]).run()?.success()?;
    node.install("join - --no-start").args(["--keyfile".into(), site.keyfile()]).stdin(token).run()?.success()?;
    fs::copy(site.node.ca_file(), node.ca_file())?;
    node.start()?;
    Ok(node)
}

fn members(node: &Node) -> Result<Vec<Value>> {
    Ok(serde_json::from_value(node.cli("cluster status --output json").run()?.json()?["nodes"].take())?)
}
