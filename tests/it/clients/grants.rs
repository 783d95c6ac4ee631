//! A grant is enough for everyday work, and allows nothing else.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;
use std::{fs, thread};

use client::{BatchGetSecretValue, Client, CreateSecret, ErrorCode, PutSecretValue, SecretValue};
use serde_json::json;
use testkit::{Cluster, Program, WAIT_TIMEOUT, until};
use tokio::time::timeout;

use super::run::{Background, conclave, wait_for_line, write};
use crate::support::agent::Agent;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Access {
    /// A handwritten policy without `DescribeSecret`.
    GetOnly,
    Read,
    Write,
}

/// A secret, and the path that contains it.
type Target = (&'static str, &'static str);

const GRANTED: [Target; 2] = [("dev/db", "dev/"), ("prod/shop", "prod/shop")];
const FORBIDDEN: [Target; 2] = [("dev2/db", "dev2/"), ("prod/shop-old", "prod/shop-old")];
/// The secrets in the first region use the default key, and those in the second a customer key.
const REGIONS: [&str; 2] = ["us-east-1", "eu-west-1"];
/// Shorter than the interval at which the library polls a secret that it cannot watch.
const BEFORE_POLL: Duration = Duration::from_secs(30);

/// The least access that a command needs, the command, and a part of its output. The rows run in order.
const EVERYDAY: &[(Access, &str, &str)] = &[
    (Access::GetOnly, "secret get {name}", "second"),
    (Access::GetOnly, "secret diff {name}", "password"),
    (Access::GetOnly, "run --secret {name} --only -- /usr/bin/env", "=second"),
    (Access::GetOnly, "run --path {name} --only -- /usr/bin/env", "=second"),
    (Access::GetOnly, "export {name}", "second"),
    (Access::GetOnly, "render {name}.j2", "second"),
    (Access::Read, "run --path {path} --only -- /usr/bin/env", "=second"),
    (Access::Read, "export {path} --format dotenv", "second"),
    (Access::Read, "secret list {path} --long", "{name}"),
    (Access::Read, "secret list {path} --tag team=blue --search blue --expiring 30d -o json", "{name}"),
    (Access::Read, "secret list {path} --tag team=red -o json", "[]"),
    (Access::Read, "secret list {path} --status never-rotated --search blue -o csv", "{name}"),
    (Access::Read, "secret describe {name}", "team=blue"),
    (Access::Read, "secret versions {name}", "AWSPREVIOUS"),
    (Access::Read, "secret history {name}", "AWSPREVIOUS"),
    (Access::Read, "secret get {name} --version 1", "first"),
    (Access::Write, "secret put {name} --expires 90d", "AWSCURRENT"),
    (Access::Write, "secret set {name} user", "AWSCURRENT"),
    (Access::Write, "secret edit {name} --yes --on-disk", "AWSCURRENT"),
    (Access::Write, "secret update {name} --description new --expires never", "{name}"),
    (Access::Write, "import env dotenv --to {name} --on-conflict update", "update"),
    (Access::Write, "secret copy dev/db {name} --overwrite", "AWSCURRENT"),
    (Access::Write, "secret stage {name} old --move-to-version-id 1", "{name}"),
    (Access::Write, "secret rollback {name} --to 2", ""),
    (Access::Write, "secret delete {name}", "{name}"),
    (Access::Write, "secret restore {name}", "{name}"),
];

/// Commands that create the secret `{name}`, which a write grant allows.
const CREATIONS: &[&str] = &["secret create {name} --expires 30d", "import env dotenv --to {name}"];

/// Commands that no grant allows.
const ESCALATIONS: &[&str] = &[
    "secret policy put dev/db --from-file resource.json",
    "secret policy delete dev/db",
    "secret tag dev/db team=red",
    "secret tag dev/db conclave:expires=2999-01-01 team=red",
    "secret untag dev/db team",
    "secret update dev/db --kms-key-id alias/aws/secretsmanager",
    "secret create dev/tagged --tag team=red",
    "secret copy dev/db dev/tagged",
    "secret create dev/replicated --replica-region us-west-2",
    "secret replicate dev/db us-west-2",
    "secret rotate dev/db",
    "secret rotation dev/db --retire-now",
    "secret cancel-rotate dev/db",
    "secret delete dev/db --force --yes",
    "iam create-user other",
    "iam create-access-key get-only",
    "iam attach-user-policy {user} arn:aws:iam::aws:policy/AdministratorAccess",
    "iam put-user-policy {user} all --policy-document file://identity.json",
    "access grant dev2/ --to user/{user}",
    "access grant dev/ --to user/get-only --write",
];

/// What a writer could try with allowed actions, in place of a permission that the grant withholds.
struct SideEffect {
    withheld: &'static str,
    /// The writer's commands on the secret `{name}`, which has a built-in rotator and a resource policy, each with a
    /// part of its output.
    attempt: &'static [(&'static str, &'static str)],
    /// Root's command afterwards, a text, and whether the output contains it.
    check: (&'static str, &'static str, bool),
}

const PLANT: (&str, &str) = ("secret put {name} --version-stage AWSPENDING", "AWSPENDING");
const DELETE: (&str, &str) = ("secret delete {name}", "deletion date");
const RESTORE: (&str, &str) = ("secret restore {name}", "arn:");
const PUT: (&str, &str) = ("secret put {name} --force", "AWSCURRENT");

const SIDE_EFFECTS: &[SideEffect] = &[
    SideEffect {
        withheld: "CancelRotateSecret",
        attempt: &[DELETE, RESTORE],
        check: ("secret describe {name}", "rotation     on", true),
    },
    SideEffect {
        withheld: "RotateSecret, to choose the next password",
        attempt: &[PLANT],
        check: ("secret rotation {name} --retry", "no rotation that is in progress or was left unfinished", true),
    },
    SideEffect {
        withheld: "RotateSecret, to pass off a value as rotated",
        // Version 2 was the copy for the rotator's test.
        attempt: &[
            PLANT,
            ("secret stage {name} AWSCURRENT --move-to-version-id 3 --remove-from-version-id 1 --force", "arn:"),
        ],
        check: ("secret describe {name} -o json", "LastRotatedDate", false),
    },
    // `label_history.rs` in the tests of `state` repeats this with old versions.
    SideEffect {
        withheld: "DeleteSecret without recovery",
        attempt: &[PUT, PUT, PUT, PUT, PUT, PUT, PUT, PUT, PUT, ("secret put {name} --force", "LimitExceeded")],
        check: ("secret get {name} --version 1", "first", true),
    },
    SideEffect {
        withheld: "DeleteResourcePolicy",
        attempt: &[DELETE, ("secret create {name}", "scheduled for deletion"), RESTORE],
        check: ("secret policy get {name}", "Deny", true),
    },
    SideEffect {
        withheld: "UntagResource",
        attempt: &[("secret copy dev/0 {name} --overwrite", ""), ("secret update {name} --expires never", "")],
        check: ("secret describe {name}", "team=blue", true),
    },
];

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn side_effects_of_writing_replace_no_withheld_permission() {
    let cluster = Cluster::start(1).unwrap();
    let writer = Holder::create(&cluster, "writer", Access::Write);
    write(&cluster, "rotator create db --builtin postgres --allow-cidr 127.0.0.1/32", "");
    write(&cluster, "cluster set-quota versions-per-secret 10", "");
    let deny = json!({ "Effect": "Deny", "Principal": "*", "Action": "secretsmanager:ReplicateSecretToRegions", "Resource": "*" });
    fs::write(cluster.dir().join("deny.json"), json!({ "Version": "2012-10-17", "Statement": deny }).to_string())
        .unwrap();

    for (number, SideEffect { withheld, attempt, check }) in SIDE_EFFECTS.iter().enumerate() {
        let name = format!("dev/{number}");
        write(&cluster, &format!("secret create {name} --tag team=blue"), &value("first"));
        write(&cluster, &format!("secret policy put {name} --from-file deny.json"), "");
        // The value names no database, so the rotator's test fails at once.
        let configure =
            format!("secret rotate {name} --rotator db --automatically-after-days 30 --no-rotate-immediately --wait");
        conclave(&cluster, &configure).run().unwrap();

        for (line, expected) in *attempt {
            let output = writer.command(&line.replace("{name}", &name)).run().unwrap();
            assert!(format!("{}{}", output.stdout, output.stderr).contains(expected), "{withheld}: {line}: {output:?}");
        }

        let (line, text, is_expected) = *check;
        let output = conclave(&cluster, &line.replace("{name}", &name)).run().unwrap();
        assert_eq!(format!("{}{}", output.stdout, output.stderr).contains(text), is_expected, "{withheld}: {output:?}");
    }
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn temporary_grant_ends_on_every_node_across_a_leader_change() {
    /// Past the grant's end, and within the tolerance of signatures, because the clients' clock stays as it is.
    const CLOCK_STEP: i64 = 280;
    let cluster = Cluster::start_with_faults(3).unwrap();
    let holder = Holder::create(&cluster, "anna", Access::Read);
    for name in ["dev/db", "incident/db"] {
        write(&cluster, &format!("secret create {name}"), "first");
    }
    write(&cluster, "access grant incident/db --to anna --for 270s", "");
    let listed = conclave(&cluster, "access list").run().unwrap().success().unwrap();
    assert!(listed.contains("incident/db\tuser/anna\tread until "), "{listed}");
    let mut followers = Vec::new();
    for (node, endpoint) in holder.variables["CONCLAVE_ENDPOINTS"].split(',').enumerate() {
        let mut holder = holder.clone();
        holder.variables.insert("CONCLAVE_ENDPOINTS".to_owned(), endpoint.to_owned());
        let agent = Agent::start(holder.command(""), "poll_interval = '1h'");
        agent.wait_for_value("incident/db", "first");
        let watch = holder.start(&cluster, &format!("watch{node}"), "secret watch incident/db dev/db -o json");
        followers.push((holder, agent, watch));
    }
    let wait_for = |watch: &Background, text: &str| {
        let is_printed = || Ok(fs::read_to_string(&watch.log).is_ok_and(|log| log.contains(text)).then_some(()));
        until(&format!("the watch to print {text}"), WAIT_TIMEOUT, is_printed).unwrap();
    };
    for (_, _, watch) in &followers {
        wait_for(watch, "incident/db");
    }

    let leader = cluster.leader(None).await.unwrap();
    cluster.kill_9(&[leader]).unwrap();
    cluster.leader(Some(leader)).await.unwrap();
    cluster.restart(leader).unwrap();
    let version = uuid::Uuid::new_v4().to_string();
    let put = PutSecretValue::new("incident/db", SecretValue::string("second")).client_request_token(&version);
    cluster.client().unwrap().put_secret_value(put).await.unwrap();
    for (_, agent, watch) in &followers {
        agent.wait_for_value("incident/db", "second");
        wait_for(watch, &version);
    }

    for id in cluster.ids().unwrap() {
        cluster.machine(id).set_clock_offset(CLOCK_STEP).unwrap();
    }
    for (holder, agent, watch) in &followers {
        wait_for(watch, "\"gone\"");
        agent.wait_for_error("incident/db", "AccessDeniedException");
        agent.wait_for_value("dev/db", "first");
        holder.needs_grant("secret get incident/db", "incident/db", Access::Read);
    }
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn grant_allows_everyday_work_and_nothing_else() {
    let regions = json!([REGIONS[0], REGIONS[1], "us-west-2"]).to_string();
    let cluster = Cluster::start_with(1, &[("CONCLAVE_CLUSTER_REGIONS", &regions)]).unwrap();
    write_files(&cluster);
    let identities = [("get-only", Access::GetOnly), ("reader", Access::Read), ("writer", Access::Write)];
    let identities = identities.map(|(user, access)| Holder::create(&cluster, user, access));
    let keys = [None, Some(create_key(&cluster).await)];
    let mut holders = Vec::new();
    for (region, key) in REGIONS.into_iter().zip(keys) {
        create_secrets(&root(&cluster, region), key.as_deref()).await;
        holders.extend(identities.iter().map(|holder| Holder { region, key: key.clone(), ..holder.clone() }));
    }

    // A denied request can set off an alarm, so permitted work must cause none.
    thread::scope(|scope| {
        for region in holders.chunks(identities.len()) {
            scope.spawn(|| region.iter().for_each(Holder::does_everyday_work));
        }
    });
    for region in REGIONS {
        let trail = conclave(&cluster, "audit lookup --error AccessDeniedException -o json --region")
            .args([region])
            .run()
            .unwrap();
        assert!(!trail.stdout.contains("AccessDenied") && trail.code == Some(0), "{trail:?}");
    }
    // These requests are denied before the key matters, so each identity sends them in only one region.
    thread::scope(|scope| {
        for holder in holders.iter().step_by(REGIONS.len()) {
            scope.spawn(|| holder.is_denied_the_rest());
        }
    });
    follow_changes(&cluster, &holders).await;
}

/// Checks the library, the agent and the commands that keep running.
async fn follow_changes(cluster: &Cluster, holders: &[Holder]) {
    let mut followers = Vec::new();
    for holder in holders {
        let client = holder.client();
        let cached = client.cached("dev/db").await.unwrap();
        let (path, selector) = match holder.access {
            Access::GetOnly => ("dev/db", "dev/db"),
            Access::Read | Access::Write => {
                let batch = BatchGetSecretValue::new(GRANTED.iter().chain(&FORBIDDEN).map(|(name, _)| *name));
                let batch = client.batch_get_secret_value(batch).await.unwrap();
                assert_eq!((batch.secrets.len(), batch.errors.len()), (GRANTED.len(), FORBIDDEN.len()));
                ("dev/", "--prefix dev/")
            }
        };
        let agent = Agent::start(holder.command(""), &format!("poll_interval = '1h'\nprefetch = ['{path}']"));
        agent.wait_until_ready();
        assert!(agent.metric("cache_entries") > 0 && !agent.log().contains("cannot load"));
        for (name, _) in FORBIDDEN {
            assert_eq!(client.cached(name).await.unwrap_err().code(), Some(ErrorCode::AccessDenied));
            agent.wait_for_error(name, "AccessDeniedException");
        }
        let watch = holder.start(cluster, "watch", &format!("secret watch {selector}"));
        let script = "env | grep -o -e second -e newest; exec tail -f /dev/null";
        let run = holder.start(cluster, "run", &format!("run --path {path} --on-change restart -- sh -c '{script}'"));
        wait_for_line(&run.log, "second");
        followers.push((cached, agent, watch, run));
    }

    let version = uuid::Uuid::new_v4().to_string();
    for writer in holders.iter().filter(|holder| holder.access == Access::Write) {
        let put = |name| PutSecretValue::new(name, SecretValue::string(value("newest"))).client_request_token(&version);
        let client = writer.client();
        client.put_secret_value(put("dev/db")).await.unwrap();
        for (name, _) in FORBIDDEN {
            assert_eq!(client.put_secret_value(put(name)).await.unwrap_err().code(), Some(ErrorCode::AccessDenied));
        }
    }
    for (cached, agent, watch, mut run) in followers {
        timeout(BEFORE_POLL, cached.changed()).await.unwrap();
        assert_eq!(cached.current().unwrap().version_id, version);
        agent.wait_for_value("dev/db", &value("newest"));
        let is_printed = || Ok(fs::read_to_string(&watch.log)?.contains(&version).then_some(()));
        until("the watch to print the version", WAIT_TIMEOUT, is_printed).unwrap();
        wait_for_line(&run.log, "newest");
        run.terminate();
    }
}

/// A service that has only the settings from `access add-service`, at work in one region.
#[derive(Clone)]
struct Holder {
    user: &'static str,
    access: Access,
    variables: BTreeMap<String, String>,
    region: &'static str,
    key: Option<String>,
    binary: PathBuf,
    dir: PathBuf,
}

impl Holder {
    fn create(cluster: &Cluster, user: &'static str, access: Access) -> Self {
        write(cluster, &format!("access add-service {user} --out {user}"), "");
        let grant = "access grant dev/ prod/shop prod/new0 prod/new1 prod/new2 --to";
        let line = match access {
            Access::GetOnly => format!("iam put-user-policy {user} get --policy-document file://get.json"),
            Access::Read => format!("{grant} {user}"),
            Access::Write => format!("{grant} {user} --write"),
        };
        write(cluster, &line, "");
        let dir = cluster.dir().to_owned();
        let env = fs::read_to_string(dir.join(user).join("env")).unwrap();
        let pairs = env.lines().filter_map(|line| line.split_once('='));
        let variables = pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        Self {
            user,
            access,
            variables,
            region: REGIONS[0],
            key: None,
            binary: cluster.provision().binary().into(),
            dir,
        }
    }

    fn does_everyday_work(&self) {
        if self.access >= Access::Read {
            let listed = self.command("secret list").run().unwrap();
            assert_eq!(listed.stdout, "dev/db\ndev/empty\nprod/shop\n", "{listed:?}");
            assert!(listed.stderr.contains("limited"), "{listed:?}");
            self.can("secret unused --days 0", "dev/empty");
            self.can("secret list dev/nothing/ -o json", "[]");
            self.can("secret list --region us-west-2 -o json", "[]");
            let completion = self.command("-- conclave secret get dev/").envs([("CONCLAVE_COMPLETE", "fish")]);
            // A completion gives up after a second, which a busy machine can exceed.
            let complete = || Ok(Some(completion.run()?.stdout).filter(|names| !names.is_empty()));
            assert_eq!(until("a completion", WAIT_TIMEOUT, complete).unwrap(), "dev/db\ndev/empty\n");
        }
        for target in GRANTED {
            for (_, line, output) in EVERYDAY.iter().filter(|(needed, ..)| *needed <= self.access) {
                self.can(&fill(line, target), &fill(output, target));
            }
        }
        if self.access == Access::Write {
            self.can("secret random-password", "");
            for (line, name) in self.creations("dev/new").chain(self.creations("prod/new")) {
                self.can(&line, "");
                self.can(&format!("secret get {name}"), "password");
            }
            self.can("secret copy dev/new0 prod/new2", "");
            self.can("secret get prod/new2", "password");
        }
    }

    fn is_denied_the_rest(&self) {
        for (needed, line, _) in EVERYDAY {
            // A copy first describes its source.
            if self.access == Access::GetOnly && line.starts_with("secret copy") {
                self.cannot(&fill(line, GRANTED[0]));
                continue;
            }
            let targets = if *needed <= self.access { &FORBIDDEN[..] } else { &GRANTED[..1] };
            for &(name, path) in targets {
                let wanted = if line.contains("{path}") { path } else { name };
                self.needs_grant(&fill(line, (name, path)), wanted, *needed);
            }
        }
        for (line, name) in self.creations(if self.access == Access::Write { "dev2/new" } else { "dev/other" }) {
            self.needs_grant(&line, &name, Access::Write);
        }
        self.needs_grant("secret watch --prefix dev2/", "dev2/", Access::Read);
        if self.access == Access::GetOnly {
            return self.needs_grant("secret list", "FOLDER/", Access::Read);
        }
        for line in ESCALATIONS {
            let error = self.cannot(&line.replace("{user}", self.user));
            assert!(!error.contains("to run: conclave access grant"), "{line}: {error}");
        }
    }

    /// Returns each command of [`CREATIONS`] with the name that it creates.
    fn creations(&self, prefix: &str) -> impl Iterator<Item = (String, String)> {
        let key = self.key.as_ref().map(|key| format!(" --kms-key-id {key}")).unwrap_or_default();
        CREATIONS.iter().enumerate().map(move |(number, line)| {
            let name = format!("{prefix}{number}");
            (line.replace("{name}", &name) + &key, name)
        })
    }

    fn can(&self, line: &str, expected: &str) {
        let output = self.command(line).run().unwrap();
        let is_done = output.code == Some(0) && output.stdout.contains(expected);
        assert!(is_done, "{} in {}: {line}: {output:?}", self.user, self.region);
    }

    /// Returns the error output.
    fn cannot(&self, line: &str) -> String {
        let output = self.command(line).run().unwrap();
        let is_denied = output.stderr.contains("AccessDenied") || output.stdout.contains("AccessDenied");
        assert!(is_denied && output.code != Some(0), "{} in {}: {line}: {output:?}", self.user, self.region);
        output.stderr
    }

    fn needs_grant(&self, line: &str, path: &str, needed: Access) {
        let write = if needed == Access::Write { " --write" } else { "" };
        let error = self.cannot(line);
        let hint = format!("conclave access grant {path} --to user/{}{write}", self.user);
        assert!(error.split(['\n', '"']).any(|part| part.ends_with(&hint)), "{line}: {error}");
    }

    fn program(&self, path: impl Into<PathBuf>) -> Program {
        let settings = [("AWS_REGION", self.region), ("AWS_EC2_METADATA_DISABLED", "true"), ("EDITOR", "cp edited")];
        Program::new(path, &self.dir).in_directory(&self.dir).envs(&self.variables).envs(settings)
    }

    fn command(&self, line: &str) -> Program {
        self.program(&self.binary).args(line.split_whitespace()).stdin(value("typed"))
    }

    /// Starts a command whose output goes to its log.
    fn start(&self, cluster: &Cluster, name: &str, line: &str) -> Background {
        let log = format!("{name}-{}-{}", self.user, self.region);
        let shell = self.program("sh").args(["-c", &format!("exec \"$0\" {line} > {log}")]).args([&self.binary]);
        Background::start(cluster, &log, &shell)
    }

    fn client(&self) -> Client {
        connect(&self.variables, self.region)
    }
}

fn fill(text: &str, (name, path): Target) -> String {
    text.replace("{name}", name).replace("{path}", path)
}

fn value(password: &str) -> String {
    json!({ "password": password }).to_string()
}

fn root(cluster: &Cluster, region: &str) -> Client {
    connect(cluster.environment(), region)
}

fn connect(variables: &BTreeMap<String, String>, region: &str) -> Client {
    let builder = Client::builder().endpoints(variables["CONCLAVE_ENDPOINTS"].split(',')).region(region);
    let builder =
        builder.access_key(&variables["AWS_ACCESS_KEY_ID"], &variables["AWS_SECRET_ACCESS_KEY"], None::<String>);
    builder.ca_file(&variables["CONCLAVE_CA"]).unwrap().connect().unwrap()
}

async fn create_key(cluster: &Cluster) -> String {
    root(cluster, REGIONS[1]).keys().create_key(client::keys::CreateKey::default()).await.unwrap().key_id
}

async fn create_secrets(root: &Client, key: Option<&str>) {
    let create = |name| key.into_iter().fold(CreateSecret::new(name), CreateSecret::kms_key_id);
    root.create_secret(create("dev/empty")).await.unwrap();
    for (name, _) in GRANTED.into_iter().chain(FORBIDDEN) {
        let request = create(name).tag("team", "blue").tag("conclave:expires", "2020-01-01");
        root.create_secret(request.secret_string(value("first"))).await.unwrap();
        root.put_secret_value(PutSecretValue::new(name, SecretValue::string(value("second")))).await.unwrap();
    }
}

fn write_files(cluster: &Cluster) {
    let save = |name: &str, text: &str| {
        let path = cluster.dir().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    };
    for (name, _) in GRANTED.into_iter().chain(FORBIDDEN) {
        save(&format!("{name}.j2"), &format!("{{{{ secret('{name}').password }}}}"));
    }
    save("dotenv", "password=imported\n");
    save("edited", &value("edited"));
    let secrets = ["dev/*", "prod/shop-??????"].map(|names| format!("arn:aws:secretsmanager:*:*:secret:{names}"));
    let get = json!([
        { "Effect": "Allow", "Action": "secretsmanager:GetSecretValue", "Resource": secrets },
        { "Effect": "Allow", "Action": "kms:Decrypt", "Resource": "*" },
    ]);
    let identity = json!({ "Effect": "Allow", "Action": "*", "Resource": "*" });
    let resource = json!({ "Effect": "Allow", "Principal": "*", "Action": "secretsmanager:*", "Resource": "*" });
    for (name, statement) in [("get.json", get), ("identity.json", identity), ("resource.json", resource)] {
        save(name, &json!({ "Version": "2012-10-17", "Statement": statement }).to_string());
    }
}
