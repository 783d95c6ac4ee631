//! Keeps rendered files up to date, and reloads their services.
//!
//! A round renders every outdated group from one snapshot of the secrets and writes it. Only then do the commands
//! start. A group that fails, or whose command hangs, does not hold up the others. The cluster is told that a version is
//! in use only after every file with that secret has been written, and its command has succeeded.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::path::PathBuf;
use std::time::Duration;

use client::Client;
use client::holdings::Holder;
use futures_util::future::join_all;
use platform::stop::Hangup;
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval};

use crate::file::Written;
use crate::group::{FileGroup, Stage, UpdateError};
use crate::{Changes, Snapshot, Template};

/// Interval at which failures are retried and deleted files are noticed.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// What happened to a file.
#[derive(Debug)]
pub enum Event {
    /// The file is up to date.
    Written(Written),
    /// The file is up to date, and its command, if any, has succeeded since it last changed.
    Delivered,
    /// An update failed and will be retried. The same error is not reported twice in a row.
    Failed(Stage, anyhow::Error),
    /// The template was read again. After an error, the previous one stays in use.
    TemplateRead(anyhow::Result<()>),
}

/// Updates the files now, whenever one of their secrets changes, and with fresh templates after each `hangup`. `report`
/// receives the ID of a file with each event. Run this on the main thread.
pub async fn follow(
    client: Client,
    groups: Vec<FileGroup>,
    mut hangup: Hangup,
    mut report: impl FnMut(usize, Event),
) -> Infallible {
    let mut groups: Vec<Followed> =
        groups.into_iter().map(|group| Followed::new(group, client.holdings().holder())).collect();
    let mut watched = BTreeSet::new();
    let mut changes = Changes::new(&client, BTreeSet::new(), Vec::new());
    let mut commands = JoinSet::new();
    let mut checks = interval(CHECK_INTERVAL);
    checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    checks.reset();
    loop {
        write_outdated(&changes.reader(), &mut groups, &mut report).await;
        for (position, followed) in groups.iter_mut().enumerate().filter(|(_, it)| it.state == State::Written) {
            match followed.group.due_reload() {
                Some(reload) => {
                    followed.state = State::Reloading;
                    commands.spawn(async move { (position, reload.await) });
                }
                None => followed.deliver(&mut report).await,
            }
        }
        let secrets: BTreeSet<String> = groups.iter().flat_map(|it| it.group.secrets()).cloned().collect();
        if watched != secrets {
            changes = Changes::new(&client, secrets.clone(), Vec::new());
            watched = secrets;
        }
        tokio::select! {
            () = changes.wait() => groups.iter_mut().for_each(|followed| followed.is_outdated = true),
            Some(()) = hangup.recv() => groups.iter_mut().for_each(|followed| followed.read_templates(&mut report)),
            Some(Ok((position, result))) = commands.join_next() => groups[position].finish_reload(result, &mut report),
            _ = checks.tick() => {
                for followed in &mut groups {
                    followed.check().await;
                }
                // The first process of a container inherits the background processes of the commands.
                if commands.is_empty() {
                    platform::programs::reap_orphans();
                }
            }
        }
    }
}

async fn write_outdated(client: &Client, groups: &mut [Followed], report: &mut impl FnMut(usize, Event)) {
    let snapshot = &Snapshot::new(client);
    let outdated = groups.iter_mut().filter(|followed| followed.is_outdated && followed.state != State::Reloading);
    let writes = outdated.map(|followed| async move { (followed.group.write(snapshot).await, followed) });
    for (result, followed) in join_all(writes.collect::<Vec<_>>()).await {
        followed.is_outdated = false;
        followed.holder.start_applying(followed.group.versions.clone());
        match result {
            Ok(results) => {
                followed.state = State::Written;
                for (file, written) in followed.group.files.iter().zip(results) {
                    report(file.id, Event::Written(written));
                }
            }
            Err(error) => followed.fail(error, report),
        }
    }
}

/// A group and the progress of its update.
struct Followed {
    group: FileGroup,
    holder: Holder,
    state: State,
    /// Whether the next round should render the files.
    is_outdated: bool,
    last_failure: Option<(usize, String)>,
    /// The files that existed after the last delivery. A command may remove a file once the service has loaded it.
    expected: Vec<PathBuf>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    /// Waiting for a change.
    Idle,
    Written,
    Reloading,
    /// Waiting for the next check.
    Failed(Stage),
}

impl Followed {
    const fn new(group: FileGroup, holder: Holder) -> Self {
        Self { group, holder, state: State::Idle, is_outdated: true, last_failure: None, expected: Vec::new() }
    }

    async fn deliver(&mut self, report: &mut impl FnMut(usize, Event)) {
        self.state = State::Idle;
        self.holder.finish_applying();
        self.last_failure = None;
        self.expected.clear();
        for file in &self.group.files {
            if tokio::fs::try_exists(&file.path).await.unwrap_or(false) {
                self.expected.push(file.path.clone());
            }
            report(file.id, Event::Delivered);
        }
    }

    fn finish_reload(&mut self, result: Result<(), UpdateError>, report: &mut impl FnMut(usize, Event)) {
        match result {
            Ok(()) => {
                self.group.mark_reloaded();
                self.state = State::Written;
            }
            Err(error) => self.fail(error, report),
        }
    }

    fn fail(&mut self, UpdateError { file, stage, error }: UpdateError, report: &mut impl FnMut(usize, Event)) {
        self.state = State::Failed(stage);
        let summary = Some((file, error.to_string()));
        if self.last_failure != summary {
            self.last_failure = summary;
            report(file, Event::Failed(stage, error));
        }
    }

    /// Schedules a retry, or a round for a file that has been deleted.
    async fn check(&mut self) {
        match self.state {
            // The files are complete, so the command can run even while the cluster is down.
            State::Failed(Stage::Reload) => self.state = State::Written,
            State::Failed(Stage::Render | Stage::Write) => self.is_outdated = true,
            State::Idle => {
                for path in &self.expected {
                    self.is_outdated |= !tokio::fs::try_exists(path).await.unwrap_or(false);
                }
            }
            State::Written | State::Reloading => {}
        }
    }

    fn read_templates(&mut self, report: &mut impl FnMut(usize, Event)) {
        for file in &mut self.group.files {
            let result = Template::read(&file.template_path).map(|template| file.template = template);
            report(file.id, Event::TemplateRead(result));
        }
        self.is_outdated = true;
    }
}
