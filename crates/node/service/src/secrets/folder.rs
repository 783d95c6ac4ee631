//! Lists the direct children of a folder: first its subfolders, then its secrets.
//!
//! It is authorized and audited as SearchSecrets, and reveals nothing more.

use api::console::SearchSecretsInput;
use api::{Output, responses};
use types::ApiError;

use super::search::{Row, Search, parse, scan_slot};
use super::walk::{COUNTED_ENTRIES, Section, Walk};
use crate::pipeline::authorize::Authorized;
use crate::pipeline::authorize::visible::Visible;
use crate::pipeline::caller::Caller;
use crate::pipeline::macros::use_case;
use crate::pipeline::{Call, Read, RequestContext};
use crate::service::Service;

impl Service {
    /// Returns a page of the `Subfolders` and `Secrets` of the folder `name_prefix`, and its `Size` at any depth. Ignores
    /// the other filters and the sort order. `TotalCount` and `Offset` are absent if there are too many children to count.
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
        let _slot = scan_slot(ctx).await?;
        let visible = Visible::new(ctx, &search.prefix, search.accessible_only).await?;
        let children = Walk::new(&visible, &search.prefix, &[Section::Folders, Section::Secrets]);
        let page = children.page(search.cursor.as_ref(), search.size).await?;
        let mut subfolders = Vec::new();
        let mut secrets = Vec::new();
        for child in page.run.entries.iter().take(search.size) {
            match child.secret {
                Some(secret) => secrets.push(Row::of(secret, ctx.state(), ctx.now)),
                None => {
                    let size = Size::of(&visible, child.name).await?;
                    subfolders.push(Subfolder { name: child.name.to_owned(), size });
                }
            }
        }
        let size = match ctx.state().namespace(&ctx.namespace) {
            Some(index) if search.prefix.is_empty() && !search.accessible_only => {
                Size { secrets: index.by_name.len(), has_more: false }
            }
            _ => Size::of(&visible, &search.prefix).await?,
        };
        Ok(FolderPage {
            subfolders,
            secrets,
            size,
            next_token: page.next_token(search.size),
            total: page.total,
            offset: page.offset,
            previous_token: page.previous_token,
        })
    }
}

pub(crate) struct FolderPage {
    pub(crate) subfolders: Vec<Subfolder>,
    pub(crate) secrets: Vec<Row>,
    pub(crate) size: Size,
    pub(crate) total: Option<usize>,
    pub(crate) offset: Option<usize>,
    pub(crate) next_token: Option<String>,
    pub(crate) previous_token: Option<String>,
}

pub(crate) struct Subfolder {
    pub(crate) name: String,
    pub(crate) size: Size,
}

/// The number of secrets in a folder, as far as they were counted.
pub(crate) struct Size {
    pub(crate) secrets: usize,
    pub(crate) has_more: bool,
}

impl Size {
    async fn of(visible: &Visible<'_>, folder: &str) -> Result<Self, ApiError> {
        let counted = Walk::new(visible, folder, &[Section::Descendants]).first(COUNTED_ENTRIES).await?;
        Ok(Self { secrets: counted.entries.len(), has_more: counted.has_more })
    }
}

responses! {
    FolderPage: |page| {
        "Subfolders": page.subfolders,
        "Secrets": page.secrets,
        "Size": page.size,
        "TotalCount": page.total,
        "Offset": page.offset,
        "NextToken": page.next_token,
        "PreviousToken": page.previous_token,
    }
    Subfolder: |folder| {
        "Name": folder.name,
        "Size": folder.size,
    }
    Size: |size| {
        "SecretCount": size.secrets,
        "HasMore": size.has_more,
    }
}
