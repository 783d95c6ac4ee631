//! A shell script rotates and retires a key under `conclave rotator serve`, with no more than a write grant.

use std::fs::{self, File};
use std::path::Path;
use std::process::Child;

use rustix::process::Signal;
use serde_json::Value;
use testkit::process::{ProcessOutput, is_alive, signal};
use testkit::{Cluster, Program, WAIT_TIMEOUT, until};

use crate::support::health::Health;

const FIRST_KEY: &str = "canary-first";
const SECOND_KEY: &str = "canary-second";
/// Behaves as the file `mode` says, and leaves its input and environment in files that are named after the step.
const SCRIPT: &str = r#"
cat > "$1.json"
env > "$1.env"
case "$1 $(cat mode)" in
  "create empty") ;;
  "create long") yes canary-long ;;
  "create invalid") printf 'canary-\377' ;;
  "create same") echo canary-first ;;
  "create leaky") echo canary-unused; echo "no quota for canary-unused or canary-first" >&2; exit 1 ;;
  "create hung") sleep 600 & echo $! > sleeper.new; mv sleeper.new sleeper; wait ;;
  create*) echo canary-second ;;
  "retire leaky") cat "$1.json" >&2; exit 1 ;;
  *) cat "$1.json" ;;
esac
"#;

struct Worker(Child);

impl Worker {
    fn start(identity: &Program, dir: &Path) -> Self {
        let log = File::options().create(true).append(true).open(dir.join("serve.log")).unwrap();
        let mut command = serve(identity, "vendor").command();
        Self(command.stdout(log.try_clone().unwrap()).stderr(log).spawn().unwrap())
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        if self.0.try_wait().unwrap().is_none() {
            signal(self.0.id(), Signal::TERM);
            self.0.wait().unwrap();
        }
    }
}

#[ignore = "cluster"]
#[test]
fn script_rotates_and_retires_without_revealing_a_value() {
    let cluster = Cluster::start(1).unwrap();
    let dir = cluster.dir();
    let set_mode = |mode: &str| fs::write(dir.join("mode"), mode).unwrap();
    let read = |name: &str| fs::read_to_string(dir.join(name)).unwrap();
    let input = |step: &str| serde_json::from_str::<Value>(&read(&format!("{step}.json"))).unwrap();
    fs::write(dir.join("rotate.sh"), SCRIPT).unwrap();
    cluster.conclave(["secret", "create", "prod/vendor"]).stdin(FIRST_KEY).run().unwrap().success().unwrap();
    let identity = writer(&cluster, "worker");
    succeed(&cluster, "rotator create vendor --worker worker");

    let missing_program = identity.clone().args(["rotator", "serve", "vendor", "--", "./missing.sh"]);
    for refused in [serve(&writer(&cluster, "other"), "vendor"), serve(&identity, "missing"), missing_program] {
        let output = refused.run().unwrap();
        assert_eq!(output.code, Some(1), "{output:?}");
    }

    // Stopping the worker kills the script's children too, and fails the step.
    set_mode("hung");
    let worker = Worker::start(&identity, dir);
    succeed(&cluster, "secret rotate prod/vendor --rotator vendor");
    let sleeper = until("the script to hang", WAIT_TIMEOUT, || Ok(fs::read_to_string(dir.join("sleeper")).ok()));
    let sleeper: u32 = sleeper.unwrap().trim().parse().unwrap();
    drop(worker);
    until("the script's child to die", WAIT_TIMEOUT, || Ok((!is_alive(sleeper)).then_some(()))).unwrap();
    assert!(fail(&cluster, "secret rotation prod/vendor --wait").contains("the worker was stopped"));

    set_mode("empty");
    let worker = Worker::start(&identity, dir);
    for (mode, cause) in [
        ("empty", "printed nothing"),
        ("long", "more than 64 KiB"),
        ("invalid", "not valid UTF-8"),
        ("same", "the current value"),
        ("leaky", "no quota for *** or ***"),
    ] {
        set_mode(mode);
        let error = fail(&cluster, "secret rotation prod/vendor --retry --wait");
        assert!(error.contains(cause), "{mode}: {error}");
    }
    assert_eq!(succeed(&cluster, "secret get prod/vendor").trim(), FIRST_KEY);
    assert_eq!(run(&cluster, "secret list --status failing --exit-code").code, Some(3));

    set_mode("good");
    succeed(&cluster, "secret rotation prod/vendor --retry --wait");
    assert_eq!([&input("test")["current"], &input("test")["pending"]], [FIRST_KEY, SECOND_KEY]);
    assert!(!read("create.env").contains("AWS_SECRET_ACCESS_KEY"));
    // Root's read of the first key delays the retirement, and the worker's reads do not count.
    let report = run(&cluster, "secret consumers prod/vendor --wait-current --timeout 0s");
    assert_eq!(report.code, Some(6), "{report:?}");
    assert!(!report.stdout.contains("worker"), "{report:?}");
    assert_eq!(succeed(&cluster, "secret list --status retiring"), "prod/vendor\n");

    set_mode("leaky");
    assert!(fail(&cluster, "secret rotation prod/vendor --retire-now --wait").contains(r#""previous":"***""#));
    let failed = Health::of(&cluster).expect("rotation", "could not be retired");
    set_mode("good");
    let retire = failed.printed("rotations", "conclave secret rotation NAME --retire-now --wait --region {}");
    retire.with("NAME", "prod/vendor").run();
    failed.clears();
    assert_eq!([&input("retire")["current"], &input("retire")["previous"]], [SECOND_KEY, FIRST_KEY]);
    let status = run(&cluster, "secret rotation prod/vendor --output json").json().unwrap();
    assert_eq!(status["retirement"]["reason"], "requested");

    drop(worker);
    assert!(!read("serve.log").contains("canary"), "{}", read("serve.log"));
}

#[ignore = "cluster"]
#[test]
fn deleted_rotator_is_a_health_problem_until_replaced() {
    let cluster = Cluster::start(1).unwrap();
    cluster.conclave(["secret", "create", "prod/token"]).stdin(FIRST_KEY).run().unwrap().success().unwrap();
    succeed(&cluster, "rotator create first --generate hex");
    succeed(&cluster, "rotator create second --generate hex");
    succeed(&cluster, "secret rotate prod/token --rotator first --automatically-after-days 7 --wait");

    succeed(&cluster, "rotator delete first --yes");

    let deleted = Health::of(&cluster).expect("rotation", "has been deleted");
    assert_eq!(deleted.printed("rotations", "conclave secret list --status failing --region {}").run(), "prod/token\n");
    let rotate = deleted.printed("rotations", "conclave secret rotate NAME --rotator ROTATOR --region {}");
    rotate.with("NAME", "prod/token").with("ROTATOR", "second").run();
    deleted.clears();
}

/// Creates a service that may write the secret, and returns `conclave` with its login.
fn writer(cluster: &Cluster, name: &str) -> Program {
    let login = cluster.dir().join(name);
    succeed(cluster, &format!("access add-service {name} --out {}", login.display()));
    succeed(cluster, &format!("access grant prod/vendor --to {name} --write"));
    let env = fs::read_to_string(login.join("env")).unwrap();
    let variables = env.lines().map(|line| line.split_once('=').unwrap()).chain([("PATH", "/usr/bin:/bin")]);
    Program::new(cluster.provision().binary(), &login).in_directory(cluster.dir()).envs(variables)
}

fn serve(identity: &Program, rotator: &str) -> Program {
    identity.clone().args(["rotator", "serve", rotator, "--", "sh", "rotate.sh"])
}

fn run(cluster: &Cluster, line: &str) -> ProcessOutput {
    cluster.conclave(line.split_whitespace()).run().unwrap()
}

fn succeed(cluster: &Cluster, line: &str) -> String {
    run(cluster, line).success().unwrap()
}

/// Returns the error of a command that must exit 1 without revealing a value.
fn fail(cluster: &Cluster, line: &str) -> String {
    let output = run(cluster, line);
    assert_eq!(output.code, Some(1), "{output:?}");
    assert!(!output.stderr.contains("canary"), "{output:?}");
    output.stderr
}
