//! Lines up the secrets that have the same name under several top-level folders, such as `dev/` and `prod/`.
//!
//! It is authorized and audited as SearchSecrets, and reveals nothing more.

use std::collections::{BTreeMap, BTreeSet};

use api::console::SearchSecretsInput;
use api::{Operation, Output, responses};
use types::{ApiError, ErrorCode, SecretName, limits};

use super::search::scan_slot;
use super::walk::{Section, Walk};
use crate::pipeline::audit::{OpenRecord, RecordableInput};
use crate::pipeline::authorize::visible::Visible;
use crate::pipeline::authorize::{Authorized, Object, Target};
use crate::pipeline::caller::Caller;
use crate::pipeline::macros::use_case;
use crate::pipeline::{Call, Read, RequestContext};
use crate::service::Service;

/// The number of top-level folders that are offered.
const MAX_FOLDERS: usize = 50;
/// Bounds a page's names times its environments, because the caller then reads the keys of each.
const MAX_CELLS: usize = 600;
/// The usual names of environments, in the order of a release.
const STAGES: &str = "local dev development test testing qa preview uat stg stage staging preprod prd prod production";

/// Selects a page of names.
#[derive(Clone, Debug, Default)]
pub struct EnvironmentQuery {
    /// Top-level folders, without the slash. If empty, those that look like environments are chosen.
    pub environments: Vec<String>,
    /// A secret or folder below the top level. Empty for all.
    pub path: String,
    /// The last name of the previous page.
    pub after: String,
    /// As in SearchSecrets.
    pub accessible_only: bool,
}

impl Service {
    /// Returns the top-level `Folders`, the chosen `Environments`, and a page of their `Secrets`.
    ///
    /// # Errors
    /// The errors of SearchSecrets.
    pub async fn list_environments(
        &self,
        caller: &Caller,
        query: EnvironmentQuery,
    ) -> Result<Box<dyn Output>, ApiError> {
        let mut call = Call::<ListEnvironments>::new(query);
        self.pipeline.run_read(caller, &mut call).await?;
        call.into_output()
    }
}

impl RecordableInput for EnvironmentQuery {
    fn operation() -> &'static Operation {
        SearchSecretsInput::operation()
    }

    fn show(&mut self, record: &mut OpenRecord<'_>) {
        SearchSecretsInput { accessible_only: self.accessible_only.then_some(true), ..Default::default() }.show(record);
    }
}

impl Target for EnvironmentQuery {
    fn resource(&self) -> Option<&str> {
        None
    }

    fn object<'v>(&'v self, _: &'v RequestContext<'_>) -> Object<'v> {
        Object::Any
    }

    fn is_allowed_by_default(&self) -> bool {
        self.accessible_only
    }
}

use_case! {
    ListEnvironments(EnvironmentQuery => EnvironmentQuery) -> Environments = |query, _| Ok(query), action = ListSecrets;
}

impl Read for ListEnvironments {
    async fn act(query: Authorized<'_, EnvironmentQuery>, ctx: &RequestContext<'_>) -> Result<Environments, ApiError> {
        let query = EnvironmentQuery::clone(&query);
        let slot = scan_slot(ctx).await?;
        let mut names = query.relevant_names(&Visible::new(ctx, "", query.accessible_only).await?).await?;
        let line_up = move || {
            let _slot = slot;
            names.sort_unstable();
            names.dedup();
            query.line_up(names.iter().map(SecretName::as_str))
        };
        Ok(tasks::blocking(line_up).await.map_err(|_| ErrorCode::InternalService)?)
    }
}

/// The top-level folders that hold each name.
type Holders<'a> = BTreeMap<&'a str, Vec<&'a str>>;

impl EnvironmentQuery {
    /// The number of environments that can be compared at once.
    pub const MAX_ENVIRONMENTS: usize = 8;

    /// Returns the names that match the path, and enough others to show which top-level folders exist.
    async fn relevant_names(&self, visible: &Visible<'_>) -> Result<Vec<SecretName>, ApiError> {
        let mut folders = Walk::new(visible, "", &[Section::Folders]).first(usize::MAX).await?.entries;
        folders.retain(|folder| folder.name != "/");
        folders.extend(Walk::new(visible, "/", &[Section::Folders]).first(usize::MAX).await?.entries);
        let path = &self.path[..self.path.floor_char_boundary(limits::SECRET_NAME_CHARS)];
        // A secret comes before all others that start with its name.
        let matches = if self.is_folder() { usize::MAX } else { 1 };
        let mut names = Vec::new();
        for folder in folders {
            // A folder's first secret may have the folder's own name, which does not count.
            for (prefix, limit) in [(folder.name.to_owned(), 2), (format!("{}{path}", folder.name), matches)] {
                let found = Walk::new(visible, &prefix, &[Section::Descendants]).first(limit).await?;
                names.extend(found.entries.iter().filter_map(|entry| Some(entry.secret?.name.clone())));
            }
        }
        Ok(names)
    }

    fn is_folder(&self) -> bool {
        self.path.is_empty() || self.path.ends_with('/')
    }

    fn line_up<'a>(&'a self, names: impl Iterator<Item = &'a str>) -> Environments {
        let mut folders: BTreeSet<&str> = self.environments.iter().map(String::as_str).collect();
        let mut holders = Holders::new();
        for (folder, name) in names.filter_map(Self::split).filter(|(_, name)| !name.is_empty()) {
            folders.insert(folder);
            if name == self.path || self.is_folder() && name.starts_with(&self.path) {
                holders.entry(name).or_default().push(folder);
            }
        }
        let mut folders = Vec::from_iter(folders);
        folders.sort_by_cached_key(|folder| stage(folder).unwrap_or(usize::MAX));
        let chosen = self.choose(&folders, &holders);
        folders.sort_by_key(|folder| !chosen.contains(folder));
        folders.truncate(MAX_FOLDERS);
        holders.retain(|name, folders| {
            folders.retain(|folder| chosen.contains(folder));
            !folders.is_empty() && *name > self.after.as_str()
        });
        let owned = |folders: &[&str]| folders.iter().copied().map(str::to_owned).collect::<Vec<_>>();
        let page = holders.iter().take(MAX_CELLS / chosen.len().max(1));
        let secrets = page.map(|(&name, folders)| SharedName { name: name.to_owned(), holders: owned(folders) });
        Environments {
            folders: owned(&folders),
            chosen: owned(&chosen),
            secrets: secrets.collect(),
            remaining: holders.len(),
        }
    }

    /// Splits a path into its top-level folder and the rest. A leading slash belongs to the folder.
    pub fn split(path: &str) -> Option<(&str, &str)> {
        let (end, _) = path.match_indices('/').find(|(position, _)| *position > 0)?;
        Some((&path[..end], &path[end + 1..]))
    }

    fn choose<'a>(&self, folders: &[&'a str], holders: &Holders<'a>) -> Vec<&'a str> {
        let mut chosen: BTreeSet<&str> = self.environments.iter().map(String::as_str).collect();
        if chosen.is_empty() {
            chosen.extend(folders.iter().filter(|folder| stage(folder).is_some()));
            if !self.path.is_empty() {
                chosen.extend(holders.values().flatten());
            } else if chosen.len() < 2 {
                chosen.extend(holders.values().filter(|folders| folders.len() > 1).flatten());
            }
        }
        folders.iter().copied().filter(|folder| chosen.contains(folder)).take(Self::MAX_ENVIRONMENTS).collect()
    }
}

/// Returns the position in [`STAGES`] of a folder such as `prod` or `prod-eu`.
fn stage(folder: &str) -> Option<usize> {
    let word = folder.trim_start_matches('/').split(|c: char| !c.is_ascii_alphabetic()).next()?;
    STAGES.split(' ').position(|stage| stage.eq_ignore_ascii_case(word))
}

pub(crate) struct Environments {
    folders: Vec<String>,
    chosen: Vec<String>,
    secrets: Vec<SharedName>,
    /// The number of names on this page and after it.
    remaining: usize,
}

struct SharedName {
    name: String,
    holders: Vec<String>,
}

responses! {
    Environments: |page| {
        "Folders": page.folders,
        "Environments": page.chosen,
        "Secrets": page.secrets,
        "Remaining": page.remaining,
    }
    SharedName: |shared| {
        "Name": shared.name,
        "Environments": shared.holders,
    }
}
