//! The identities that a group of test cases shares. Issues each kind of credential, and applies each revocation.

use std::fs;
use std::sync::Arc;
use std::time::SystemTime;

use base64::Engine as _;
use client::Client;
use client::accounts::{CloseAccountRequest, CreateAccountRequest};
use client::console::CreateConsoleLinkRequest;
use client::identity::{BindCertificateRequest, UnbindCertificateRequest};
use client::join_tokens::CreateJoinTokenRequest;
use client::sessions::{
    AssumeRoleRequest, CreateOidcProviderRequest, Credentials, GetSessionTokenRequest, PollDeviceSignInRequest,
    RevokeRoleSessionsRequest, RevokeSubjectSessionsRequest, RevokeUserSessionsRequest, SignInRequest, SignOutRequest,
    StartDeviceSignInRequest, UpdateOidcProviderSignInRequest,
};
use net::pki::{CertificateAuthority, PrivateKeyPem};
use serde_json::json;
use state::{CredentialKind as Kind, Revocation};
use testkit::Cluster;
use testkit::signed_client::AwsResponse;

use super::Group;
use super::manual::ROLE_SESSIONS;
use super::node::{Credential, Key, Node};
use super::provider::{AUDIENCE, Provider, SUBJECT};
use crate::support::mfa::{Device, base32};

const FIRST_ACCOUNT: &str = "123456789012";
const PASSWORD: &str = "correct horse";
const POLICY: (&str, &str) = ("PolicyArn", "arn:aws:iam::aws:policy/AdministratorAccess");

/// A user, a role and an identity provider that share one name. Only those that the cases need are created.
pub(super) struct Subject {
    name: String,
    account: String,
    /// The root key of the account.
    root: Key,
    /// The root key of the first account.
    operator: Key,
    key: Option<Key>,
    device: Option<Device>,
    /// Whether the credentials are root's instead of the user's.
    is_root: bool,
    provider: Arc<Provider>,
    /// The stored credential that the chains start with.
    stored: Option<Credential>,
}

impl Subject {
    /// Creates everything that a group's chains need in the replicated state. They must start with the same kind.
    pub(super) async fn create(
        cluster: &Cluster,
        node: &Node,
        provider: Arc<Provider>,
        number: usize,
        group: &Group,
    ) -> Self {
        let kinds = group.chains.concat();
        let is_root = group.is_root;
        let [id, secret] = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"].map(|name| cluster.variable(name).unwrap());
        let operator = Key { id: id.to_owned(), secret: secret.to_owned(), token: None };
        let name = format!("case{number}");
        let account = FIRST_ACCOUNT.to_owned();
        let root = operator.clone();
        let has_password = kinds.contains(&Kind::Password) || kinds.contains(&Kind::PasswordSession);
        let mut subject =
            Self { name, account, root, operator, key: None, device: None, is_root, provider, stored: None };
        if is_root || group.revocation == Some(Revocation::CloseAccount) {
            let request = CreateAccountRequest { name: subject.name.clone(), account_id: None };
            let tenant = subject.as_operator(node).accounts().create_account(request).await.unwrap();
            subject.account.clone_from(&tenant.account_id);
            subject.root =
                Key { id: tenant.access_key_id.clone(), secret: tenant.secret_access_key.clone(), token: None };
        }
        if is_root {
            subject.stored = Some(subject.create_stored(cluster, node, kinds[0]).await);
            return subject;
        }
        subject.on_user(node, "CreateUser", &[]).await;
        subject.on_user(node, "AttachUserPolicy", &[POLICY]).await;
        if has_password {
            subject.on_user(node, "CreateLoginProfile", &[("Password", PASSWORD)]).await;
        }
        // A user session needs MFA to sign in to the console.
        if kinds.contains(&Kind::MfaDevice) || kinds.contains(&Kind::UserSession) {
            let device = subject.create_device(node).await;
            subject.enable_device(node, &device).await;
            subject.device = Some(device);
        } else if kinds.contains(&Kind::SteppedUpSession) {
            // The device is enabled after the sign-in, which would otherwise use up its only valid code.
            subject.device = Some(subject.create_device(node).await);
        }
        subject.stored = Some(subject.create_stored(cluster, node, kinds[0]).await);
        let is_federated = matches!(kinds[0], Kind::WebIdentityToken | Kind::SsoIdentity);
        if is_federated || kinds.iter().any(|kind| ROLE_SESSIONS.contains(kind)) {
            subject.create_role(node, is_federated).await;
        }
        subject
    }

    async fn create_stored(&mut self, cluster: &Cluster, node: &Node, kind: Kind) -> Credential {
        match kind {
            Kind::AccessKey => Credential::Key(self.create_key(node).await),
            Kind::MfaDevice => Credential::Code(self.create_key(node).await, self.device.clone().unwrap()),
            Kind::Password => {
                let account = self.account.clone();
                let user = self.name.clone();
                Credential::Password { account, user, password: PASSWORD.to_owned() }
            }
            Kind::Certificate => self.create_certificate(cluster, node).await,
            Kind::WebIdentityToken => {
                self.create_provider(node).await;
                Credential::WebToken { role: self.arn("role"), token: self.provider.token(&self.name, None) }
            }
            Kind::SsoIdentity => {
                self.create_provider(node).await;
                self.configure_sso(node, Some(AUDIENCE)).await;
                Credential::SsoLogin { provider: self.provider_arn() }
            }
            _ => panic!("the test cannot create a stored {kind:?}"),
        }
    }

    /// Derives the last credential of each chain. Chains share the credentials of a common prefix, except single-use ones.
    pub(super) async fn issue(&self, node: &Node, chains: &[Vec<Kind>]) -> Vec<Credential> {
        let mut derived = Vec::<(&[Kind], Credential)>::new();
        let mut issued = Vec::new();
        for chain in chains {
            let known = derived.iter().filter(|(prefix, _)| chain.starts_with(prefix));
            let (start, mut credential) = match known.max_by_key(|(prefix, _)| prefix.len()) {
                Some((prefix, credential)) => (prefix.len(), credential.clone()),
                None => (0, self.stored.clone().unwrap()),
            };
            for (at, kind) in chain.iter().enumerate().skip(start) {
                let is_in_role =
                    chain[0] == Kind::SsoIdentity || chain[..at].iter().any(|it| ROLE_SESSIONS.contains(it));
                let role = if is_in_role { self.second_role() } else { self.name.clone() };
                credential = self.derive(node, *kind, role, credential, chain).await;
                if !credential.is_single_use() {
                    derived.push((&chain[..=at], credential.clone()));
                }
            }
            issued.push(credential);
        }
        issued
    }

    async fn derive(&self, node: &Node, kind: Kind, role: String, source: Credential, chain: &[Kind]) -> Credential {
        match kind {
            Kind::AccessKey
            | Kind::Password
            | Kind::Certificate
            | Kind::MfaDevice
            | Kind::WebIdentityToken
            | Kind::SsoIdentity => source,
            Kind::UserSession => {
                let (serial_number, token_code) = self.device.as_ref().map(|it| (it.serial.clone(), it.code())).unzip();
                let request = GetSessionTokenRequest { serial_number, token_code, duration_seconds: None };
                temporary(node.client(&source).sessions().get_session_token(request).await.unwrap().credentials)
            }
            Kind::RoleSession => {
                let role_arn = format!("arn:aws:iam::{}:role/{role}", self.account);
                let role_session_name = self.name.clone();
                let request = AssumeRoleRequest { role_arn, role_session_name, ..Default::default() };
                temporary(node.client(&source).sessions().assume_role(request).await.unwrap().credentials)
            }
            Kind::WebIdentitySession => {
                let Credential::WebToken { role, token } = source else { panic!("not a web identity token") };
                Credential::Key(key_in(&node.assume_with_web_identity(&role, &token).await))
            }
            Kind::PasswordSession => {
                let device = self.device.as_ref().filter(|_| !chain.contains(&Kind::SteppedUpSession));
                let request = SignInRequest {
                    account: Some(self.account.clone()),
                    user_name: self.name.clone(),
                    password: PASSWORD.to_owned(),
                    token_code: device.map(Device::code),
                    new_password: None,
                    duration_seconds: None,
                };
                temporary(node.anonymous().sessions().sign_in(request).await.unwrap().credentials)
            }
            Kind::SsoSession => {
                let client = node.anonymous();
                let started =
                    client.sessions().start_device_sign_in(StartDeviceSignInRequest::default()).await.unwrap();
                node.approve_device(&self.provider_arn(), &self.arn("role"), &started.user_code).await;
                let request = PollDeviceSignInRequest { device_code: started.device_code.clone() };
                temporary(client.sessions().poll_device_sign_in(request).await.unwrap().credentials)
            }
            Kind::ConsoleLink => {
                let link = node.client(&source).console().create_console_link(CreateConsoleLinkRequest {}).await;
                Credential::Link(link.unwrap().token.clone())
            }
            Kind::ConsoleSession => Credential::Cookie(node.sign_in(&source).await.unwrap()),
            Kind::SteppedUpSession => {
                let first = node.sign_in(&source).await.unwrap();
                let device = self.device.as_ref().unwrap();
                self.enable_device(node, device).await;
                let (_, second) =
                    node.request("POST /mfa", &first, &[("do", "verify"), ("code", &device.code())]).await;
                assert!(!node.accepts(&Credential::Cookie(first)).await, "{chain:?} keeps its first cookie");
                Credential::Cookie(second.unwrap())
            }
            Kind::JoinToken => {
                let request = CreateJoinTokenRequest { hosts: vec!["127.0.0.1".to_owned()], ..Default::default() };
                Credential::JoinToken(
                    node.client(&source).join_tokens().create_join_token(request).await.unwrap().token.clone(),
                )
            }
            Kind::SwitchedRole => {
                let Credential::Cookie(cookie) = source else { panic!("not a console session") };
                let (_, switched) = node.request("POST /me", &cookie, &[("do", "role"), ("role", &role)]).await;
                Credential::Cookie(switched.unwrap())
            }
        }
    }

    /// Applies a revocation. Signing out acts on `credential`; every other revocation acts on the subject's identities.
    pub(super) async fn revoke(&self, node: &Node, revocation: Revocation, credential: &Credential) {
        let name = self.name.clone();
        let provider = self.provider_arn();
        let provider = ("OpenIDConnectProviderArn", provider.as_str());
        match revocation {
            Revocation::DeactivateAccessKey => {
                let parameters = [("AccessKeyId", &*self.key.as_ref().unwrap().id), ("Status", "Inactive")];
                self.on_user(node, "UpdateAccessKey", &parameters).await;
            }
            Revocation::DeleteAccessKey => self.delete_key(node).await,
            Revocation::ChangePassword => {
                self.on_user(node, "UpdateLoginProfile", &[("Password", "another password")]).await;
            }
            Revocation::DeletePassword => self.delete_password(node).await,
            Revocation::UnbindCertificate => self.unbind(node).await,
            Revocation::DeactivateMfaDevice => self.deactivate_device(node).await,
            Revocation::RemoveClientId => {
                self.iam(node, "RemoveClientIDFromOpenIDConnectProvider", &[provider, ("ClientID", AUDIENCE)]).await;
            }
            Revocation::DeleteIdentityProvider => {
                drop(self.iam(node, "DeleteOpenIDConnectProvider", &[provider]).await)
            }
            Revocation::DisableSso => self.configure_sso(node, None).await,
            Revocation::RevokeSubjectSessions => {
                let open_id_connect_provider_arn = self.provider_arn();
                let subject = SUBJECT.to_owned();
                let request = RevokeSubjectSessionsRequest { open_id_connect_provider_arn, subject };
                self.as_root(node).sessions().revoke_subject_sessions(request).await.unwrap();
            }
            Revocation::RevokeUserSessions => {
                let request = RevokeUserSessionsRequest { user_name: name };
                self.as_root(node).sessions().revoke_user_sessions(request).await.unwrap();
            }
            Revocation::RevokeRoleSessions => {
                let request = RevokeRoleSessionsRequest { role_name: name };
                self.as_root(node).sessions().revoke_role_sessions(request).await.unwrap();
            }
            Revocation::DeleteUser => {
                self.delete_key(node).await;
                self.delete_password(node).await;
                self.unbind(node).await;
                self.deactivate_device(node).await;
                self.on_user(node, "DetachUserPolicy", &[POLICY]).await;
                self.on_user(node, "DeleteUser", &[]).await;
            }
            Revocation::DeleteRole => {
                self.iam(node, "DetachRolePolicy", &[("RoleName", &name), POLICY]).await;
                self.iam(node, "DeleteRole", &[("RoleName", &name)]).await;
            }
            Revocation::SignOut => match credential {
                Credential::Cookie(cookie) => assert_eq!(node.request("POST /sign-out", cookie, &[]).await.0, 303),
                Credential::Key(_) => {
                    node.client(credential).sessions().sign_out(SignOutRequest {}).await.unwrap();
                }
                link => assert!(node.sign_in(link).await.is_some()),
            },
            Revocation::CloseAccount => self.close_account(node).await,
        }
    }

    async fn create_key(&mut self, node: &Node) -> Key {
        let key = key_in(&self.on_user(node, "CreateAccessKey", &[]).await);
        self.key.insert(key).clone()
    }

    async fn create_device(&self, node: &Node) -> Device {
        let created = self.iam(node, "CreateVirtualMFADevice", &[("VirtualMFADeviceName", &self.name)]).await;
        let seed = base64::engine::general_purpose::STANDARD.decode(created.element("Base32StringSeed").unwrap());
        Device { serial: created.element("SerialNumber").unwrap().to_owned(), seed: base32(&seed.unwrap()) }
    }

    async fn enable_device(&self, node: &Node, device: &Device) {
        let step = Device::step();
        let [first, second] = [step - 1, step].map(|step| device.code_at(step));
        let parameters =
            [("SerialNumber", &*device.serial), ("AuthenticationCode1", &first), ("AuthenticationCode2", &second)];
        self.on_user(node, "EnableMFADevice", &parameters).await;
    }

    async fn create_certificate(&self, cluster: &Cluster, node: &Node) -> Credential {
        let read = |name: &str| fs::read_to_string(cluster.dir().join("operator").join(name)).unwrap();
        let authority =
            CertificateAuthority::from_pem(&read("client-ca.pem"), PrivateKeyPem::new(read("client-ca.key")));
        let issued = authority.unwrap().issue_client(&self.uri(), "client", SystemTime::now()).unwrap();
        let user_name = (!self.is_root).then(|| self.name.clone());
        let request = BindCertificateRequest { certificate_uri: self.uri(), user_name, ..Default::default() };
        self.as_root(node).identity().bind_certificate(request).await.unwrap();
        Credential::Certificate { certificate: issued.certificate, key: issued.key.expose_secret().to_owned() }
    }

    /// Registers a provider with static keys, so that nodes connect to it only for single sign-on.
    async fn create_provider(&self, node: &Node) {
        let request = CreateOidcProviderRequest {
            url: format!("https://{}", self.issuer()),
            token_issuer: Some(self.provider.issuer(&self.name)),
            client_id_list: vec![AUDIENCE.to_owned()],
            keys: Some(self.provider.jwks()),
            authorities: Some(self.provider.ca.clone()),
            ..Default::default()
        };
        self.as_root(node).oidc_providers().create_oidc_provider(request).await.unwrap();
    }

    async fn configure_sso(&self, node: &Node, client_id: Option<&str>) {
        let mut request = UpdateOidcProviderSignInRequest::default();
        request.open_id_connect_provider_arn = self.provider_arn();
        request.client_id = client_id.map(str::to_owned);
        self.as_root(node).oidc_providers().update_oidc_provider_sign_in(request).await.unwrap();
    }

    async fn create_role(&self, node: &Node, is_federated: bool) {
        let mut statements = vec![json!({"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"AWS": "*"}})];
        self.create_role_named(node, &self.second_role(), &statements).await;
        statements.extend(is_federated.then(|| {
            json!({
                "Effect": "Allow", "Action": "sts:AssumeRoleWithWebIdentity",
                "Principal": {"Federated": self.provider_arn()},
                "Condition": {"StringEquals": {format!("{}:sub", self.issuer()): SUBJECT}},
            })
        }));
        self.create_role_named(node, &self.name, &statements).await;
    }

    async fn create_role_named(&self, node: &Node, name: &str, statements: &[serde_json::Value]) {
        let trust = json!({"Version": "2012-10-17", "Statement": statements}).to_string();
        self.iam(node, "CreateRole", &[("RoleName", name), ("AssumeRolePolicyDocument", &trust)]).await;
        self.iam(node, "AttachRolePolicy", &[("RoleName", name), POLICY]).await;
    }

    /// Returns the name of the role that a chain assumes after the subject's own. No case revokes it.
    fn second_role(&self) -> String {
        format!("{}-second", self.name)
    }

    async fn delete_key(&self, node: &Node) {
        if let Some(key) = &self.key {
            self.on_user(node, "DeleteAccessKey", &[("AccessKeyId", &key.id)]).await;
        }
    }

    async fn delete_password(&self, node: &Node) {
        let response = node.signed_by(&self.root).iam("DeleteLoginProfile", &[("UserName", &self.name)]).await.unwrap();
        assert!(response.status.is_success() || response.body.contains("NoSuchEntity"), "{}", response.body);
    }

    async fn unbind(&self, node: &Node) {
        if matches!(self.stored, Some(Credential::Certificate { .. })) {
            let request = UnbindCertificateRequest { certificate_uri: self.uri() };
            self.as_root(node).identity().unbind_certificate(request).await.unwrap();
        }
    }

    async fn deactivate_device(&self, node: &Node) {
        if let Some(device) = &self.device {
            self.on_user(node, "DeactivateMFADevice", &[("SerialNumber", &device.serial)]).await;
        }
    }

    async fn close_account(&self, node: &Node) {
        let request = CloseAccountRequest { account_id: self.account.clone(), window_in_days: None };
        self.as_operator(node).accounts().close_account(request).await.unwrap();
    }

    async fn iam(&self, node: &Node, action: &str, parameters: &[(&str, &str)]) -> AwsResponse {
        let response = node.signed_by(&self.root).iam(action, parameters).await.unwrap();
        assert!(response.status.is_success(), "{action}: {}", response.body);
        response
    }

    async fn on_user(&self, node: &Node, action: &str, parameters: &[(&str, &str)]) -> AwsResponse {
        let user = (!self.is_root).then_some(("UserName", &*self.name));
        self.iam(node, action, &[user.as_slice(), parameters].concat()).await
    }

    fn as_root(&self, node: &Node) -> Client {
        node.client(&Credential::Key(self.root.clone()))
    }

    fn as_operator(&self, node: &Node) -> Client {
        node.client(&Credential::Key(self.operator.clone()))
    }

    fn arn(&self, kind: &str) -> String {
        format!("arn:aws:iam::{}:{kind}/{}", self.account, self.name)
    }

    fn issuer(&self) -> String {
        format!("{}.invalid", self.name)
    }

    fn provider_arn(&self) -> String {
        format!("{}.invalid", self.arn("oidc-provider"))
    }

    fn uri(&self) -> String {
        format!("spiffe://test/{}/{}", self.account, self.name)
    }
}

fn key_in(response: &AwsResponse) -> Key {
    let [id, secret] = ["AccessKeyId", "SecretAccessKey"].map(|name| response.element(name).unwrap().to_owned());
    Key { id, secret, token: response.element("SessionToken").ok().map(str::to_owned) }
}

fn temporary(credentials: Option<Credentials>) -> Credential {
    let Credentials { access_key_id, secret_access_key, session_token, .. } = &credentials.unwrap();
    Credential::Key(Key {
        id: access_key_id.clone(),
        secret: secret_access_key.clone(),
        token: Some(session_token.clone()),
    })
}
