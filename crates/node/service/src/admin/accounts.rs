//! Tenant account management. These `conclave:*` actions are available only to the cluster's initial account.

use api::accounts::{CloseAccountInput, CreateAccountInput, ListAccountsInput, ReopenAccountInput};
use api::{Entries, Value, responses};
use state::{Account, AccountChange, AccountState, Applied, ChangeAccount, Command};
use types::{AccessKeyId, AccountId, ApiError, ErrorCode, Namespace, Plaintext, Timestamp, limits};

use crate::iam::validate::NewAccessKey;
use crate::pipeline::audit::administration;
use crate::pipeline::authorize::Authorized;
use crate::pipeline::macros::{no_resource, use_case};
use crate::pipeline::validate::Constraints;
use crate::pipeline::{Plan, Read, RequestContext, UseCase, Write};

/// Allowed page sizes. The default is the maximum.
const PAGE_SIZES: std::ops::RangeInclusive<i64> = 1..=1_000;
/// Twelve-digit numbers. Leading zeros are avoided because spreadsheets would drop them.
const GENERATED_IDS: std::ops::Range<u64> = 100_000_000_000..1_000_000_000_000;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct AccountDescription {
    pub(crate) id: AccountId,
    pub(crate) name: String,
    /// `OPEN`, `CLOSED`, `PURGING` or `PURGED`.
    pub(crate) status: &'static str,
    pub(crate) created: Timestamp,
    /// End of the window in which a closed account can be reopened.
    pub(crate) window_ends: Option<Timestamp>,
}

#[derive(Debug)]
pub(crate) struct CreateAccountRequest {
    id: AccountId,
    name: String,
    root_key: NewAccessKey,
}

pub(crate) struct CreateAccountOutput {
    pub(crate) account_id: AccountId,
    pub(crate) access_key_id: AccessKeyId,
    /// Returned only in this response.
    pub(crate) secret_access_key: Plaintext,
}

use_case! {
    /// Creates an account with its own root user. The root access key is returned once and cannot be retrieved later.
    CreateAccount(CreateAccountInput => CreateAccountRequest) -> CreateAccountOutput = parse_create_account;
}

fn parse_create_account(input: CreateAccountInput, _: &Namespace) -> Result<CreateAccountRequest, ApiError> {
    let mut constraints = Constraints::default();
    let name = constraints.required("name", input.name, limits::ACCOUNT_NAME_CHARS);
    let id = input.account_id.map(|id| parse_required_id(&mut constraints, Some(id)));
    constraints.finish()?;
    let id = id.unwrap_or_else(generate_id);
    Ok(CreateAccountRequest { id: validated_id(id)?, name, root_key: NewAccessKey::generate()? })
}

impl Write for CreateAccount {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        if let Some(namesake) = ctx.state().account_named(&request.name).filter(|account| account.id != request.id) {
            let message = format!("The account {} already has this name. Choose another.", namesake.id);
            return Err(ApiError::new(ErrorCode::EntityAlreadyExists, message));
        }
        let new = state::NewAccount {
            name: request.name.as_str().into(),
            access_key_id: request.root_key.id.clone(),
            access_key_secret: request.root_key.seal(ctx.barrier),
            root_certificate_uri: root_uri(request.id, ctx).into(),
        };
        Ok(change(request.id, AccountChange::Create(new)))
    }

    fn output(applied: Applied, request: &Self::Request, ctx: &RequestContext<'_>) -> Option<Self::Output> {
        administration(Self::ACTION, ctx, &request.id.to_string());
        (applied == Applied::AccountChanged).then(|| CreateAccountOutput {
            account_id: request.id,
            access_key_id: request.root_key.id.clone(),
            secret_access_key: Plaintext::copy_from(request.root_key.secret.expose_secret()),
        })
    }
}

#[derive(Debug)]
pub(crate) struct ListAccountsRequest {
    limit: usize,
    after: Option<AccountId>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ListAccountsOutput {
    /// Sorted by account ID.
    pub(crate) accounts: Vec<AccountDescription>,
    pub(crate) marker: Option<String>,
}

use_case! {
    /// Lists tenant accounts, including purged ones.
    ListAccounts(ListAccountsInput => ListAccountsRequest) -> ListAccountsOutput = parse_list_accounts;
}

fn parse_list_accounts(input: ListAccountsInput, _: &Namespace) -> Result<ListAccountsRequest, ApiError> {
    let mut constraints = Constraints::default();
    let limit = constraints.number("maxItems", input.max_items, PAGE_SIZES).unwrap_or(*PAGE_SIZES.end());
    let after = input.marker.and_then(|marker| parse_id(&mut constraints, "marker", &marker));
    constraints.finish()?;
    Ok(ListAccountsRequest { limit: usize::try_from(limit).unwrap_or(1), after })
}

impl Read for ListAccounts {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let mut behind = ctx.state().accounts_after(request.after.as_ref()).peekable();
        let accounts: Vec<_> = behind.by_ref().take(request.limit).map(|account| describe_account(account)).collect();
        let marker = accounts.last().filter(|_| behind.peek().is_some()).map(|last| last.id.to_string());
        Ok(ListAccountsOutput { accounts, marker })
    }
}

#[derive(Debug)]
pub(crate) struct CloseAccountRequest {
    id: AccountId,
    window_days: u32,
}

use_case! {
    /// Closes an account. From then on, every node rejects all of its credentials.
    CloseAccount(CloseAccountInput => CloseAccountRequest) -> AccountDescription = parse_close_account;
}

fn parse_close_account(input: CloseAccountInput, _: &Namespace) -> Result<CloseAccountRequest, ApiError> {
    let mut constraints = Constraints::default();
    let id = parse_required_id(&mut constraints, input.account_id);
    let days = constraints.number("windowInDays", input.window_in_days, limits::ACCOUNT_WINDOW_DAYS);
    constraints.finish()?;
    let days = days.and_then(|days| u32::try_from(days).ok());
    Ok(CloseAccountRequest { id: validated_id(id)?, window_days: days.unwrap_or(limits::DEFAULT_ACCOUNT_WINDOW_DAYS) })
}

impl Write for CloseAccount {
    const RESPONDS_FROM_STATE: bool = true;

    fn plan(request: &Authorized<'_, Self::Request>, _: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        Ok(change(request.id, AccountChange::Close { window_days: request.window_days }))
    }

    fn output(_: Applied, request: &Self::Request, ctx: &RequestContext<'_>) -> Option<Self::Output> {
        administration(Self::ACTION, ctx, &request.id.to_string());
        ctx.state().account(&request.id).map(|account| describe_account(account))
    }
}

#[derive(Debug)]
pub(crate) struct ReopenAccountRequest {
    id: AccountId,
}

use_case! {
    /// Reopens a closed account with all of its resources.
    ReopenAccount(ReopenAccountInput => ReopenAccountRequest) -> AccountDescription = parse_reopen_account;
}

fn parse_reopen_account(input: ReopenAccountInput, _: &Namespace) -> Result<ReopenAccountRequest, ApiError> {
    let mut constraints = Constraints::default();
    let id = parse_required_id(&mut constraints, input.account_id);
    constraints.finish()?;
    Ok(ReopenAccountRequest { id: validated_id(id)? })
}

impl Write for ReopenAccount {
    const RESPONDS_FROM_STATE: bool = true;

    fn plan(request: &Authorized<'_, Self::Request>, _: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        Ok(change(request.id, AccountChange::Reopen))
    }

    fn output(_: Applied, request: &Self::Request, ctx: &RequestContext<'_>) -> Option<Self::Output> {
        administration(Self::ACTION, ctx, &request.id.to_string());
        ctx.state().account(&request.id).map(|account| describe_account(account))
    }
}

/// The wire representation of an account.
struct AccountFields<'a>(&'a AccountDescription);

responses! {
    AccountFields<'_>: |account| {
        "AccountId": account.0.id,
        "Name": account.0.name,
        "Status": account.0.status,
        "CreateDate": account.0.created,
        "WindowEndDate": account.0.window_ends,
    }
    AccountDescription: |account| {
        "Account": AccountFields(account),
    }
    CreateAccountOutput: |created| {
        "AccountId": created.account_id,
        "AccessKeyId": created.access_key_id,
        "SecretAccessKey": Value::SecretText(&created.secret_access_key),
    }
    ListAccountsOutput: |page| {
        "Accounts": Entries(&page.accounts, |account, to| to(Value::Object(&AccountFields(account)))),
        "Marker": page.marker,
    }
}

no_resource!(CreateAccountRequest, ListAccountsRequest, CloseAccountRequest, ReopenAccountRequest);

fn change<T>(account: AccountId, change: AccountChange) -> Plan<T> {
    Plan::Propose(Command::ChangeAccount(ChangeAccount { account, change }))
}

fn parse_required_id(constraints: &mut Constraints, given: Option<String>) -> Option<AccountId> {
    match given {
        Some(given) => parse_id(constraints, "accountId", &given),
        None => {
            constraints.null("accountId");
            None
        }
    }
}

fn parse_id(constraints: &mut Constraints, path: &str, given: &str) -> Option<AccountId> {
    let id = given.parse().ok();
    if id.is_none() {
        constraints.violation(path, given, "Member must satisfy regular expression pattern: ^\\d{12}$");
    }
    id
}

/// Unwraps an ID that has already passed validation.
fn validated_id(id: Option<AccountId>) -> Result<AccountId, ApiError> {
    id.ok_or(ErrorCode::InternalService.into())
}

/// Generates a random account ID. In the unlikely case of a collision, `apply` rejects it.
fn generate_id() -> Option<AccountId> {
    let random = u64::from_le_bytes(key_service::random());
    AccountId::from_number(GENERATED_IDS.start + random % (GENERATED_IDS.end - GENERATED_IDS.start))
}

/// Returns the client certificate URI of the account's root user. `operator issue-root` issues such a certificate.
fn root_uri(account: AccountId, ctx: &RequestContext<'_>) -> String {
    net::ClientIdentity::tenant_root(ctx.barrier.cluster(), account).uri().to_owned()
}

fn describe_account(account: &Account) -> AccountDescription {
    let (status, window_ends) = match account.state {
        AccountState::Open => ("OPEN", None),
        AccountState::Closed { ends } => ("CLOSED", Some(ends)),
        AccountState::Purging => ("PURGING", None),
        AccountState::Purged => ("PURGED", None),
    };
    AccountDescription {
        id: account.id,
        name: account.name.as_ref().to_owned(),
        status,
        created: account.created,
        window_ends,
    }
}
