//! The cluster under test, and the model's own record of its people and secrets.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};

use api::secrets::TagInput;
use fastrand::Rng;
use serde_json::json;
use types::Timestamp;

use super::api::{call, field, input};
use super::credentials::{Held, Way};
use super::database::Databases;
use super::policies::{TEAMS, document};
use super::secrets::Secret;
use super::watches::OpenWatch;
use crate::admin::accounts::CreateAccount;
use crate::pipeline::Pipeline;
use crate::pipeline::caller::Caller;
use crate::pipeline::consistency::RelaxedReads;
use crate::pipeline::throttle::ServiceLimits;
use crate::sign_in::ConsoleEndpoint;
use crate::startup::new_pipeline;
use crate::tests::sign_in::session::TIMES;
use crate::tests::sign_in::sso::provider::{CLIENT_ID, Provider};
use crate::tests::support::rotation::Events;
use crate::tests::support::world::{Cluster, World, caller, signed};
use crate::{iam, kms};

/// The first account and a tenant. The model refers to an account by its index.
pub(super) const ACCOUNTS: [&str; 2] = ["123456789012", "210987654321"];
pub(super) const PROVIDER: &str = "arn:aws:iam::123456789012:oidc-provider/idp.example";
/// The roles that people can assume, with their accounts.
pub(super) const ROLES: [(usize, &str); 3] = [(0, "reader"), (0, "team"), (1, "guest")];
/// A user in the first account that belongs to nobody.
pub(super) const SERVICE_USER: &str = "shop";
pub(super) const GROUP: &str = "staff";
const PEOPLE: [(usize, Kind, &str); 4] =
    [(0, Kind::User, "ann"), (0, Kind::User, "bert"), (1, Kind::User, "cora"), (0, Kind::Role, "job")];

pub(super) struct Site {
    pub(super) world: World,
    pub(super) provider: Arc<Provider>,
    pub(super) rng: Rng,
    pub(super) roots: [Caller; 2],
    /// The ARNs of each account's keys.
    pub(super) keys: [Vec<String>; 2],
    /// The people who have not left yet.
    pub(super) people: Vec<Person>,
    /// Includes the deleted ones.
    pub(super) secrets: Vec<Secret>,
    pub(super) databases: Databases,
    pub(super) violations: Vec<String>,
    pub(super) reads: usize,
    pub(super) complete_removals: usize,
    counter: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    User,
    Group,
    Role,
}

#[derive(Clone, Debug)]
pub(super) struct Identity {
    pub(super) account: usize,
    pub(super) kind: Kind,
    pub(super) name: String,
}

impl Identity {
    pub(super) fn new(account: usize, kind: Kind, name: &str) -> Self {
        Self { account, kind, name: name.to_owned() }
    }

    pub(super) fn qualified_name(&self) -> String {
        format!("{}/{}", format!("{:?}", self.kind).to_lowercase(), self.name)
    }

    pub(super) fn arn(&self) -> String {
        format!("arn:aws:iam::{}:{}", ACCOUNTS[self.account], self.qualified_name())
    }
}

/// A person with a user, or a service with a role.
pub(super) struct Person {
    pub(super) identity: Identity,
    /// The name at the identity provider, which stays when the user is renamed.
    pub(super) first_name: &'static str,
    pub(super) credentials: Vec<Held>,
    pub(super) seen: BTreeSet<Sighting>,
    /// The secrets to which a write with an unknown outcome was not applied.
    pub(super) failed_attempts: BTreeSet<usize>,
    pub(super) watch: Option<OpenWatch>,
    pub(super) has_password: bool,
    /// The serial number and seed of the MFA device.
    pub(super) mfa_device: Option<(String, String)>,
    /// True if some requests are recorded in another account, or under someone else's name.
    pub(super) is_untraceable: bool,
}

impl Person {
    pub(super) fn subject(&self) -> String {
        format!("id-{}", self.first_name)
    }
}

/// A value that a person has read or written.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Sighting {
    /// The index in [`Site::secrets`].
    pub(super) secret: usize,
    pub(super) value: String,
    /// How the credential was obtained.
    pub(super) ways: Vec<Way>,
}

impl Site {
    pub(super) async fn new(seed: u64, provider: Arc<Provider>) -> Self {
        let mut world = World::new();
        let databases = Databases::default();
        world.pipeline.extensions.insert(databases.rotation_state());
        world.pipeline.extension::<OnceLock<ConsoleEndpoint>>().get_or_init(|| ConsoleEndpoint {
            url: String::new(),
            certificate: Box::new(|| None),
            session_lifetime: TIMES.whole,
        });
        let tenant =
            call!(world, world.caller, write CreateAccount { name: "tenant", account_id: ACCOUNTS[1] }).unwrap();
        let tenant_root = signed(&field(&tenant, "/AccessKeyId"), field(&tenant, "/SecretAccessKey").as_bytes());
        let mut site = Self {
            roots: [world.caller.with_fresh_deadline(), caller(tenant_root, "us-east-1")],
            world,
            provider,
            rng: Rng::with_seed(seed),
            keys: Default::default(),
            people: Vec::new(),
            secrets: Vec::new(),
            databases,
            violations: Vec::new(),
            reads: 0,
            complete_removals: 0,
            counter: 0,
        };
        site.register_provider().await;
        Box::pin(site.create_identities()).await;
        for account in [0, 0, 1] {
            site.create_key(account).await;
        }
        for _ in 0..5 {
            site.create_any_secret().await;
        }
        site
    }

    /// Returns another node of the cluster, with the same audit trail.
    pub(super) fn other_node(&self) -> Arc<Pipeline<Arc<Cluster>>> {
        let World { cluster, barrier, pipeline, trail, .. } = &self.world;
        let mut node = new_pipeline(
            cluster.clone(),
            barrier.clone(),
            pipeline.regions().to_vec(),
            pipeline.clock.clone(),
            Arc::new(Events::default()),
            ServiceLimits::default(),
            RelaxedReads::default(),
        );
        node.extensions.insert(self.databases.rotation_state());
        node.recording.trail = trail.clone();
        Arc::new(node)
    }

    pub(super) fn now(&self) -> Timestamp {
        self.world.pipeline.clock.latest()
    }

    pub(super) fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[self.rng.usize(..choices.len())].clone()
    }

    pub(super) fn one_in(&mut self, times: usize) -> bool {
        self.rng.usize(..times) == 0
    }

    /// Returns a text that no other call returns.
    pub(super) fn unique(&mut self, prefix: &str) -> String {
        self.counter += 1;
        format!("{prefix}{}", self.counter)
    }

    /// Returns the existing users and roles.
    pub(super) fn principals(&self) -> Vec<Identity> {
        let roles = ROLES.map(|(account, name)| Identity::new(account, Kind::Role, name));
        let people = self.people.iter().map(|person| person.identity.clone());
        people.chain(roles).chain([Identity::new(0, Kind::User, SERVICE_USER)]).collect()
    }

    /// Returns a team's tag, or no tags.
    pub(super) fn any_tags(&mut self) -> Vec<TagInput> {
        let team = self.pick(&TEAMS);
        if self.one_in(3) { Vec::new() } else { vec![input!(TagInput { key: "team", value: team })] }
    }

    pub(super) async fn rename(&mut self, person: usize) {
        let Identity { account, kind, name } = self.people[person].identity.clone();
        if kind == Kind::User {
            let new = self.unique("renamed");
            call!(self.world, self.roots[account], write iam::UpdateUser { user_name: name, new_user_name: &new })
                .unwrap();
            self.people[person].identity.name = new;
        }
    }

    async fn register_provider(&self) {
        let Self { world, roots: [root, _], provider, .. } = self;
        call!(world, root, write iam::CreateOpenIDConnectProvider {
            url: "https://idp.example", token_issuer: &provider.url, authorities: &provider.ca,
        })
        .unwrap();
        call!(world, root, write iam::UpdateOpenIDConnectProviderSignIn {
            open_id_connect_provider_arn: PROVIDER, client_id: CLIENT_ID,
        })
        .unwrap();
    }

    async fn create_identities(&mut self) {
        for (account, kind, first_name) in PEOPLE {
            self.people.push(Person {
                identity: Identity::new(account, kind, first_name),
                first_name,
                credentials: Vec::new(),
                seen: BTreeSet::new(),
                failed_attempts: BTreeSet::new(),
                watch: None,
                has_password: false,
                mfa_device: None,
                is_untraceable: false,
            });
        }
        let group = Identity::new(0, Kind::Group, GROUP);
        let identities = [vec![group], self.principals()].concat();
        for identity in &identities {
            Box::pin(self.create_identity(identity)).await;
        }
        for identity in &identities {
            self.put_random_policy(identity).await;
        }
        for person in 0..self.people.len() {
            let is_user = self.people[person].identity.kind == Kind::User;
            let way = if is_user { Way::AccessKey } else { Way::Certificate };
            Box::pin(self.obtain(person, way)).await.unwrap();
        }
    }

    async fn create_identity(&mut self, identity: &Identity) {
        let tags = self.any_tags();
        let is_member = identity.account == 0 && self.rng.bool();
        let name = &identity.name;
        let world = &self.world;
        let root = &self.roots[identity.account];
        match identity.kind {
            Kind::Group => call!(world, root, write iam::CreateGroup { group_name: name }),
            Kind::User => call!(world, root, write iam::CreateUser { user_name: name, tags: tags }),
            Kind::Role => call!(world, root, write iam::CreateRole {
                role_name: name, assume_role_policy_document: trust(identity), tags: tags,
            }),
        }
        .unwrap();
        if identity.kind == Kind::User && is_member {
            call!(world, root, write iam::AddUserToGroup { user_name: name, group_name: GROUP }).unwrap();
        }
        let actions = ["sts:*", "secretsmanager:BatchGetSecretValue", "iam:CreateAccessKey"];
        self.put_policy(identity, "base", &[json!({"Effect": "Allow", "Action": actions, "Resource": "*"})]).await;
    }

    async fn create_key(&mut self, account: usize) {
        let policy = self.key_policy(account);
        let created = call!(self.world, self.roots[account], write kms::CreateKey { policy: policy }).unwrap();
        self.keys[account].push(field(&created, "/KeyMetadata/Arn"));
    }
}

fn trust(role: &Identity) -> String {
    // A service's role is its own, so that all of the role's requests are the service's.
    if !ROLES.contains(&(role.account, &role.name)) {
        return document(&[json!({"Effect": "Deny", "Action": "sts:AssumeRole", "Principal": {"AWS": "*"}})]);
    }
    let actions = ["sts:AssumeRole", "sts:TagSession", "sts:SetSourceIdentity"];
    let mut statements = vec![json!({"Effect": "Allow", "Action": actions, "Principal": {"AWS": ACCOUNTS}})];
    if role.account == 0 {
        statements.push(json!({
            "Effect": "Allow", "Principal": {"Federated": PROVIDER},
            "Action": ["sts:AssumeRoleWithWebIdentity", "sts:TagSession"],
            "Condition": {"StringEquals": {"idp.example:aud": CLIENT_ID}, "StringLike": {"idp.example:sub": "id-*"}},
        }));
    }
    document(&statements)
}
