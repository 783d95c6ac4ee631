//! Runs each of the console's policy templates through the task that its title names, with the commands' defaults.

#[path = "../../../crates/node/console/src/policy_editor/examples.rs"]
mod examples;

use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::{Value, json};
use testkit::{Cluster, Program};

use super::run::{conclave, write};
use crate::support::mfa::{Device, base32};
use crate::support::terminal::Terminal;

const ROLE: &str = "arn:aws:iam::123456789012:role/my-app";
const READ: &str = "secret get my-app/db";

#[ignore = "cluster"]
#[test]
fn every_template_does_what_its_title_says() {
    for editor in ["inline", "trust", "resource", "key"] {
        for example in examples::for_editor(editor, "123456789012", "us-east-1") {
            let cluster = Cluster::start(1).unwrap();
            write(&cluster, "secret create my-app/db", r#"{"PASSWORD": "x"}"#);
            let template = serde_json::from_str::<Value>(&example.text).unwrap().to_string();
            let task = match example.title {
                "Use KMS keys through Secrets Manager" => use_keys,
                "Require MFA, and let users enrol a device" => require_mfa,
                "Principals in this account whose policies allow it" => trust_account,
                "The same, only with MFA" => trust_with_mfa,
                "A group at an identity provider" => trust_group,
                "Let a role read the secret" => share_with_role,
                "Deny reads to everyone except one role" => reserve_for_role,
                "Let IAM policies control access" => delegate_key,
                "Also let a role decrypt secrets" => share_key,
                title => panic!("the template {title:?} has no test"),
            };
            task(&cluster, &template);
        }
    }
}

#[ignore = "cluster"]
#[test]
fn folder_grant_needs_no_template() {
    let cluster = &Cluster::start(1).unwrap();
    write(cluster, "secret create my-app/db", r#"{"PASSWORD": "x"}"#);
    let ann = Actor::user(cluster, "ann", &[]);
    write(cluster, "access grant my-app/ --to ann", "");
    ann.can(&[READ, "secret describe my-app/db", "run --secret my-app/db -- true", "run --path my-app/ -- true"]);
    ann.cannot(&["secret get other", "secret put my-app/db", "secret list other"]);

    write(cluster, "secret create other", "x");
    assert!(ann.command("secret list").run().unwrap().stderr.contains("limited"));
    assert!(ann.command("secret get my-app/bd").run().unwrap().stderr.contains("similar names: my-app/db"));
    let found = ann.command("secret list --accessible").run().unwrap();
    assert!(found.stdout == "my-app/db\n" && found.stderr.is_empty(), "{found:?}");
    let hidden = ann.command("secret list other --accessible").run().unwrap();
    assert_eq!(hidden.success().unwrap(), "");
    let listed = ann.command("secret list --accessible -o json").run().unwrap().json().unwrap();
    assert_eq!(listed, conclave(cluster, "secret list my-app/ -o json").run().unwrap().json().unwrap());

    write(cluster, "secret create shared/db --tag team=a", r#"{"PASSWORD": "x"}"#);
    write(cluster, "access grant shared/db --to ann", "");
    for (line, is_partial) in [
        ("secret list my-app/", false),
        ("secret list my-app/d", false),
        ("secret diff my-app/ my-app/", false),
        ("run --path my-app -- true", false),
        ("export my-app/", false),
        ("export shared/db", false),
        ("secret list my-app", true),
        ("secret list shared/", true),
        ("run --path shared -- true", true),
        ("export shared/", true),
    ] {
        let output = ann.command(line).run().unwrap();
        assert_eq!((output.code, output.stderr.contains("limited")), (Some(0), is_partial), "{line}: {output:?}");
    }

    write(cluster, "access grant my-app/ --to ann --write", "");
    let refused = ann.command("secret copy shared/db my-app/copy").run().unwrap();
    assert!(refused.stderr.contains("hint: grants do not cover tags"), "{refused:?}");
}

fn use_keys(cluster: &Cluster, template: &str) {
    let key = secret_with_key(cluster, "", "");
    let ann = Actor::user(cluster, "ann", &[template, &allow("secretsmanager:*")]);
    ann.can(&[&format!("secret create new --kms-key-id {key}"), "secret put keyed", "secret get keyed"]);
    Actor::user(cluster, "bob", &[&allow("secretsmanager:*")]).cannot(&["secret get keyed"]);
}

fn require_mfa(cluster: &Cluster, template: &str) {
    let ann = Actor::user(cluster, "ann", &[template, &allow("secretsmanager:*")]);
    let device = ann.enrol("").unwrap();
    ann.cannot(&[READ]);
    let user = conclave(cluster, "iam get-user --user-name ann -o json").run().unwrap().json().unwrap();
    let spare = format!(" --device-name ann-spare-{}", user["User"]["UserId"].as_str().unwrap());
    assert!(ann.enrol(&spare).is_none());
    let session =
        ann.session(&format!("sts get-session-token --serial-number {} --token-code {}", device.serial, device.code()));
    session.can(&[READ]);
    assert!(session.enrol(&spare).is_some());
    session.cannot(&["iam mfa enable --device-name ann-lee"]);
}

fn trust_account(cluster: &Cluster, template: &str) {
    let assume = create_role(cluster, template);
    Actor::user(cluster, "ann", &[&allow("sts:AssumeRole")]).can(&[&assume]);
    Actor::user(cluster, "bob", &[]).cannot(&[&assume]);
}

fn trust_with_mfa(cluster: &Cluster, template: &str) {
    let assume = create_role(cluster, template);
    let ann = Actor::user(cluster, "ann", &[&allow("*")]);
    let device = ann.enrol("").unwrap();
    ann.cannot(&[&assume]);
    ann.session(&format!("{assume} --serial-number {} --token-code {}", device.serial, device.code())).can(&["whoami"]);
}

fn trust_group(cluster: &Cluster, template: &str) {
    const ISSUER: &str = "https://idp.example.com";
    let key = Ed25519KeyPair::generate().unwrap();
    let jwk = json!({"kty": "OKP", "kid": "1", "crv": "Ed25519", "x": URL_SAFE_NO_PAD.encode(key.public_key())});
    std::fs::write(cluster.dir().join("jwks"), jwk.to_string()).unwrap();
    write(cluster, &format!("iam oidc-provider create --url {ISSUER} --client-id app --jwks jwks"), "");
    create_role(cluster, template);
    for (group, code) in [("my-group", 0), ("other", 1)] {
        let now = Device::step() * 30;
        let claims =
            json!({"iss": ISSUER, "sub": "ann", "aud": "app", "iat": now, "exp": now + 600, "groups": [group]});
        let signed =
            [json!({"alg": "EdDSA", "kid": "1"}), claims].map(|it| URL_SAFE_NO_PAD.encode(it.to_string())).join(".");
        let token = format!("{signed}.{}", URL_SAFE_NO_PAD.encode(key.sign(signed.as_bytes())));
        std::fs::write(cluster.dir().join("token"), token).unwrap();
        let assume = conclave(cluster, "sts assume-role-with-web-identity --role-session-name ann");
        let output = assume.args(["--role-arn", ROLE, "--web-identity-token-file", "token"]).run().unwrap();
        assert_eq!(output.code, Some(code), "{}", output.stderr);
    }
}

fn share_with_role(cluster: &Cluster, template: &str) {
    let role = Actor::role(cluster, "secretsmanager:ListSecrets");
    role.cannot(&[READ]);
    write(cluster, "secret policy put my-app/db --block-public-policy", template);
    role.can(&[READ, "run --secret my-app/db -- true"]);
}

fn reserve_for_role(cluster: &Cluster, template: &str) {
    let role = Actor::role(cluster, "secretsmanager:*");
    write(cluster, "secret policy put my-app/db --block-public-policy", template);
    role.can(&[READ]);
    Actor::user(cluster, "ann", &[&allow("*")]).cannot(&[READ]);
}

fn delegate_key(cluster: &Cluster, template: &str) {
    secret_with_key(cluster, " --policy-file -", template);
    Actor::user(cluster, "ann", &[&allow("*")]).can(&["secret get keyed"]);
    Actor::role(cluster, "secretsmanager:*").cannot(&["secret get keyed"]);
}

fn share_key(cluster: &Cluster, template: &str) {
    let role = Actor::role(cluster, "secretsmanager:*");
    secret_with_key(cluster, " --policy-file -", template);
    role.can(&["secret get keyed"]);
    role.cannot(&["secret put keyed"]);
}

fn allow(action: &str) -> String {
    json!({"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": action, "Resource": "*"}}).to_string()
}

/// Returns the command that assumes the role.
fn create_role(cluster: &Cluster, trust: &str) -> String {
    write(cluster, &format!("iam create-role my-app --assume-role-policy-document {trust}"), "");
    format!("sts assume-role --role-arn {ROLE} --role-session-name test")
}

/// Creates the secret `keyed` under a new key, and returns the key's ID.
fn secret_with_key(cluster: &Cluster, options: &str, input: &str) -> String {
    let key = conclave(cluster, &format!("key create -o json{options}")).stdin(input).run().unwrap().json().unwrap();
    let key = key["KeyMetadata"]["KeyId"].as_str().unwrap();
    write(cluster, &format!("secret create keyed --kms-key-id {key}"), "value");
    key.to_owned()
}

/// The holder of an access key or a session.
struct Actor<'a> {
    cluster: &'a Cluster,
    credentials: Value,
}

impl<'a> Actor<'a> {
    fn user(cluster: &'a Cluster, name: &str, policies: &[&str]) -> Self {
        write(cluster, &format!("iam create-user {name} --path /staff/"), "");
        for (number, policy) in policies.iter().enumerate() {
            write(cluster, &format!("iam put-user-policy {name} p{number} --policy-document {policy}"), "");
        }
        let key = conclave(cluster, &format!("iam create-access-key --user-name {name} -o json")).run().unwrap();
        Self { cluster, credentials: key.json().unwrap()["AccessKey"].take() }
    }

    fn role(cluster: &'a Cluster, action: &str) -> Self {
        let trust = json!({"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"AWS": "123456789012"}});
        let assume = create_role(cluster, &json!({"Version": "2012-10-17", "Statement": trust}).to_string());
        write(cluster, &format!("iam put-role-policy my-app own --policy-document {}", allow(action)), "");
        Self::user(cluster, "deployer", &[&allow("sts:AssumeRole")]).session(&assume)
    }

    fn command(&self, line: &str) -> Program {
        let field = |name: &str| self.credentials[name].as_str().unwrap_or_default();
        conclave(self.cluster, line).envs([
            ("AWS_ACCESS_KEY_ID", field("AccessKeyId")),
            ("AWS_SECRET_ACCESS_KEY", field("SecretAccessKey")),
            ("AWS_SESSION_TOKEN", field("SessionToken")),
            ("CONCLAVE_CERT", ""),
            ("CONCLAVE_KEY", ""),
        ])
    }

    fn session(&self, line: &str) -> Self {
        let output = self.command(line).args(["-o", "json"]).run().unwrap();
        Self { cluster: self.cluster, credentials: output.json().unwrap()["Credentials"].take() }
    }

    /// Returns `None` if the enrolment fails.
    fn enrol(&self, options: &str) -> Option<Device> {
        let mut terminal = Terminal::start(&self.command(&format!("iam mfa enable{options}")));
        terminal.wait_for_text("MFA code (hidden)");
        let screen = terminal.screen();
        let seed = screen.split_once("manual entry: ").unwrap().1.split_whitespace().next().unwrap();
        let device = Device { serial: "arn:aws:iam::123456789012:mfa/ann".to_owned(), seed: base32(seed.as_bytes()) };
        let step = Device::step();
        terminal.type_text(&format!("{}\n", device.code_at(step - 1)));
        terminal.wait_for_text("Next MFA code");
        terminal.type_text(&format!("{}\n", device.code_at(step)));
        (terminal.wait_for_exit().0 == Some(0)).then_some(device)
    }

    #[track_caller]
    fn can(&self, lines: &[&str]) {
        for line in lines {
            let output = self.command(line).stdin("value").run().unwrap();
            assert_eq!(output.code, Some(0), "{line}: {}", output.stderr);
        }
    }

    #[track_caller]
    fn cannot(&self, lines: &[&str]) {
        for line in lines {
            let output = self.command(line).stdin("value").run().unwrap();
            assert!(output.stderr.contains("AccessDenied"), "{line}: {}", output.stderr);
        }
    }
}
