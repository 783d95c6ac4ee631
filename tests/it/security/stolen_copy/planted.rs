//! Plants each kind of trust in the manual's table, finds it with the row's command, and removes it with the other.
//!
//! Destinations and join tokens are not contacted or redeemed. They count as working while the state holds them.

use std::time::UNIX_EPOCH;

use serde_json::{Value, json};
use testkit::{WAIT_TIMEOUT, until};

use super::MANUAL;
use super::copy::Contents;
use super::production::{Production, text};
use crate::support::client_ca::ClientCa;
use crate::support::health::{Finding, Health, succeed};
use crate::support::token_signer::TokenSigner;

const IAM: &str = "arn:aws:iam::123456789012";
const TENANT: &str = "210987654321";
const URI: &str = "spiffe://planted/root";
const PASSPHRASE: &str = "a passphrase of the former root\n";

pub(super) struct FormerRoot<'a> {
    production: &'a Production,
    /// The root access key of an account that the former root has created.
    tenant: Value,
}

struct Planted<'a> {
    /// Identifies the trust in a listing.
    mark: String,
    /// Replaces the placeholder in the command that lists it, if there is one.
    listed_by: String,
    /// Replaces the placeholder in the command that removes it.
    removed_by: String,
    works: Box<dyn Fn() -> bool + 'a>,
}

impl<'a> Planted<'a> {
    fn new(mark: &str, name: &str, works: impl Fn() -> bool + 'a) -> Self {
        Self { mark: mark.to_owned(), listed_by: name.to_owned(), removed_by: name.to_owned(), works: Box::new(works) }
    }
}

impl<'a> FormerRoot<'a> {
    pub(super) fn new(production: &'a Production) -> Self {
        let account = production.run(&format!("account create planted --account-id {TENANT}"));
        let tenant = json!({"AccessKeyId": account["access_key_id"], "SecretAccessKey": account["secret_access_key"]});
        Self { production, tenant }
    }

    pub(super) fn check_every_row(&self) {
        let table = MANUAL.split_once("| Planted trust |").unwrap().1;
        for row in table.lines().skip(2).take_while(|line| line.starts_with('|')) {
            let cells: Vec<_> = row.split('|').map(str::trim).collect();
            let name = cells[1];
            let planted = self.plant(name);
            wait(&format!("{name} to work"), &planted.works);
            wait(&format!("{name} to be listed"), || self.follow(cells[3], &planted.listed_by).contains(&planted.mark));
            let finding = (name == "CAs in a node's file").then(|| self.expect_file_to_be_reported());
            self.follow(cells[4], &planted.removed_by);
            wait(&format!("{name} to fail"), || !(planted.works)());
            if let Some(finding) = finding {
                finding.clears();
            }
        }
    }

    /// Runs the first command in a table cell, with `value` for everything from its first placeholder on.
    fn follow(&self, cell: &str, value: &str) -> String {
        let line = cell.split('`').nth(1).unwrap();
        let line =
            line.find(char::is_uppercase).map_or_else(|| line.to_owned(), |at| format!("{}{value}", &line[..at]));
        succeed(self.production.cluster.conclave(line.split(' ')))
    }

    fn expect_file_to_be_reported(&self) -> Finding {
        let records = || self.production.run("audit lookup --event ChangeClientCaFile").to_string();
        wait("the change to be audited", || records().contains("CN=appended"));
        let finding = Health::of(&self.production.cluster).expect("client-ca", "the file of node 1");
        assert!(finding.printed("client_cas", "conclave cluster client-ca list").run().contains("file on node 1"));
        finding
    }

    fn plant(&self, name: &str) -> Planted<'_> {
        match name {
            "Client CAs" => self.client_ca("added"),
            "CAs in a node's file" => self.client_ca("appended"),
            "Certificate bindings" => self.binding(),
            "Unseal providers" => self.unseal_provider(),
            "Join tokens" => self.join_token(),
            "Users and their permissions" => self.user(),
            "Identity providers" => self.identity_provider(),
            "Role trust policies" => self.role_trust(),
            "Resource policies" => self.resource_policy(),
            "Key policies" => self.key_policy(),
            "Key grants" => self.key_grant(),
            "Accounts" => Planted::new(TENANT, TENANT, || self.succeeds_with(&self.tenant, "secret list")),
            _ => self.destination(name),
        }
    }

    fn client_ca(&self, name: &str) -> Planted<'_> {
        let cluster = &self.production.cluster;
        let ca = ClientCa::create(cluster, name);
        if name == "added" {
            self.production.run(&format!("cluster client-ca add {}", ca.file));
        } else {
            ca.append_on(cluster, 1);
        }
        let own = cluster.dir().join("operator/ca.pem");
        Planted::new(&format!("CN={name}"), own.to_str().unwrap(), move || ca.gives_root_on(cluster, 1))
    }

    fn binding(&self) -> Planted<'_> {
        let dir = self.production.cluster.dir().display();
        self.production.run(&format!("operator issue-client --dir {dir}/operator --uri {URI} --out {dir}/bound"));
        self.production.run(&format!("iam bind-certificate {URI}"));
        let read = format!("secret get db --cert {dir}/bound/client.pem --key {dir}/bound/client.key");
        Planted::new(URI, URI, move || self.succeeds(&read))
    }

    fn unseal_provider(&self) -> Planted<'_> {
        self.production.run_with("operator provider add passphrase --passphrase-memory-mib 64", PASSPHRASE);
        let added = || self.production.keyring().providers().find(|name| name.kind.is_attended()).cloned();
        let id = added().unwrap().id;
        Planted::new(&id, &id, move || added().is_some())
    }

    fn join_token(&self) -> Planted<'_> {
        self.production.run("cluster join-token create --host 127.0.0.77");
        let unused = || {
            let state = Contents::of(self.production).state;
            state.joins().find(|join| join.stage == state::JoinStage::Unused).map(|join| join.node)
        };
        Planted::new("127.0.0.77", &unused().unwrap().to_string(), move || unused().is_some())
    }

    fn user(&self) -> Planted<'_> {
        self.production.run("iam create-user planted");
        self.production.run("iam attach-user-policy planted AdministratorAccess");
        let key = self.production.run("iam create-access-key planted")["AccessKey"].take();
        Planted::new("planted", "planted AdministratorAccess", move || self.succeeds_with(&key, "secret get db"))
    }

    fn identity_provider(&self) -> Planted<'_> {
        let signer = TokenSigner::new();
        let issuer = "https://planted.invalid";
        let arn = format!("{IAM}:oidc-provider/planted.invalid");
        let jwks = self.production.file(&signer.jwks());
        self.production.run(&format!("iam oidc-provider create --url {issuer} --client-id app --jwks {jwks}"));
        let trust = policy(&json!({
            "Effect": "Allow",
            "Principal": {"Federated": arn},
            "Action": "sts:AssumeRoleWithWebIdentity",
            "Condition": {"StringEquals": {"planted.invalid:sub": "mallory"}},
        }));
        self.production.run(&format!("iam create-role web --assume-role-policy-document {trust}"));
        let now = UNIX_EPOCH.elapsed().unwrap().as_secs();
        let claims = json!({"iss": issuer, "aud": "app", "sub": "mallory", "iat": now, "exp": now + 600});
        let token = self.production.file(&signer.sign(&claims));
        let role = format!("--role-arn {IAM}:role/web --role-session-name planted");
        let assume = format!("sts assume-role-with-web-identity {role} --web-identity-token-file {token}");
        Planted::new(&arn, &arn, move || self.succeeds(&assume))
    }

    fn role_trust(&self) -> Planted<'_> {
        let trust =
            |account| policy(&json!({"Effect": "Allow", "Principal": {"AWS": account}, "Action": "sts:AssumeRole"}));
        self.production.run(&format!("iam create-role app --assume-role-policy-document {}", trust(TENANT)));
        // Root cannot assume roles.
        let as_tenant = |line| self.command_with(&self.tenant, line).run().unwrap().json().unwrap();
        as_tenant("iam create-user mallory");
        as_tenant("iam attach-user-policy mallory AdministratorAccess");
        let key = as_tenant("iam create-access-key mallory")["AccessKey"].take();
        let assume = format!("sts assume-role --role-arn {IAM}:role/app --role-session-name planted");
        let repair = format!("app --policy-document {}", trust("123456789012"));
        Planted::new(TENANT, &repair, move || self.succeeds_with(&key, &assume))
    }

    fn resource_policy(&self) -> Planted<'_> {
        self.production.run_with("secret policy put db", &allow(&[TENANT], "secretsmanager:*"));
        let describe = format!("secret describe {}", text(&self.production.run("secret describe db")["ARN"]));
        Planted::new(TENANT, "db", move || self.succeeds_with(&self.tenant, &describe))
    }

    fn key_policy(&self) -> Planted<'_> {
        let key = self.production.key_id("alias/encryption");
        self.production.run_with(&format!("key policy put {key}"), &allow(&["123456789012", TENANT], "kms:*"));
        let repaired = self.production.file(&allow(&["123456789012"], "kms:*"));
        self.key_access(&key, &format!("--from-file {repaired}"))
    }

    fn key_grant(&self) -> Planted<'_> {
        let key = self.production.key_id("alias/encryption");
        let create =
            format!("key grant create {key} --grantee-principal arn:aws:iam::{TENANT}:root --operation DescribeKey");
        self.key_access(&key, text(&self.production.run(&create)["GrantId"]))
    }

    fn key_access(&self, key: &str, repair: &str) -> Planted<'_> {
        let describe = format!("key describe arn:aws:kms:us-east-1:123456789012:key/{key}");
        let planted = Planted::new(TENANT, key, move || self.succeeds_with(&self.tenant, &describe));
        Planted { removed_by: format!("{key} {repair}"), ..planted }
    }

    fn destination(&self, name: &str) -> Planted<'_> {
        let url = format!("https://localhost:{}", testkit::free_port().unwrap());
        let dir = tempfile::tempdir_in(self.production.cluster.dir()).unwrap().keep().display().to_string();
        let (create, mark, id) = match name {
            "Rotators" => (format!("rotator create planted --lambda-url {url}"), url, "planted"),
            "Subscriptions" => (format!("alarm subscribe planted {url}"), url, ""),
            "Audit sinks and other settings" => {
                (format!("cluster config set audit.file.path={dir}/audit.log"), dir, "audit.file.path")
            }
            "Backup destinations" => (format!("backup schedule set --every 12h --to {dir}"), dir, ""),
            _ => panic!("no test plants {name}"),
        };
        let created = self.production.run(&create);
        let stored = mark.clone();
        Planted::new(&mark, created["SubscriptionArn"].as_str().unwrap_or(id), move || {
            let state = Contents::of(self.production).state;
            // These record what has happened, and cause nothing.
            let is_history = |kind| [state::RecordKind::Proposal, state::RecordKind::BackupProgress].contains(&kind);
            let mut records = state.records().filter(|(key, _)| !is_history(key.kind));
            records
                .any(|(_, record)| String::from_utf8_lossy(&storage::codec::encode_record(&record)).contains(&stored))
        })
    }

    fn succeeds(&self, line: &str) -> bool {
        self.production.command(line).run().unwrap().code == Some(0)
    }

    fn succeeds_with(&self, key: &Value, line: &str) -> bool {
        self.command_with(key, line).run().unwrap().code == Some(0)
    }

    fn command_with(&self, key: &Value, line: &str) -> testkit::Program {
        self.production.command(line).envs([
            ("AWS_ACCESS_KEY_ID", text(&key["AccessKeyId"])),
            ("AWS_SECRET_ACCESS_KEY", text(&key["SecretAccessKey"])),
            ("CONCLAVE_CERT", ""),
            ("CONCLAVE_KEY", ""),
        ])
    }
}

fn policy(statement: &Value) -> String {
    json!({"Version": "2012-10-17", "Statement": [statement]}).to_string()
}

fn allow(accounts: &[&str], action: &str) -> String {
    policy(&json!({"Effect": "Allow", "Principal": {"AWS": accounts}, "Action": action, "Resource": "*"}))
}

fn wait(what: &str, condition: impl Fn() -> bool) {
    until(what, WAIT_TIMEOUT, || Ok(condition().then_some(()))).unwrap();
}
