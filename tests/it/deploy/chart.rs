//! Installs the Helm chart on a real Kubernetes API server, and runs its init container's command as the chart's service
//! account. No pod is scheduled.

use std::fs;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use testkit::provision::source_root;
use testkit::{ProcessOutput, Program, Provision, free_ports, tool};

use crate::clients::kubernetes::api_server::{ApiServer, Kubectl};

const CHART: &str = "deploy/helm/conclave";
const SECRETS: [&str; 3] = ["conclave-keyfile", "conclave-cluster", "conclave-operator"];

#[test]
fn chart_has_the_current_alerting_rules() {
    let read = |path: &str| fs::read_to_string(source_root().join(path)).unwrap();
    let is_current = read(&format!("{CHART}/files/rules.yml")) == read("deploy/observability/rules.yml");
    assert!(is_current, "copy deploy/observability/rules.yml to {CHART}/files");
}

#[ignore = "cluster, kubernetes, on-change=chart"]
#[test]
fn secrets_are_written_once_and_outlive_the_release() {
    let programs = tool("kubernetes").unwrap();
    let server = ApiServer::start(&programs);
    let kubectl = Kubectl::new(&programs, &[("test", &server)]);
    let home = tempfile::tempdir().unwrap();
    let helm = |line: &str| {
        let helm = Program::new(programs.join("helm"), home.path()).in_directory(&source_root());
        helm.envs([("KUBECONFIG", kubectl.config())]).args(line.split_whitespace()).run().unwrap()
    };
    let deploy = |values: &str| helm(&format!("upgrade --install conclave {CHART} --no-hooks --set {values}"));
    for invalid in ["replicas=2", "replica=3", "cluster.accountId=12", "config.unknown.key=1", "backup.enabled=true"] {
        assert_eq!(deploy(invalid).code, Some(1), "{invalid}");
    }
    deploy("networkPolicy.enabled=true,antiAffinity=required").success().unwrap();
    assert!(deploy("replicas=1").stderr.contains("would lose the quorum"));
    let mesh = "--set podLabels.mesh=none,podAnnotations.sidecar=none,backup.enabled=true,backup.existingClaim=backups";
    let render =
        |name: &str| helm(&format!("template conclave {CHART} {mesh} -s templates/{name}.yaml")).success().unwrap();
    let hook = render("quorum-check");
    let (upgrade, rollback) = hook.split_once("helm.sh/hook: pre-rollback").unwrap();
    assert!(!upgrade.contains("--hosts-only") && rollback.contains("--hosts-only"), "{hook}");
    for pod in [upgrade, rollback, &render("backup-schedule"), &render("tests/status")] {
        assert!(pod.contains("mesh: none") && pod.contains("sidecar: none"), "{pod}");
    }
    kubectl.program(&["create", "--dry-run=server", "--filename", "-"]).stdin(hook).run().unwrap().success().unwrap();

    provision_first_pod(&kubectl).success().unwrap();
    let secrets = || SECRETS.map(|name| kubectl.run(&["get", "secret", name, "-o", "jsonpath={.data}"]));
    let before = secrets();
    assert!(before[1].contains("join-secret-access-key") && !before[1].contains("root.key"));
    assert!(before[2].contains("client-ca.key") && !before[2].contains("root.keyfile"));

    let exposed = "service.type=NodePort,service.externalTrafficPolicy=Local,service.consoleHost=secrets.example";
    deploy(&format!("replicas=5,{exposed}")).success().unwrap();
    let objects = kubectl.run(&["get", "service,statefulset", "conclave", "-o", "yaml"]);
    assert!(objects.contains("externalTrafficPolicy: Local") && objects.contains(r#"["secrets.example"]"#));
    helm("uninstall conclave").success().unwrap();
    deploy("replicas=3").success().unwrap();
    assert!(secrets() == before, "a Secret has changed");
    let others = ["auth", "can-i", "get", "secret/conclave-keyfile", "--as", "system:serviceaccount:default:conclave"];
    assert_eq!(kubectl.program(&others).run().unwrap().stdout.trim(), "no");
}

/// Runs `conclave provision` for a single node on an empty volume, with the files that a kubelet would mount.
fn provision_first_pod(kubectl: &Kubectl) -> ProcessOutput {
    let pod = tempfile::tempdir().unwrap();
    let config: Value = serde_json::from_str(&fs::read_to_string(kubectl.config()).unwrap()).unwrap();
    let cluster = &config["clusters"][0]["cluster"];
    let keyfile = kubectl.run(&["get", "secret", SECRETS[0], "-o", r"jsonpath={.data.root\.keyfile}"]);
    for (name, content) in [
        ("token", kubectl.run(&["create", "token", "conclave"]).into_bytes()),
        ("namespace", b"default".to_vec()),
        ("ca.crt", STANDARD.decode(cluster["certificate-authority-data"].as_str().unwrap()).unwrap()),
        ("keyfile", STANDARD.decode(keyfile).unwrap()),
    ] {
        fs::write(pod.path().join(name), content).unwrap();
    }
    let api_port = cluster["server"].as_str().unwrap().rsplit(':').next().unwrap();
    let port = free_ports(2).unwrap();
    let line = format!(
        "provision --host 127.0.0.1 --peer 127.0.0.1 --bind 127.0.0.1 --client-port {port} --peer-port {} \
         --volume volume --keyfile keyfile --private-keyfile private --service-account-dir . \
         --cluster-store secret:conclave-cluster --operator-store secret:conclave-operator",
        port + 1
    );
    // The command retries indefinitely.
    let program = Program::new("timeout", pod.path()).in_directory(pod.path()).args(["120"]);
    let program = program.args([Provision::from_environment().unwrap().binary()]).args(line.split_whitespace());
    program.envs([("KUBERNETES_SERVICE_HOST", "127.0.0.1"), ("KUBERNETES_SERVICE_PORT", api_port)]).run().unwrap()
}
