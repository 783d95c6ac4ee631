//! Lists the direct children of a folder: first its subfolders, then its secrets.
//!
//! It is authorized and audited as SearchSecrets, and reveals nothing more.

use std::collections::BTreeMap;

use api::console::SearchSecretsInput;
use api::{Output, responses};
use state::{SecretUid, State};
use types::{ApiError, SecretName, Timestamp};

use super::search::{Folder, Row, Search, SearchResults, folder_of, parse, run_scan, visible_names};
use crate::pipeline::authorize::Authorized;
use crate::pipeline::caller::Caller;
use crate::pipeline::macros::use_case;
use crate::pipeline::{Call, Read, RequestContext};
use crate::service::Service;

const FOLDER_RANK: u64 = 0;
const SECRET_RANK: u64 = 1;

impl Service {
    /// Returns a page of the `Children` of the folder `name_prefix`, and its `SecretCount` at any depth. Ignores the
    /// other filters and the sort order.
    ///
    /// # Errors
    /// The errors of SearchSecrets.
    pub async fn list_folder(&self, caller: &Caller, input: SearchSecretsInput) -> Result<Box<dyn Output>, ApiError> {
        let mut call = Call::<ListFolder>::new(input);
        self.pipeline.run_read(caller, &mut call).await?;
        call.into_output()
    }
}

use_case! {
    ListFolder(SearchSecretsInput => Search) -> FolderPage = parse, action = ListSecrets;
}

impl Read for ListFolder {
    const SHOWS_ACCESS_DATES: bool = true;

    async fn act(search: Authorized<'_, Search>, ctx: &RequestContext<'_>) -> Result<FolderPage, ApiError> {
        let search = Search::clone(&search);
        let home = ctx.namespace.clone();
        let now = ctx.now;
        run_scan(ctx, search.accessible_only, move |state, accessible| {
            let names = visible_names(state, &home, accessible, &search.prefix);
            FolderPage { children: children(&search, &names, state, now), secret_count: names.len() }
        })
        .await
    }
}

fn children(search: &Search, names: &[(&SecretName, &SecretUid)], state: &State, now: Timestamp) -> SearchResults {
    let mut children = BTreeMap::<(u64, &str), Vec<SecretUid>>::new();
    for &(name, uid) in names {
        let key = folder_of(name, &search.prefix).map_or((SECRET_RANK, name.as_str()), |folder| (FOLDER_RANK, folder));
        children.entry(key).or_default().push(*uid);
    }
    let total = children.len();
    let (offset, window) = search.locate(children.keys().copied(), total);
    let token_before = |position: usize| {
        let (rank, name) = children.keys().nth(position.checked_sub(1)?)?;
        Some(format!("{rank}:{name}"))
    };
    let previous_token = token_before(offset);
    let next_token = token_before(window.end).filter(|_| window.end < total);
    let mut page = SearchResults { total, next_token, offset, previous_token, ..SearchResults::default() };
    for (&(rank, name), uids) in children.iter().take(window.end).skip(offset) {
        if rank == FOLDER_RANK {
            page.matching_folders.push(Folder { name: name.to_owned(), count: Some(uids.len()) });
        } else if let Some(secret) = state.secret(uids[0]) {
            page.secrets.push(Row::of(secret, state, now));
        }
    }
    page
}

pub(crate) struct FolderPage {
    children: SearchResults,
    secret_count: usize,
}

responses! {
    FolderPage: |page| {
        "Children": page.children,
        "SecretCount": page.secret_count,
    }
}
