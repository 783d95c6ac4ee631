//! Every way to obtain a credential.

use std::sync::Arc;

use api::login_profiles::CreateLoginProfileInput;
use api::sessions::{PollDeviceSignInInput, SignInInput, StartDeviceSignInInput};
use serde_json::{Value, json};
use totp_rs::{Builder, Secret};
use types::AccessKeyId;

use super::api::{call, exposed, field, input, secret, to_json};
use super::policies::{SHARED_SESSION, TEAMS};
use super::site::{ACCOUNTS, Identity, Kind, PROVIDER, ROLES, SERVICE_USER, Site};
use crate::pipeline::caller::{Caller, Credential};
use crate::sign_in::{CreateConsoleLink, Proof};
use crate::sts::messages::{AssumeRoleInput, AssumeRoleWithWebIdentityInput};
use crate::sts::operations::{AssumeRole, GetCallerIdentity, GetSessionToken};
use crate::tests::sign_in::session::{PASSWORD, TIMES};
use crate::tests::support::world::{Signed, caller};
use crate::{SignIn, SsoCallback, SsoGrant, SsoRequest, iam};

const CALLBACK_URL: &str = "https://console.example/sign-in/callback";

macro_rules! ways {
    ($($(#[$doc:meta])* $way:ident,)+) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub(super) enum Way {
            $($(#[$doc])* $way,)+
        }

        impl Way {
            /// Each way comes after one that provides its parent credential.
            pub(super) const ALL: &[Self] = &[$(Self::$way),+];
        }
    };
}

ways! {
    AccessKey,
    Certificate,
    SessionToken,
    AssumeRole,
    PasswordLogin,
    WebIdentity,
    SsoConsole,
    SsoDevice,
    ConsolePassword,
    ConsoleKey,
    ConsoleLink,
    SwitchRole,
    StepUp,
    Enrolment,
    /// An access key that the person creates for another user.
    ServiceKey,
}

impl Way {
    pub(super) const fn needs_password(self) -> bool {
        matches!(self, Self::PasswordLogin | Self::ConsolePassword)
    }

    pub(super) const fn is_federated(self) -> bool {
        matches!(self, Self::WebIdentity | Self::SsoConsole | Self::SsoDevice)
    }
}

/// A credential in a person's hands.
#[derive(Clone)]
pub(super) struct Held {
    material: Material,
    /// The chain by which it was obtained, starting with the first credential.
    pub(super) ways: Vec<Way>,
    /// The access key or certificate that it descends from.
    source: Option<String>,
}

#[derive(Clone)]
enum Material {
    Key(Key),
    Certificate { uri: String, token: Option<String> },
    Cookie(String),
}

#[derive(Clone)]
struct Key {
    id: String,
    secret: String,
    token: Option<String>,
}

impl Key {
    fn of(credentials: &Value) -> Self {
        Self {
            id: field(credentials, "/AccessKeyId"),
            secret: field(credentials, "/SecretAccessKey"),
            token: credentials["SessionToken"].as_str().map(str::to_owned),
        }
    }
}

impl Held {
    pub(super) fn caller(&self) -> Caller {
        let credential = match self.material.clone() {
            Material::Key(Key { id, secret, token }) => {
                let id = AccessKeyId::parse(&id).unwrap();
                Credential::Signature(Arc::new(Signed { id, secret: secret.into_bytes(), token }))
            }
            Material::Certificate { uri, token: None } => Credential::Certificate(uri),
            Material::Certificate { uri, token: Some(token) } => {
                Credential::CertificateWithSession { uri, token: secret(&token) }
            }
            Material::Cookie(cookie) => Credential::Console(secret(&cookie)),
        };
        caller(credential, "us-east-1")
    }

    /// Returns the session in an STS response, in the form in which this credential's client presents it.
    fn session(&self, response: &Value) -> Material {
        let key = Key::of(&response["Credentials"]);
        match &self.material {
            Material::Certificate { uri, .. } => Material::Certificate { uri: uri.clone(), token: key.token },
            Material::Key(_) | Material::Cookie(_) => Material::Key(key),
        }
    }

    const fn is_cookie(&self) -> bool {
        matches!(self.material, Material::Cookie(_))
    }
}

impl Site {
    /// Prefers recent credentials, which have longer chains and have not expired.
    pub(super) fn pick_credential(&mut self, person: usize) -> Held {
        self.pick_parent(person, |_| true).unwrap()
    }

    /// Returns `None` if the person lacks a suitable credential, or the cluster refuses.
    pub(super) async fn obtain(&mut self, person: usize, way: Way) -> Option<Held> {
        let parent = match way {
            Way::SessionToken => Some(self.pick_parent(person, |held| held.ways.len() == 1 && !held.is_cookie())?),
            Way::AssumeRole | Way::ConsoleLink | Way::ServiceKey => {
                Some(self.pick_parent(person, |held| !held.is_cookie())?)
            }
            Way::ConsoleKey => Some(self.pick_parent(person, |held| matches!(held.material, Material::Key(_)))?),
            Way::SwitchRole | Way::StepUp | Way::Enrolment => Some(self.pick_parent(person, Held::is_cookie)?),
            _ => None,
        };
        let material = match &parent {
            Some(parent) => Box::pin(self.derive(person, way, parent)).await?,
            None => Box::pin(self.start_chain(person, way)).await?,
        };
        let source = match (way, &material) {
            (Way::AccessKey | Way::ServiceKey, Material::Key(key)) => Some(key.id.clone()),
            (Way::Certificate, Material::Certificate { uri, .. }) => Some(uri.clone()),
            _ => parent.as_ref().and_then(|parent| parent.source.clone()),
        };
        let mut ways = parent.map(|parent| parent.ways).unwrap_or_default();
        ways.push(way);
        let held = Held { material, ways, source };
        // The trail links the name of a web identity session to its subject only through the session's requests.
        if way == Way::WebIdentity {
            call!(self.world, held.caller(), read GetCallerIdentity {}).unwrap();
        }
        self.people[person].credentials.push(held.clone());
        Some(held)
    }

    /// Revokes an access key or a certificate. All that descends from it must stop working, and nothing else.
    pub(super) async fn revoke_any_credential(&mut self, person: usize) {
        let is_long_term = |held: &Held| matches!(held.ways[..], [Way::AccessKey | Way::Certificate]);
        let Some(Held { source: Some(source), ways, .. }) = self.pick_parent(person, is_long_term) else { return };
        let Identity { account, name, .. } = self.people[person].identity.clone();
        let mut working = Vec::new();
        for held in &self.people[person].credentials {
            if self.works(held).await {
                working.push(held.clone());
            }
        }

        let is_deletion = self.rng.bool();
        let root = &self.roots[account];
        let revoked = match ways[0] {
            Way::Certificate => call!(self.world, root, write iam::UnbindCertificate { certificate_uri: &source }),
            _ if is_deletion => {
                call!(self.world, root, write iam::DeleteAccessKey { user_name: name, access_key_id: &source })
            }
            _ => call!(self.world, root, write iam::UpdateAccessKey {
                user_name: name, access_key_id: &source, status: "Inactive",
            }),
        };
        // It may have been revoked before.
        if revoked.is_err() {
            return;
        }

        for held in working {
            let descends = held.source.as_ref() == Some(&source);
            if self.works(&held).await == descends {
                let problem = if descends { "survives its source" } else { "ends with another credential" };
                self.violations.push(format!("{:?} {problem}", held.ways));
            }
        }
        Box::pin(self.obtain(person, ways[0])).await;
    }

    pub(super) async fn works(&self, held: &Held) -> bool {
        call!(self.world, held.caller(), read GetCallerIdentity {}).is_ok()
    }

    fn pick_parent(&mut self, person: usize, is_suitable: impl Fn(&Held) -> bool) -> Option<Held> {
        let suitable: Vec<&Held> = self.people[person].credentials.iter().filter(|held| is_suitable(held)).collect();
        let chosen = if self.rng.bool() { suitable.last().copied() } else { self.rng.choice(suitable) };
        chosen.cloned()
    }

    async fn start_chain(&mut self, person: usize, way: Way) -> Option<Material> {
        let Identity { account, kind, name } = self.people[person].identity.clone();
        let root = self.roots[account].with_fresh_deadline();
        match way {
            Way::Certificate => {
                let uri = self.unique("spiffe://corp/laptop");
                match kind {
                    Kind::Role => call!(self.world, root, write iam::BindCertificate {
                        certificate_uri: &uri, role_name: name, role_session_name: SHARED_SESSION,
                    }),
                    _ => call!(self.world, root, write iam::BindCertificate { certificate_uri: &uri, user_name: name }),
                }
                .ok()?;
                Some(Material::Certificate { uri, token: None })
            }
            _ if kind == Kind::Role => None,
            Way::AccessKey => self.create_access_key(&root, &name).await,
            Way::PasswordLogin | Way::ConsolePassword => Box::pin(self.enter_password(person, way)).await,
            // Only the first account has a provider.
            _ if account != 0 => None,
            Way::WebIdentity => Some(Box::pin(self.present_token(person)).await),
            Way::SsoConsole => {
                let (grant, role) = Box::pin(self.sign_in_at_provider(person)).await;
                let cookie = self.world.pipeline.sign_in_with_sso(&anonymous(), &grant.token, &role, TIMES).await;
                Some(Material::Cookie(exposed(&cookie.unwrap())))
            }
            Way::SsoDevice => Some(Box::pin(self.approve_device(person)).await),
            _ => panic!("{way:?} needs a parent credential"),
        }
    }

    async fn derive(&mut self, person: usize, way: Way, parent: &Held) -> Option<Material> {
        let caller = parent.caller();
        match (way, &parent.material) {
            (Way::SessionToken, _) => Some(parent.session(&call!(self.world, caller, write GetSessionToken {}).ok()?)),
            (Way::AssumeRole, _) => Some(parent.session(&self.assume_role(person, &caller).await?)),
            (Way::SwitchRole, _) => {
                let key = Key::of(&self.assume_role(person, &caller).await?["Credentials"]);
                let method = SignIn::Role { id: key.id, secret: secret(&key.secret), token: secret(&key.token?) };
                self.sign_in(caller, method).await
            }
            (Way::ConsoleKey, Material::Key(key)) => {
                let token = secret(key.token.as_deref().unwrap_or_default());
                let method =
                    SignIn::AccessKey { id: key.id.clone(), secret: secret(&key.secret), token, code: secret("") };
                self.sign_in(anonymous(), method).await
            }
            (Way::ConsoleLink, _) => {
                let link = call!(self.world, caller, write CreateConsoleLink {}).ok()?;
                self.world.pass_seconds(2);
                self.sign_in(anonymous(), SignIn::Link(secret(&field(&link, "/Token")))).await
            }
            (Way::StepUp | Way::Enrolment, _) => {
                let serial = Box::pin(self.enable_mfa(person)).await?;
                let code = secret(&self.next_code(person));
                let proof = if way == Way::StepUp { Proof::Code(&code) } else { Proof::Enrolment(&serial) };
                let cookie = Box::pin(self.world.pipeline.step_up(&caller, proof)).await.ok()?;
                Some(Material::Cookie(exposed(&cookie)))
            }
            // This makes a removal incomplete, which exempts it from most checks, so it is rare.
            (Way::ServiceKey, _) if !self.one_in(4) => None,
            (Way::ServiceKey, _) => {
                let key = self.create_access_key(&caller, SERVICE_USER).await?;
                self.people[person].is_untraceable = true;
                Some(key)
            }
            _ => panic!("{way:?} cannot use this parent credential"),
        }
    }

    async fn create_access_key(&self, caller: &Caller, user: &str) -> Option<Material> {
        let created = call!(self.world, caller, write iam::CreateAccessKey { user_name: user }).ok()?;
        Some(Material::Key(Key::of(&created["AccessKey"])))
    }

    async fn assume_role(&mut self, person: usize, caller: &Caller) -> Option<Value> {
        let own_account = self.people[person].identity.account;
        let is_foreign = self.one_in(12);
        let role = self.pick_role(if is_foreign { 1 - own_account } else { own_account });
        let first_name = self.people[person].first_name;
        let session = self.pick(&[first_name, SHARED_SESSION]);
        let tags = Some(self.any_tags()).filter(|tags| !tags.is_empty());
        let source_identity = self.one_in(3).then(|| first_name.to_owned());
        let input = AssumeRoleInput {
            tags,
            source_identity,
            ..input!(AssumeRoleInput { role_arn: role, role_session_name: session })
        };
        let response = call!(self.world, caller, write AssumeRole, input).ok()?;
        self.people[person].is_untraceable |= is_foreign;
        Some(response)
    }

    fn pick_role(&mut self, account: usize) -> String {
        let roles: Vec<_> = ROLES.into_iter().filter(|(owner, _)| *owner == account).collect();
        Identity::new(account, Kind::Role, self.pick(&roles).1).arn()
    }

    async fn sign_in(&self, caller: Caller, method: SignIn) -> Option<Material> {
        let cookie = Box::pin(self.world.pipeline.sign_in(caller, method, TIMES)).await.ok()?;
        Some(Material::Cookie(exposed(&cookie)))
    }

    async fn enter_password(&mut self, person: usize, way: Way) -> Option<Material> {
        let Identity { account, name: user, .. } = self.people[person].identity.clone();
        if !std::mem::replace(&mut self.people[person].has_password, true) {
            let profile = input!(CreateLoginProfileInput { user_name: &user, password: secret(PASSWORD) });
            let root = self.roots[account].with_fresh_deadline();
            self.world.pipeline.create_login_profile(&root, profile).await.unwrap();
        }
        let account = ACCOUNTS[account].to_owned();
        let password = secret(PASSWORD);
        let code = secret(&self.next_code(person));
        if way == Way::ConsolePassword {
            let method = SignIn::Password { account, user, password, code, new_password: secret("") };
            return self.sign_in(anonymous(), method).await;
        }
        let input = input!(SignInInput { account: account, user_name: user, password: password, token_code: code });
        let response = self.world.pipeline.start_password_session(&anonymous(), input).await.ok()?;
        Some(Material::Key(Key::of(&to_json(&response.output)["Credentials"])))
    }

    /// Gives a user an MFA device if they have none, and returns its serial number.
    async fn enable_mfa(&mut self, person: usize) -> Option<String> {
        let Identity { account, kind: Kind::User, name } = self.people[person].identity.clone() else { return None };
        if let Some((serial, _)) = &self.people[person].mfa_device {
            return Some(serial.clone());
        }
        let root = self.roots[account].with_fresh_deadline();
        let created =
            call!(self.world, root, write iam::CreateVirtualMFADevice { virtual_mfa_device_name: &name }).unwrap();
        let serial = field(&created, "/VirtualMFADevice/SerialNumber");
        self.people[person].mfa_device = Some((serial.clone(), field(&created, "/VirtualMFADevice/Base32StringSeed")));
        let first = secret(&self.next_code(person));
        let second = secret(&self.next_code(person));
        call!(self.world, root, write iam::EnableMFADevice {
            user_name: name, serial_number: &serial, authentication_code1: first, authentication_code2: second,
        })
        .unwrap();
        Some(serial)
    }

    /// Waits for the next MFA code. Returns an empty string if the person has no device.
    fn next_code(&self, person: usize) -> String {
        let Some((_, seed)) = self.people[person].mfa_device.clone() else { return String::new() };
        self.world.pass_seconds(30);
        let codes = Builder::new().with_secret(Secret::try_from_base32(seed).unwrap()).build().unwrap();
        codes.generate(self.now().as_millis() / 1_000).to_string()
    }

    fn claims(&mut self, person: usize) -> Value {
        let now = self.now().as_millis() / 1_000;
        let team = self.pick(&TEAMS);
        let person = &self.people[person];
        json!({
            "sub": person.subject(), "preferred_username": person.first_name, "iat": now, "exp": now + 600,
            "https://aws.amazon.com/tags": {"principal_tags": {"team": [team]}},
        })
    }

    async fn present_token(&mut self, person: usize) -> Material {
        let claims = self.claims(person);
        let input = input!(AssumeRoleWithWebIdentityInput {
            role_arn: self.pick_role(0),
            role_session_name: self.people[person].first_name,
            web_identity_token: secret(&self.provider.id_token(&claims)),
        });
        let response = self.world.pipeline.assume_role_with_web_identity(&anonymous(), input).await.unwrap();
        Material::Key(Key::of(&to_json(&response.output)["Credentials"]))
    }

    /// Returns a grant and the ARN of one of its roles.
    async fn sign_in_at_provider(&mut self, person: usize) -> (SsoGrant, String) {
        let claims = self.claims(person);
        let request =
            SsoRequest { provider: PROVIDER.to_owned(), callback_url: CALLBACK_URL.to_owned(), context: String::new() };
        let redirect = self.world.pipeline.begin_sso(&anonymous(), request).await.unwrap();
        let (redirect_uri, state, code) = self.provider.authorize(&redirect.url, &claims);
        let callback = SsoCallback {
            ticket: redirect.ticket,
            path: redirect_uri.strip_prefix(CALLBACK_URL).unwrap().to_owned(),
            state,
            code: secret(&code),
            issuer: String::new(),
            error: String::new(),
            error_description: String::new(),
        };
        let grant = self.world.pipeline.complete_sso(&anonymous(), callback).await.unwrap();
        (grant, self.pick_role(0))
    }

    async fn approve_device(&mut self, person: usize) -> Material {
        let (grant, role) = Box::pin(self.sign_in_at_provider(person)).await;
        let pipeline = &self.world.pipeline;
        let device =
            pipeline.start_device_sign_in(&anonymous(), StartDeviceSignInInput::default()).await.unwrap().output;
        pipeline.approve_device(&anonymous(), &grant.token, &role, &device.user_code).await.unwrap();
        let poll = input!(PollDeviceSignInInput { device_code: device.device_code });
        let response = pipeline.poll_device_sign_in(&anonymous(), poll).await.unwrap();
        Material::Key(Key::of(&to_json(&response.output)["Credentials"]))
    }
}

fn anonymous() -> Caller {
    caller(Credential::Nothing, "us-east-1")
}
