//! The console's list of users, with a summary of each user's credentials.
//!
//! The search is authorized and audited as one ListUsers request. Each detail is included only if the caller may call
//! the IAM operation that returns it for that user.

use std::sync::Arc;

use api::identity::ListUsersInput;
use api::{Operation, Output, responses};
use state::{Owner, User};
use types::{ApiError, GroupName, Timestamp, UserName};

use crate::pipeline::audit::{OpenRecord, RecordableInput};
use crate::pipeline::authorize::questions::optional;
use crate::pipeline::authorize::{Action, Authorized, also_allowed};
use crate::pipeline::caller::Caller;
use crate::pipeline::macros::{no_resource, use_case};
use crate::pipeline::{Call, Read, RequestContext};
use crate::service::Service;

const MAX_PAGE_SIZE: usize = 100;

/// Selects a page of the account's users, sorted by name.
#[derive(Debug)]
pub struct UserSearch {
    /// Text that the name must contain, ignoring ASCII case.
    pub text: String,
    /// The number of matching users to skip.
    pub offset: usize,
    /// The page size. At most 100 users are returned.
    pub limit: usize,
}

impl Service {
    /// Returns the matching `Users` and their `TotalCount`. Requires `iam:ListUsers`.
    ///
    /// # Errors
    /// The errors of ListUsers.
    pub async fn search_users(&self, caller: &Caller, search: UserSearch) -> Result<Box<dyn Output>, ApiError> {
        let mut call = Call::<SearchUsers>::new(search);
        self.pipeline.run_read(caller, &mut call).await?;
        call.into_output()
    }
}

impl RecordableInput for UserSearch {
    fn operation() -> &'static Operation {
        ListUsersInput::operation()
    }

    fn show(&mut self, record: &mut OpenRecord<'_>) {
        ListUsersInput::default().show(record);
    }
}

no_resource!(UserSearch);

use_case! {
    SearchUsers(UserSearch => UserSearch) -> FoundUsers = |search, _| Ok(search), action = ListUsers;
}

impl Read for SearchUsers {
    async fn act(search: Authorized<'_, UserSearch>, ctx: &RequestContext<'_>) -> Result<FoundUsers, ApiError> {
        let text = search.text.to_ascii_lowercase();
        let matches = |user: &&Arc<User>| user.name.as_str().to_ascii_lowercase().contains(&text);
        let found: Vec<_> = ctx.state().users(ctx.namespace.account, None).filter(matches).collect();
        let mut users = Vec::new();
        for user in found.iter().skip(search.offset).take(search.limit.min(MAX_PAGE_SIZE)) {
            users.push(summarize(user, ctx));
            ctx.work.yield_if_needed().await?;
        }
        Ok(FoundUsers { users, total: found.len() })
    }
}

fn summarize(user: &User, ctx: &RequestContext<'_>) -> UserSummary {
    let state = ctx.state();
    let target = crate::iam::validate::user_target(&user.name);
    let may = |action| optional(ctx, || also_allowed(ctx, action, &target)).is_ok();
    let owner = Owner::User(user.id);
    let active_keys = || state.access_keys_of(&owner).filter(|key| key.active);
    let groups = || user.groups.iter().filter_map(|id| state.group(id)).map(|group| group.name.clone()).collect();
    let may_list_keys = may(Action::ListAccessKeys);
    let may_see_use = may_list_keys && may(Action::GetAccessKeyLastUsed);
    let uses = active_keys().filter_map(|key| state.last_use(&key.id)).map(|used| used.at);
    UserSummary {
        name: user.name.clone(),
        arn: user.arn(),
        created: user.created,
        groups: may(Action::ListGroupsForUser).then(groups),
        has_password: may(Action::GetLoginProfile).then(|| state.login_profile(&user.id).is_some()),
        mfa_devices: may(Action::ListMFADevices).then(|| state.mfa_devices_of(user.id).count()),
        active_keys: may_list_keys.then(|| active_keys().count()),
        oldest_key: active_keys().map(|key| key.created).min().filter(|_| may_list_keys),
        key_last_used: uses.max().filter(|_| may_see_use),
    }
}

pub(crate) struct FoundUsers {
    users: Vec<UserSummary>,
    total: usize,
}

/// A detail that the caller may not see is `None`.
struct UserSummary {
    name: UserName,
    arn: String,
    created: Timestamp,
    groups: Option<Vec<GroupName>>,
    has_password: Option<bool>,
    mfa_devices: Option<usize>,
    active_keys: Option<usize>,
    oldest_key: Option<Timestamp>,
    key_last_used: Option<Timestamp>,
}

responses! {
    FoundUsers: |found| {
        "Users": found.users,
        "TotalCount": found.total,
    }
    UserSummary: |user| {
        "UserName": user.name,
        "Arn": user.arn,
        "CreateDate": user.created,
        "Groups": user.groups,
        "HasPassword": user.has_password,
        "MfaDeviceCount": user.mfa_devices,
        "ActiveKeyCount": user.active_keys,
        "OldestKeyDate": user.oldest_key,
        "KeyLastUsedDate": user.key_last_used,
    }
}
