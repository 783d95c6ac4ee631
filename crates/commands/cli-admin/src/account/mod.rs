//! `conclave account`: tenant account management.

pub mod args;

use std::time::SystemTime;

use cli::commands::{block_on, connect};
use cli::connection::Connection;
use cli::output::format::format_seconds;
use cli::output::{Output, Table};
use cli::prompt;
use client::Client;
use client::accounts::{Account, CloseAccountRequest, CreateAccountRequest, ListAccountsRequest, ReopenAccountRequest};
use client::identity::Timestamp;
use serde_json::{Value, json};

use self::args::AccountCommand;

/// Status of an account whose data has been destroyed; only its ID remains.
const PURGED: &str = "PURGED";

pub fn run(command: AccountCommand, connection: &Connection, output: Output) -> anyhow::Result<()> {
    block_on(Box::pin(async move {
        match command {
            AccountCommand::Create { name, account_id } => {
                let client = connect(connection)?;
                let created = client.accounts().create_account(CreateAccountRequest { name, account_id }).await?;
                let json = json!({
                    "account_id": created.account_id,
                    "access_key_id": created.access_key_id,
                    "secret_access_key": created.secret_access_key,
                });
                output.print(&json, |out| {
                    writeln!(out, "account {}", created.account_id)?;
                    writeln!(out, "root access key (shown only once):")?;
                    writeln!(out, "  AWS_ACCESS_KEY_ID={}", created.access_key_id)?;
                    writeln!(out, "  AWS_SECRET_ACCESS_KEY={}", created.secret_access_key)
                })
            }
            AccountCommand::List => {
                let listed = list(&connect(connection)?).await?;
                let json: Vec<Value> = listed.iter().map(account_json).collect();
                output.print_table(
                    &json!({ "accounts": json }),
                    || table(&listed),
                    |out| listed.iter().try_for_each(|account| line(out, account)),
                )
            }
            AccountCommand::Close { account, window_in_days, yes } => {
                let client = connect(connection)?;
                let account_id = resolve_account_id(account, &client).await?;
                if !yes {
                    let question = format!(
                        "All users of account {account_id} lose access now, and its data is destroyed after the \
                         recovery window."
                    );
                    prompt::confirm(&question, "close")?;
                }
                let request = CloseAccountRequest { account_id, window_in_days };
                show(client.accounts().close_account(request).await?.account, output)
            }
            AccountCommand::Reopen { account } => {
                let client = connect(connection)?;
                let account_id = resolve_account_id(account, &client).await?;
                let request = ReopenAccountRequest { account_id };
                show(client.accounts().reopen_account(request).await?.account, output)
            }
        }
    }))
}

/// Resolves an account ID or a unique account name to an ID.
async fn resolve_account_id(account: String, client: &Client) -> anyhow::Result<String> {
    if !account.is_empty() && account.bytes().all(|byte| byte.is_ascii_digit()) {
        return Ok(account);
    }
    find_unique_by_name(&account, &list(client).await?).map_err(anyhow::Error::msg)
}

fn find_unique_by_name(name: &str, listed: &[Account]) -> Result<String, String> {
    let called: Vec<&str> = listed
        .iter()
        .filter(|account| account.name == name && account.status != PURGED)
        .map(|account| account.account_id.as_str())
        .collect();
    match called[..] {
        [id] => Ok(id.to_owned()),
        [] => Err(format!("no account is named {name}: see `conclave account list`")),
        _ => Err(format!("several accounts are named {name}: specify one by ID, {}", called.join(" or "))),
    }
}

async fn list(client: &Client) -> Result<Vec<Account>, client::Error> {
    client.list(ListAccountsRequest::default()).all().await
}

fn show(account: Option<Account>, output: Output) -> anyhow::Result<()> {
    let account = account.unwrap_or_default();
    output.print_table(&account_json(&account), || table([&account]), |out| line(out, &account))
}

fn account_json(account: &Account) -> Value {
    json!({
        "account_id": account.account_id,
        "name": account.name,
        "status": account.status,
        "create_date": account.create_date.and_then(date),
        "window_end_date": account.window_end_date.and_then(date),
    })
}

fn line(out: &mut dyn std::io::Write, account: &Account) -> std::io::Result<()> {
    let Account { account_id, name, status, window_end_date, .. } = account;
    let until = seconds(*window_end_date).map(|date| format!(", to be destroyed at {date}")).unwrap_or_default();
    writeln!(out, "{account_id}  {name:<50} {}{until}", status.to_ascii_lowercase())
}

fn table<'a>(accounts: impl IntoIterator<Item = &'a Account>) -> Table {
    Table::new(["ACCOUNT", "NAME", "STATUS", "CREATED", "DELETION DATE"]).with(accounts.into_iter().map(row))
}

fn row(account: &Account) -> [String; 5] {
    [
        account.account_id.clone(),
        account.name.clone(),
        account.status.to_ascii_lowercase(),
        seconds(account.create_date).unwrap_or_default(),
        seconds(account.window_end_date).unwrap_or_default(),
    ]
}

fn seconds(at: Option<Timestamp>) -> Option<String> {
    SystemTime::try_from(at?).ok().map(format_seconds)
}

fn date(at: Timestamp) -> Option<String> {
    SystemTime::try_from(at).ok().map(|moment| cli::output::format::date(moment).to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unique_name_resolves_to_account_id() {
        let account = |account_id: &str, name: &str, status: &str| Account {
            account_id: account_id.to_owned(),
            name: name.to_owned(),
            status: status.to_owned(),
            ..Account::default()
        };
        let mut listed = vec![account("1", "payments", PURGED), account("2", "payments", "CLOSED")];
        assert_eq!(find_unique_by_name("payments", &listed).as_deref(), Ok("2"));
        assert!(find_unique_by_name("shop", &listed).unwrap_err().contains("no account is named shop"));
        listed.push(account("3", "payments", "OPEN"));
        assert!(find_unique_by_name("payments", &listed).unwrap_err().contains("2 or 3"));
    }
}
