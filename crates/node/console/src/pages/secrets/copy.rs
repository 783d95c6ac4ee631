//! Fills the gaps that the comparison of environments shows: a key, a secret or a whole folder.
//!
//! Values stay on the node, and none is replaced. A copy cannot be taken back from those who may read its destination,
//! so it always needs a confirmation.

use api::console::SearchSecretsInput;
use axum::response::Response;
use secret_copy::{Change, Failure, OnExisting, Pair, Plan, Step, Target};
use types::format::counted;
use types::shell::quoted;
use types::{ApiError, SecretName};

use super::list::count_secrets;
use crate::confirmation::Confirmation;
use crate::fingerprint::{self, fingerprint};
use crate::request::{Visit, call, form_error, partial_failure};

/// Maximum number of secrets in a folder. All of their values are in memory at once.
const MAX_SECRETS: i64 = 200;
/// The number of keys that the confirmation names for one secret.
const NAMED_KEYS: usize = 20;

/// What a form asks to copy.
struct Request {
    /// A secret's name, or a folder.
    source: String,
    destination: String,
    is_folder: bool,
    key: Option<String>,
}

impl Request {
    /// A cell's button submits `SOURCE DESTINATION` or `SOURCE DESTINATION KEY`. The page's own form submits two
    /// top-level folders.
    fn parse(visit: &Visit<'_>) -> Result<Self, ApiError> {
        let form = &visit.form;
        let request = if form.has("copy") {
            let mut parts = form.get("copy").splitn(3, ' ').map(str::to_owned);
            let source = parts.next().unwrap_or_default();
            let destination = parts.next().unwrap_or_default();
            Self { source, destination, is_folder: false, key: parts.next() }
        } else {
            let path = visit.query.get("path").trim();
            let [source, destination] = ["from", "to"].map(|field| format!("{}/{path}", form.get(field)));
            Self { is_folder: source.ends_with('/'), source, destination, key: None }
        };
        let are_names = [&request.source, &request.destination].iter().all(|name| SecretName::parse(name).is_ok());
        if !are_names || request.source == request.destination {
            return Err(form_error("Choose two different environments."));
        }
        Ok(request)
    }

    async fn pairs(&self, visit: &Visit<'_>) -> Result<Vec<Pair>, ApiError> {
        let Self { source, destination, .. } = self;
        if !self.is_folder {
            return Ok(vec![Pair { source: source.clone(), destination: destination.clone() }]);
        }
        let accessible_only = visit.searches_accessible_only().then_some(true);
        let found = call!(
            visit,
            SearchSecretsInput {
                name_prefix: source.as_str(),
                max_results: MAX_SECRETS,
                accessible_only: accessible_only
            }
        )?;
        if found["NextToken"].is_present() {
            return Err(form_error(format!(
                "{source} has more than {MAX_SECRETS} secrets. Compare a subfolder, or run “conclave secret copy {} {} \
                 --only-missing{}”.",
                quoted(source),
                quoted(destination),
                visit.region_option()
            )));
        }
        let live = found["Secrets"].list().iter().filter(|secret| !secret["DeletionDate"].is_present());
        Ok(live.map(|secret| Pair::between_folders(secret["Name"].text(), source, destination)).collect())
    }
}

pub(super) async fn submit(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let request = Request::parse(visit)?;
    let pairs = request.pairs(visit).await?;
    // The confirmation points out each destination that has another KMS key.
    let on_existing = OnExisting::AddMissing { only: request.key.clone(), accepts_other_key: true };
    let plan = Plan::check::<ApiError>(visit, visit, &pairs, &Target::default(), &on_existing).await;
    let plan = plan.map_err(|failure| explain(&failure, 0))?;
    if !plan.steps().iter().any(Step::writes) {
        let skipped: Vec<_> = plan.steps().iter().filter_map(describe).collect();
        return Err(form_error(format!("There is nothing to copy. {}", skipped.join(" ")).trim_end().to_owned()));
    }
    let seen = fingerprint(plan.steps().iter().filter(|step| step.writes()).flat_map(identity));
    if !visit.has_confirmed(&seen) {
        return confirmation(visit, &request, &plan).field(fingerprint::FIELD, seen).show(visit);
    }
    let outcome = plan.run::<ApiError>(visit, visit).await;
    match outcome.failure {
        Some(failure) => Err(explain(&failure, outcome.written.len())),
        None => Ok(visit.redirect_back("copied")),
    }
}

/// Returns what a step copies and where to: both secrets, their versions, and what the confirmation says about them.
fn identity(step: &Step) -> [String; 5] {
    let source = &step.source.secret;
    let existing = step.existing.clone().unwrap_or_default();
    let [version, existing_version] = [source.version.clone(), existing.version].map(Option::unwrap_or_default);
    [source.arn.clone(), version, existing.arn, existing_version, describe(step).unwrap_or_default()]
}

fn confirmation(visit: &Visit<'_>, request: &Request, plan: &Plan) -> Confirmation {
    let Request { source, destination, .. } = request;
    let title = match &request.key {
        Some(key) => format!("Copy {key} from {source} to {destination}?"),
        None if request.is_folder => format!("Copy what {destination} lacks from {source}?"),
        None => format!("Copy {source} to {destination}?"),
    };
    let effect = format!("Everyone who can read {destination} can then read the copied values.");
    let mut page = Confirmation::new(title, effect, "Copy")
        .note("No existing value changes. Rotation, replicas and access grants are not copied.")
        .items("Changes", plan.steps().iter().filter_map(describe))
        .keep(visit, &["copy", "from", "to"]);
    if request.is_folder && visit.searches_accessible_only() {
        page = page.note("Secrets that you have no access to are left out.");
    }
    match visit.is_confirmed() {
        true => page.warning("These secrets have changed since you reviewed the copy. Nothing was copied.".to_owned()),
        false => page,
    }
}

/// Says what a step does. Returns `None` if the destination lacks nothing.
fn describe(step: &Step) -> Option<String> {
    let Step { source, destination, .. } = step;
    let mut text = match &step.change {
        Change::None => return None,
        Change::Skip(reason) => return Some(format!("{destination} stays as it is, because {reason}.")),
        Change::Create => {
            let tags = source.secret.tags.iter().map(|(key, value)| format!("the tag {key}={value}"));
            let key = source.secret.key.iter().map(|key| format!("the KMS key {key}"));
            let denials = source.has_denials().then(|| "the Deny statements of the source".to_owned());
            let kept: Vec<_> = key.chain(denials).chain(tags).collect();
            let with = if kept.is_empty() { "" } else { ", with " };
            format!("Create {destination}{with}{}.", kept.join(", "))
        }
        Change::AddKeys(keys) => {
            let (named, more) = keys.split_at(keys.len().min(NAMED_KEYS));
            let more =
                if more.is_empty() { String::new() } else { format!(" and {}", counted(more.len(), "more key")) };
            format!("Add {}{more} to {destination}.", named.join(", "))
        }
        Change::FirstValue | Change::Replace { .. } => format!("Store the whole value in {destination}."),
    };
    if step.existing.as_ref().is_some_and(|existing| source.check_key(existing).is_err()) {
        text.push_str(" It does not use the source's KMS key.");
    }
    if source.secret.rotates {
        text.push_str(" The source rotates, and the copy will not follow it.");
    }
    Some(text)
}

fn explain(Failure { pair, error }: &Failure<ApiError>, written: usize) -> ApiError {
    let done = match written {
        0 => "Nothing was copied".to_owned(),
        count => format!("The copy stopped after {}", count_secrets(count as u64)),
    };
    partial_failure(&format!("{done}. Cannot copy {} to {}", pair.source, pair.destination), error)
}
