//! People, services and jobs work with what `conclave access` prints, until they are removed.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::time::{SystemTime, UNIX_EPOCH};

use serde_json::{Value, json};
use testkit::{Canary, Cluster, Program};

use super::run::write;
use crate::support::token_signer::TokenSigner;

const ISSUER: &str = "https://gitlab.example.com";
const ASSUME_ROLE: &str = "login --role-arn arn:aws:iam::123456789012:role/oncall";
const OWN_PASSWORD: &str = "a password of her own";

#[ignore = "cluster"]
#[test]
fn identities_work_until_they_are_removed() {
    let cluster = Cluster::start_with(1, &[]).unwrap();
    for name in ["dev/kept", "dev/changed", "dev/moved", "dev/unread", "prod/shop", "prod/other"] {
        write(&cluster, &format!("secret create {name}"), name);
    }
    let added = Shell::root(&cluster).json("access add-person olga --operator");
    assert!(added["ca_file"].as_str().unwrap().ends_with("/ca.pem"), "{}", added["ca_file"]);
    let trust = r#"{"Statement":{"Effect":"Allow","Principal":{"AWS":"*"},"Action":"sts:AssumeRole"}}"#;
    write(&cluster, &format!("iam create-role oncall --assume-role-policy-document {trust}"), "");
    let admin = Shell::of_service(&cluster, &Shell::root(&cluster), "admin", "");
    write(&cluster, "iam attach-user-policy admin IAMFullAccess", "");
    admin.json("access grant prod/ --to oncall");

    let secret_key = deleted_key_ends_role_session(&cluster, &admin);
    let password = departure_lists_unchanged_secrets(&cluster, &admin);
    group_removal_names_role_sessions(&cluster, &admin);
    certificate_does_not_pass_to_namesake(&cluster, &admin);
    lost_operator_certificate_stays_revoked(&cluster, &admin);
    job_needs_its_subject(&cluster, &admin);

    let canary = Canary::new([("password", &password), ("access key", &secret_key)]).unwrap();
    let trail = cluster.dir().join("trail.json");
    fs::write(&trail, Shell::root(&cluster).json("audit lookup --max-items 1000").to_string()).unwrap();
    let node = cluster.node(1).unwrap();
    assert!(canary.scan([trail, node.data_dir, node.log]).unwrap().findings.is_empty());
}

/// Returns the service's secret access key.
fn deleted_key_ends_role_session(cluster: &Cluster, admin: &Shell) -> String {
    let service = Shell::of_service(cluster, admin, "batch", "");
    service.json(ASSUME_ROLE);
    assert!(service.can_read("prod/other"));
    let env = fs::read_to_string(cluster.dir().join("batch/env")).unwrap();
    let variable = |name| env.lines().find_map(|line| line.strip_prefix(name)).unwrap().to_owned();
    assert!(admin.fails("iam delete-user batch").contains("DeleteConflict"));
    admin.json(&format!("iam delete-access-key {} --user-name batch", variable("AWS_ACCESS_KEY_ID=")));
    assert!(!service.can_read("prod/other"));
    admin.json("iam delete-user batch");
    variable("AWS_SECRET_ACCESS_KEY=")
}

/// Returns the one-time password.
fn departure_lists_unchanged_secrets(cluster: &Cluster, admin: &Shell) -> String {
    admin.fails("access add-person anna --group developers --group not/valid");
    admin.fails("iam get-group developers");
    let added = admin.text("access add-person anna --group developers");
    admin.json("access grant dev/ --to developers --write");
    let grants = admin.json("access list");
    assert_eq!(grants["grants"][0], json!({ "path": "dev/", "identity": "group/developers", "access": "write" }));
    let printed = |prefix| added.lines().find_map(|line| line.strip_prefix(prefix)).unwrap();
    let password = printed("One-time password: ");
    let login = printed("  conclave ");
    write(cluster, "secret put dev/changed", r#"{"PASSWORD":"known"}"#);
    let anna = Shell::empty(cluster, "anna");
    anna.command(login).stdin(format!("{password}\n{OWN_PASSWORD}\n")).run().unwrap().success().unwrap();
    assert!(anna.can_read("dev/kept") && anna.can_read("dev/changed") && !anna.can_read("prod/other"));
    assert!(anna.can_read("dev/moved"));
    anna.command("secret create dev/written").stdin("known").run().unwrap().success().unwrap();
    anna.command(&format!("{ASSUME_ROLE} --cluster default")).stdin(OWN_PASSWORD).run().unwrap().success().unwrap();
    assert!(anna.can_read("prod/shop"));
    write(cluster, "secret set dev/changed LOG_LEVEL", "debug");
    write(cluster, "secret delete dev/moved --force-delete-without-recovery --yes", "");
    admin.json("iam update-user anna --new-user-name anne");

    assert!(admin.fails("access remove anne").contains("--yes"));
    // This administrator may not search the audit trail.
    assert_eq!(admin.json_with_code("access remove anne --yes", 6)["complete"], false);
    assert!(!anna.can_read("prod/shop"));
    let report = Shell::root(cluster).json("access remove anne --yes");
    let names = |list| report[list].as_array().unwrap().iter().map(|secret| &secret["name"]).collect::<Vec<_>>();
    assert_eq!(names("secrets_to_change"), ["dev/changed", "dev/kept", "dev/written", "prod/shop"]);
    assert_eq!(report["complete"], true);
    // The new version still has the password that she has read.
    let text = Shell::root(cluster).text("access remove anne --yes");
    assert!(text.contains("\ndev/changed ") && !text.contains("dev/unread"), "{text}");
    assert!(text.contains("\ndev/moved (deleted) "), "{text}");
    assert_eq!(names("secrets_to_review"), ["dev/moved"]);
    assert_eq!(report["secrets_to_change"][0]["known_keys"], json!(["PASSWORD"]));
    password.to_owned()
}

fn group_removal_names_role_sessions(cluster: &Cluster, admin: &Shell) {
    let member = Shell::of_service(cluster, admin, "member", "");
    admin.json("iam add-user-to-group member developers");
    member.json(ASSUME_ROLE);

    let report = Shell::root(cluster).json_with_code("access remove developers --yes", 1);
    let [session] = &report["surviving_sessions"].as_array().unwrap()[..] else { panic!("{report}") };
    assert!(session["arn"].as_str().unwrap().contains(":assumed-role/oncall/"), "{session}");
    assert_eq!(session["user"], "member");
    assert!(member.can_read("prod/other"));
}

fn certificate_does_not_pass_to_namesake(cluster: &Cluster, admin: &Shell) {
    admin.fails("access add-service shop --out shop --operator-dir missing");
    assert!(!cluster.dir().join("shop").exists());
    let shop = Shell::of_service(cluster, admin, "shop", "--operator-dir operator");
    admin.json("access grant prod/shop --to shop");
    assert!(shop.can_read("prod/shop"));
    assert!(
        admin.fails("access revoke prod/ --from shop").contains("conclave access revoke prod/shop --from user/shop")
    );
    admin.json_with_code("access remove shop --yes", 6);
    admin.json("access add-service shop --out successor --operator-dir operator --installed-at /etc/shop");
    admin.json("access grant prod/shop --to shop");
    assert!(!shop.can_read("prod/shop"));
    let env = fs::read_to_string(cluster.dir().join("successor/env")).unwrap();
    assert!(env.contains("CONCLAVE_KEY=/etc/shop/client.key\n") && !env.contains("successor"), "{env}");
}

fn lost_operator_certificate_stays_revoked(cluster: &Cluster, admin: &Shell) {
    let root = Shell::root(cluster);
    let status = |dir: &str| format!("cluster status --cert {dir}/client.pem --key {dir}/client.key");
    root.fails("access add-person omar --operator --operator-dir missing");
    assert!(!cluster.dir().join("omar").exists());
    let added = root.json("access add-person omar --operator --operator-dir operator");
    root.json(&status("omar"));

    root.json("access remove omar --yes");
    root.json("access add-person omar --operator --operator-dir operator --out replacement");
    root.json(&status("replacement"));
    let rejection = root.fails(&status("omar"));
    assert!(!rejection.contains("bind-certificate"), "{rejection}");

    let bind = |uri: &str| format!("iam bind-certificate {uri} --user-name omar");
    let revived = root.fails(&bind(added["certificate_uri"].as_str().unwrap()));
    assert!(revived.contains("with a new URI"), "{revived}");
    root.fails(&status("omar"));
    // A failed attempt to unbind a URI does not mean that it was bound.
    root.fails("iam unbind-certificate spiffe://corp/new");
    root.json(&bind("spiffe://corp/new"));
    admin.json(&bind("spiffe://corp/other"));
}

fn job_needs_its_subject(cluster: &Cluster, admin: &Shell) {
    let signer = TokenSigner::new();
    fs::write(cluster.dir().join("jwks.json"), signer.jwks()).unwrap();
    let options = format!("--issuer {ISSUER} --subject project_path:acme/shop:ref:v* --jwks jwks.json");
    let job = Shell::of_service(cluster, admin, "deploy", &options);
    admin.json("access grant prod/shop --to deploy");
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
    for (reference, is_accepted) in [("main", false), ("v1", true)] {
        let subject = format!("project_path:acme/shop:ref:{reference}");
        let claims = json!({ "iss": ISSUER, "sub": subject, "aud": "conclave", "iat": now, "exp": now + 600 });
        fs::write(cluster.dir().join("deploy/oidc-token"), signer.sign(&claims)).unwrap();
        assert_eq!(job.can_read("prod/shop"), is_accepted, "{subject}");
    }
    let remove = "access remove --provider arn:aws:iam::123456789012:oidc-provider/gitlab.example.com --subject";
    let report = Shell::root(cluster).json(&format!("{remove} project_path:acme/shop:ref:v1"));
    assert_eq!(report["secrets_to_change"][0]["name"], "prod/shop");
    assert_eq!(report["complete"], true);
    assert_eq!(Shell::root(cluster).json_with_code(&format!("{remove} mistyped"), 6)["complete"], false);

    let report = Shell::root(cluster).text("access remove deploy --yes");
    assert!(report.contains("\nprod/shop "), "{report}");
    assert!(!job.can_read("prod/shop"));
}

/// The `conclave` command in someone's environment.
pub(super) struct Shell(Program);

impl Shell {
    pub(super) fn root(cluster: &Cluster) -> Self {
        Self(cluster.conclave([""; 0]).in_directory(cluster.dir()))
    }

    fn empty(cluster: &Cluster, name: &str) -> Self {
        let home = cluster.dir().join(format!("home-{name}"));
        fs::create_dir(&home).unwrap();
        Self(Program::new(cluster.provision().binary(), &home).in_directory(cluster.dir()))
    }

    /// Adds a service, and reads its settings as Docker does.
    pub(super) fn of_service(cluster: &Cluster, admin: &Self, name: &str, options: &str) -> Self {
        admin.text(&format!("access add-service {name} --out {name} {options}"));
        let path = cluster.dir().join(name).join("env");
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o077, 0);
        let env = fs::read_to_string(path).unwrap();
        Self(Self::empty(cluster, name).0.envs(env.lines().map(|line| line.split_once('=').unwrap())))
    }

    fn command(&self, line: &str) -> Program {
        self.0.clone().args(line.split_whitespace())
    }

    pub(super) fn json(&self, line: &str) -> Value {
        serde_json::from_str(&self.succeeds(&format!("{line} --output json"))).unwrap()
    }

    fn json_with_code(&self, line: &str, code: i32) -> Value {
        let output = self.command(&format!("{line} --output json")).run().unwrap();
        assert_eq!(output.code, Some(code), "{line}: {output:?}");
        serde_json::from_str(&output.stdout).unwrap()
    }

    fn text(&self, line: &str) -> String {
        let text = self.succeeds(line);
        assert!(!text.contains('\\'), "a line break was escaped: {text}");
        text
    }

    fn succeeds(&self, line: &str) -> String {
        let output = self.command(line).run().unwrap();
        assert_eq!(output.code, Some(0), "{line}: {output:?}");
        output.stdout
    }

    /// Returns the error output.
    pub(super) fn fails(&self, line: &str) -> String {
        let output = self.command(line).run().unwrap();
        assert_ne!(output.code, Some(0), "{line}: {output:?}");
        output.stderr
    }

    pub(super) fn can_read(&self, name: &str) -> bool {
        self.command(&format!("secret get {name}")).run().unwrap().code == Some(0)
    }
}
