//! What `conclave access` creates admits only those whom it names, and its advice works.

use std::fs;

use jiff::Timestamp;
use serde_json::{Value, json};
use testkit::Cluster;

use super::access::Shell;
use super::run::write;
use crate::support::health::Health;
use crate::support::token_signer::TokenSigner;

const KUBEADM: &str = "https://kubernetes.default.svc.cluster.local";
const POD: &str = "system:serviceaccount:shop:billing";

#[ignore = "cluster"]
#[test]
fn access_admits_only_those_it_names() {
    let cluster = Cluster::start_with(1, &[]).unwrap();
    let root = Shell::root(&cluster);
    write(&cluster, "secret create prod/shop --tag team=shop", "value");
    write(&cluster, "secret create prod/shop-backup", "value");

    clusters_with_one_issuer_stay_apart(&cluster, &root);
    trust_options_are_never_dropped(&root);
    grant_reveals_no_neighbour(&cluster, &root);
    other_spelling_is_named(&root);
    health_names_wide_mfa_policies(&cluster, &root);
}

fn clusters_with_one_issuer_stay_apart(cluster: &Cluster, root: &Shell) {
    let signers = [("staging", TokenSigner::new()), ("production", TokenSigner::new())];
    let mut roles = Vec::new();
    for (name, signer) in &signers {
        fs::write(cluster.dir().join(format!("{name}.json")), signer.jwks()).unwrap();
        let options = format!("--issuer {KUBEADM} --subject {POD} --jwks {name}.json");
        roles.push((name, Shell::of_service(cluster, root, name, &options)));
        root.json(&format!("access grant prod/shop --to {name}"));
    }
    let present = |role: &str, signer: &TokenSigner, subject: &str| {
        let expires = Timestamp::now().as_second() + 600;
        let token = signer.sign(&json!({"iss": KUBEADM, "sub": subject, "aud": "conclave", "exp": expires}));
        fs::write(cluster.dir().join(role).join("oidc-token"), token).unwrap();
    };

    for (role, pod) in &roles {
        for (name, signer) in &signers {
            present(role, signer, POD);
            assert_eq!(pod.can_read("prod/shop"), name == *role, "a pod of {name} in the role {role}");
        }
    }

    present("staging", &signers[0].1, "system:serviceaccount:shop:other");
    let rejected = roles[0].1.fails("secret get prod/shop");
    assert!(rejected.contains("system:serviceaccount:shop:other"), "{rejected}");
}

fn trust_options_are_never_dropped(root: &Shell) {
    let add = format!("access add-service second --issuer {KUBEADM} --subject {POD}");
    let gitlab = "access add-service wide --issuer https://gitlab.com --jwks staging.json --subject";
    for (line, advice) in [
        (add.clone(), "several identity providers"),
        (format!("{add} --jwks production.json --audience other"), "add-client-id"),
        (format!("{gitlab} project_path:acme*"), "other owners"),
        (format!("{gitlab} project_path:acme/* --subject project_path:*"), "other owners"),
    ] {
        let error = root.fails(&line);
        assert!(error.contains(advice), "{line}: {error}");
    }

    let add = format!("{add} --jwks production.json");
    root.json(&add);
    let providers = root.json("iam oidc-provider list").to_string();
    assert_eq!(providers.matches("oidc-provider/").count(), 2, "{providers}");
    let repeated = root.fails(&add);
    assert!(repeated.contains("update-assume-role-policy second"), "{repeated}");
}

fn grant_reveals_no_neighbour(cluster: &Cluster, root: &Shell) {
    let writer = Shell::of_service(cluster, root, "writer", "");
    root.json("access grant prod/shop dev/ prod/shop-queues --to writer --write");
    let code = |name: &str| {
        let error: Value = serde_json::from_str(&writer.fails(&format!("secret describe {name} -o json"))).unwrap();
        error["Error"]["Code"].clone()
    };
    assert_eq!(code("prod/shop-backup"), "AccessDeniedException");
    assert_eq!(code("prod/shop-worker"), "AccessDeniedException");
    assert_eq!(code("prod/shop-queues"), "ResourceNotFoundException");
    assert_eq!(code("dev/shop-worker"), "ResourceNotFoundException");

    let copy = writer.fails("secret copy prod/shop dev/shop");
    assert!(copy.contains("grants do not cover tags"), "{copy}");
}

fn other_spelling_is_named(root: &Shell) {
    root.json("access add-person ann --group developers");
    for (line, spelling) in [
        ("access add-person ben --group Developers", "developers"),
        ("access grant dev/ --to Ann", "user/ann"),
        ("iam get-user --user-name ANN", "spelled ann"),
    ] {
        let error = root.fails(line);
        assert!(error.contains(spelling), "{line}: {error}");
    }
}

fn health_names_wide_mfa_policies(cluster: &Cluster, root: &Shell) {
    let health = Health::of(cluster);
    let is_reported = || health.findings().iter().any(|finding| finding["check"] == "mfa-policy");
    let allow = |user: &str, devices: &str| {
        let resource = format!("arn:aws:iam::123456789012:mfa/{devices}");
        let policy = json!({"Version": "2012-10-17", "Statement": {
            "Effect": "Allow", "Action": "iam:DeleteVirtualMFADevice", "Resource": resource,
        }});
        root.json(&format!("iam put-user-policy {user} own-credentials --policy-document {policy}"));
    };
    root.json("access add-person ann-lee");
    assert!(!is_reported(), "new logins match no neighbour");
    allow("ann-lee", "${aws:username}-*");
    assert!(!is_reported(), "this user has no neighbour");

    allow("ann", "${aws:username}-*");
    let finding = health.expect("mfa-policy", "user/ann ");
    allow("ann", "${aws:username}-*-${aws:userid}");
    finding.clears();
}
