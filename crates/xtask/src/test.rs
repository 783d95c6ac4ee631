//! `cargo xtask test`.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::thread::available_parallelism;

use anyhow::{Context, Result, anyhow, bail};
use clap::Args;

use crate::provision;
use crate::step::{Step, both, exists, root, say, target};

/// Switches on the tests of whole clusters; without it they show as ignored.
const CLUSTERS: &str = "tests/clusters";
/// The tests that need Python: whole modules, and by name.
const PYTHON_TESTS: &[&str] = &[
    "aws::cloudwatch::",
    "clients::ansible::",
    "audit::lookup::no_secret_",
    "audit::lookup::unmodified_",
    "audit::completeness::every_value_",
    "clients::interop::",
    "clients::console::",
    "aws::iam::boto3_",
    "aws::iam::the_aws_cli_",
    "aws::kms::boto3_",
    "clients::kms_tools::",
    "clients::kubernetes::",
    "aws::model::",
    "docs::",
    "operations::released_data::",
    "aws::resource_policies::boto3_",
    "rotation::rotators::python_",
    "rotation::applications::",
    "aws::sts::",
    "aws::sdk_coverage::boto3_",
    "aws::sdk_coverage::the_aws_cli_",
    "aws::sdk_coverage::awss_caching_library_",
];
/// The tests that need Node.js.
const JAVASCRIPT_TESTS: &[&str] = &[
    "aws::cloudwatch::clients_",
    "audit::lookup::unmodified_",
    "clients::console::browser_",
    "docs::programs_",
    "rotation::applications::",
    "aws::sdk_coverage::javascript_",
];
/// The tests that need the AWS CLI 2.
const AWS_CLI_TESTS: &[&str] = &["aws::cloudwatch::clients_", "audit::lookup::aws_cli_2_"];
/// The tests that need Go.
const GO_TESTS: &[&str] = &["docs::programs_", "rotation::applications::"];
/// Switches on the tests of the PKCS#11 provider, which need SoftHSM.
const SOFTHSM: &str = "key-service/softhsm";
/// The module of the tests of clusters that need SoftHSM.
const SOFTHSM_TESTS: &[&str] = &["encryption::pkcs11::"];
/// Switch on the tests of rotators against real servers.
const POSTGRES: &str = "rotators/real-postgres";
const PGBOUNCER: &str = "rotators/real-pgbouncer";
const MARIADB: &str = "rotators/real-mariadb";
const MYSQL: &str = "rotators/real-mysql";
const MONGODB: &str = "rotators/real-mongodb";
/// All of these features.
const FEATURES: [&str; 7] = [CLUSTERS, SOFTHSM, POSTGRES, PGBOUNCER, MARIADB, MYSQL, MONGODB];
/// The variable that chooses versions of databases: `newest`, or `all`.
const DATABASES: &str = "CONCLAVE_TEST_DATABASES";
/// The variable that multiplies the size of tests.
pub(crate) const SCALE: &str = "CONCLAVE_TEST_SCALE";
/// The tests of clusters that rotate passwords there.
const POSTGRES_TESTS: &[&str] =
    &["rotation::rotators::databases_", "rotation::rotators::postgres_", "rotation::applications::"];
/// The module of the crate `rotators`.
const PGBOUNCER_TESTS: &[&str] = &["pooler::"];
const MARIADB_TESTS: &[&str] = &["rotation::rotators::databases_"];
const MONGODB_TESTS: &[&str] = &["clients::kms_tools::mongodb_", "rotation::rotators::databases_"];
/// The module of the crate `rotators`; no test of clusters has a MySQL.
const MYSQL_TESTS: &[&str] = &["mysql::"];
/// The tests that need an S3-compatible store.
const STORE_TESTS: &[&str] = &[
    "audit::restore::trail_is_restored_from_a_bucket_",
    "operations::backup::stores_",
    "operations::backup::versioned_bucket_",
    "operations::restore::restore_accepts_one_object_",
];
/// The tests that need rsyslog.
const RSYSLOG_TESTS: &[&str] = &["audit::sinks::rsyslog_"];
/// The module of the tests that need Prometheus.
const PROMETHEUS_TESTS: &[&str] = &["operations::prometheus::"];
/// The module of the tests that need Terraform.
const TERRAFORM_TESTS: &[&str] = &["clients::terraform::"];
/// The tests that need sops.
const SOPS_TESTS: &[&str] = &["clients::kms_tools::sops_"];
/// The module of the tests that need Kubernetes' API server.
const KUBERNETES_TESTS: &[&str] = &["clients::kubernetes::"];
/// The module of the tests of the package for Debian.
const DEBIAN_TESTS: &[&str] = &["operations::package::"];
/// The tests that look at what servers ask of the kernel.
const STRACE_TESTS: &[&str] =
    &["audit::completeness::the_record_", "operations::health::hanging_disk_", "faults::fsync::"];
/// The tests of the console in a browser.
const BROWSER_TESTS: &[&str] = &["clients::console::browser_"];
/// The tests in which clocks are wrong.
const FAKETIME_TESTS: &[&str] = &["operations::certificates::a_cluster_that_was_off_"];
/// The module of the tests of pages whose examples use jq.
const JQ_TESTS: &[&str] = &["clients::kubernetes::", "docs::"];
/// The tests that need the program of the release before.
const PREVIOUS_TESTS: &[&str] = &["operations::upgrade::the_previous_release_"];
/// Variable with the path of that program.
const PREVIOUS: &str = "CONCLAVE_PREVIOUS";
/// The tests that mount small disks.
const MOUNT_TESTS: &[&str] = &["audit::completeness::a_node_without_space_", "faults::disk_full::"];

#[derive(Debug, Default, Args)]
pub(crate) struct TestArgs {
    /// Leaves out the tests for which something is missing on this machine, and says which.
    #[arg(long)]
    skip_missing: bool,
    /// Runs only the tests with this in their names, in packages and crates alike.
    filter: Option<String>,
}

/// The compiler of our own crates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Compiler {
    Rustc,
    /// The script `.ci/compiler`, which runs clippy and rustdoc.
    Linters,
}

impl Compiler {
    /// Has a step of cargo use this compiler.
    fn to(self, step: Step) -> Step {
        match self {
            Self::Rustc => step,
            Self::Linters => step.env("RUSTC_WORKSPACE_WRAPPER", root().join(".ci/compiler")),
        }
    }
}

/// The things that tests need beside cargo.
#[derive(Debug, Default)]
struct Provided {
    python: Option<PathBuf>,
    javascript: Option<PathBuf>,
    aws_cli: Option<PathBuf>,
    go: Option<PathBuf>,
    strace: Option<PathBuf>,
    rsyslog: Option<PathBuf>,
    faketime: Option<PathBuf>,
    chromium: Option<PathBuf>,
    softhsm: Option<PathBuf>,
    postgres: Option<PathBuf>,
    pgbouncer: Option<PathBuf>,
    mariadb: Option<PathBuf>,
    mysql: Option<PathBuf>,
    mongodb: Option<PathBuf>,
    seaweedfs: Option<PathBuf>,
    prometheus: Option<PathBuf>,
    terraform: Option<PathBuf>,
    sops: Option<PathBuf>,
    kubernetes: Option<PathBuf>,
    debian: Option<PathBuf>,
    /// The beginnings of the names of tests that are left out, and why.
    skipped: Vec<(&'static [&'static str], anyhow::Error)>,
}

impl Provided {
    fn find(target: &Path, skip_missing: bool) -> Result<Self> {
        let mut provided = Self::default();
        match provision::python(target) {
            Ok(python) => provided.python = Some(python),
            Err(error) if skip_missing => provided.skipped.push((PYTHON_TESTS, error)),
            Err(error) => return Err(error.context("tests need Python; --skip-missing runs the others")),
        }
        match provision::javascript(target) {
            Ok(javascript) => provided.javascript = Some(javascript),
            Err(error) if skip_missing => provided.skipped.push((JAVASCRIPT_TESTS, error)),
            Err(error) => return Err(error.context("tests need Node.js; --skip-missing runs the others")),
        }
        match provision::go() {
            Ok(go) => provided.go = Some(go),
            Err(error) if skip_missing => provided.skipped.push((GO_TESTS, error)),
            Err(error) => return Err(error.context("tests need Go; --skip-missing runs the others")),
        }
        match provision::strace() {
            Ok(strace) => provided.strace = Some(strace),
            Err(error) if skip_missing => provided.skipped.push((STRACE_TESTS, error)),
            Err(error) => return Err(error.context("tests need strace; --skip-missing runs the others")),
        }
        match provision::rsyslog(target) {
            Ok(rsyslog) => provided.rsyslog = Some(rsyslog),
            Err(error) if skip_missing => provided.skipped.push((RSYSLOG_TESTS, error)),
            Err(error) => return Err(error.context("tests need rsyslog; --skip-missing runs the others")),
        }
        match provision::chromium() {
            Ok(chromium) => provided.chromium = Some(chromium),
            Err(error) if skip_missing => provided.skipped.push((BROWSER_TESTS, error)),
            Err(error) => return Err(error.context("tests need Chromium; --skip-missing runs the others")),
        }
        match provision::faketime() {
            Ok(faketime) => provided.faketime = Some(faketime),
            Err(error) if skip_missing => provided.skipped.push((FAKETIME_TESTS, error)),
            Err(error) => return Err(error.context("tests need libfaketime; --skip-missing runs the others")),
        }
        match provision::jq() {
            Ok(()) => {}
            Err(error) if skip_missing => provided.skipped.push((JQ_TESTS, error)),
            Err(error) => return Err(error.context("tests need jq; --skip-missing runs the others")),
        }
        match provision::softhsm() {
            Ok(softhsm) => provided.softhsm = Some(softhsm),
            Err(error) if skip_missing => provided.skipped.push((SOFTHSM_TESTS, error)),
            Err(error) => return Err(error.context("tests need SoftHSM; --skip-missing runs the others")),
        }
        match provision::postgres(target) {
            Ok(postgres) => provided.postgres = Some(postgres),
            Err(error) if skip_missing => provided.skipped.push((POSTGRES_TESTS, error)),
            Err(error) => return Err(error.context("tests need PostgreSQL; --skip-missing runs the others")),
        }
        match provision::pgbouncer() {
            Ok(pgbouncer) => provided.pgbouncer = Some(pgbouncer),
            Err(error) if skip_missing => provided.skipped.push((PGBOUNCER_TESTS, error)),
            Err(error) => return Err(error.context("tests need PgBouncer; --skip-missing runs the others")),
        }
        match provision::mariadb() {
            Ok(mariadb) => provided.mariadb = Some(mariadb),
            Err(error) if skip_missing => provided.skipped.push((MARIADB_TESTS, error)),
            Err(error) => return Err(error.context("tests need MariaDB; --skip-missing runs the others")),
        }
        // Debian has no packages of these, or older ones.
        match provision::mysql(target) {
            Ok(mysql) => provided.mysql = Some(mysql),
            Err(error) => provided.skipped.push((MYSQL_TESTS, error)),
        }
        match provision::aws_cli(target) {
            Ok(aws_cli) => provided.aws_cli = Some(aws_cli),
            Err(error) => provided.skipped.push((AWS_CLI_TESTS, error)),
        }
        match provision::mongodb(target) {
            Ok(mongodb) => provided.mongodb = Some(mongodb),
            Err(error) => provided.skipped.push((MONGODB_TESTS, error)),
        }
        match provision::seaweedfs(target) {
            Ok(seaweedfs) => provided.seaweedfs = Some(seaweedfs),
            Err(error) => provided.skipped.push((STORE_TESTS, error)),
        }
        match provision::prometheus(target) {
            Ok(prometheus) => provided.prometheus = Some(prometheus),
            Err(error) => provided.skipped.push((PROMETHEUS_TESTS, error)),
        }
        match provision::terraform(target) {
            Ok(terraform) => provided.terraform = Some(terraform),
            Err(error) => provided.skipped.push((TERRAFORM_TESTS, error)),
        }
        match provision::sops(target) {
            Ok(sops) => provided.sops = Some(sops),
            Err(error) => provided.skipped.push((SOPS_TESTS, error)),
        }
        match provision::kubernetes(target) {
            Ok(kubernetes) => provided.kubernetes = Some(kubernetes),
            Err(error) => provided.skipped.push((KUBERNETES_TESTS, error)),
        }
        // To build it takes as long as everything else.
        if std::env::var_os(PREVIOUS).is_none() {
            let why = anyhow!("{PREVIOUS} names no program; `cargo xtask previous` builds one");
            provided.skipped.push((PREVIOUS_TESTS, why));
        }
        match provision::debian(target) {
            Ok(debian) => provided.debian = Some(debian),
            Err(error) => provided.skipped.push((DEBIAN_TESTS, error)),
        }
        // No package brings a privilege, so what lacks one is left out in any case, and named.
        let allowed = [(STRACE_TESTS, provision::may_trace()), (MOUNT_TESTS, provision::may_mount(target))];
        for (tests, allowed) in allowed {
            if let Err(error) = allowed
                && provided.skipped.iter().all(|(skipped, _)| *skipped != tests)
            {
                provided.skipped.push((tests, error));
            }
        }
        Ok(provided)
    }

    /// Fills `directory` with one symbolic link per tool, as `testkit::tool` expects. `replacement` overrides one tool.
    fn link(&self, directory: &Path, replacement: Option<(&str, &PathBuf)>) -> Result<()> {
        let tools = [
            ("python", &self.python),
            ("node", &self.javascript),
            ("aws-cli", &self.aws_cli),
            ("go", &self.go),
            ("strace", &self.strace),
            ("rsyslog", &self.rsyslog),
            ("faketime", &self.faketime),
            ("chromium", &self.chromium),
            ("softhsm", &self.softhsm),
            ("postgres", &self.postgres),
            ("pgbouncer", &self.pgbouncer),
            ("mariadb", &self.mariadb),
            ("mysql", &self.mysql),
            ("mongodb", &self.mongodb),
            ("seaweedfs", &self.seaweedfs),
            ("prometheus", &self.prometheus),
            ("terraform", &self.terraform),
            ("sops", &self.sops),
            ("kubernetes", &self.kubernetes),
            ("debian", &self.debian),
        ];
        fs::create_dir_all(directory)?;
        for (name, path) in tools {
            let path = replacement.filter(|(replaced, _)| *replaced == name).map(|(_, path)| path).or(path.as_ref());
            let link = directory.join(name);
            let current = fs::read_link(&link).ok();
            // Another test run may be using the link.
            if current.as_ref() == path {
                continue;
            }
            if current.is_some() {
                fs::remove_file(&link)?;
            }
            if let Some(path) = path {
                symlink(path, &link).with_context(|| format!("cannot create {}", link.display()))?;
            }
        }
        Ok(())
    }

    /// The features that the workspace is built with.
    fn features(&self) -> String {
        [CLUSTERS].into_iter().chain(self.features_of_crates()).collect::<Vec<_>>().join(",")
    }

    /// The features that are not for the tests of clusters.
    fn features_of_crates(&self) -> impl Iterator<Item = &'static str> {
        let provided = [
            (&self.softhsm, SOFTHSM),
            (&self.postgres, POSTGRES),
            (&self.pgbouncer, PGBOUNCER),
            (&self.mariadb, MARIADB),
            (&self.mysql, MYSQL),
            (&self.mongodb, MONGODB),
        ];
        provided.into_iter().filter(|(program, _)| program.is_some()).map(|(_, feature)| feature)
    }

    fn skipped(&self) -> impl Iterator<Item = &'static str> {
        self.skipped.iter().flat_map(|(tests, _)| *tests).copied()
    }
}

/// Tests that are built and have all that they need.
#[derive(Debug)]
pub(crate) struct Built {
    target: PathBuf,
    compiler: Compiler,
    provided: Provided,
    filter: Option<String>,
    has_older_databases: bool,
}

/// Provides and builds everything.
pub(crate) fn build(args: TestArgs, compiler: Compiler) -> Result<Built> {
    let target = target()?;
    let has_older_databases = has_older_databases()?;
    // The same features as the tests are built with, so that nothing is built twice; examples are among the clients.
    let build = |features: String| {
        let step = Step::cargo("build").args(["build", "--workspace", "--locked", "--all-targets"]);
        compiler.to(step).args(["--features", &features]).run()
    };
    // If everything can be installed, the features are known beforehand, and the build need not wait for downloads.
    // Linters have to see the code of all features in any case.
    let needs_all = compiler == Compiler::Linters || !args.skip_missing && exists("micromamba", "--version");
    let (built, provided) =
        both(|| needs_all.then(|| build(FEATURES.join(","))), || Provided::find(&target, args.skip_missing));
    let provided = provided?;
    built.transpose()?;
    build(provided.features())?;
    Ok(Built { target, compiler, provided, filter: args.filter, has_older_databases })
}

impl Built {
    /// Runs the tests.
    pub(crate) fn run(&self) -> Result<()> {
        let Self { target, compiler, provided, .. } = self;
        let (binary, filter) = (target.join("debug/conclave"), self.filter.as_deref());
        let prepared =
            |step: Step, tools: &Path| compiler.to(step).env("CONCLAVE_BIN", &binary).env("CONCLAVE_TEST_TOOLS", tools);
        let tools = target.join("test-tools");
        provided.link(&tools, None)?;
        if exists("cargo-nextest", "--version") {
            prepared(nextest(filter, provided), &tools).run()?;
        } else {
            for step in libtest(filter, provided) {
                prepared(step, &tools).run()?;
            }
        }
        for older in provision::OLDER_DATABASES.iter().filter(|_| self.has_older_databases) {
            let programs = provision::conda_package(target, &older.package)?;
            let tools = target.join("test-tools-older");
            provided.link(&tools, Some((older.name, &programs)))?;
            prepared(of_database(older.name, filter, provided), &tools).run()?;
        }
        provided.skipped.iter().try_for_each(|(tests, why)| {
            let tests = tests.iter().map(|tests| format!("{tests}*")).collect::<Vec<_>>().join(", ");
            say(format_args!("SKIPPED: the tests named {tests}: {why:#}"))
        })
    }
}

/// Returns whether the tests of databases run on older versions too.
fn has_older_databases() -> Result<bool> {
    match std::env::var(DATABASES).as_deref() {
        Err(_) | Ok("" | "newest") => Ok(false),
        Ok("all") => Ok(true),
        Ok(other) => bail!("{DATABASES} is {other:?}, and has to be `newest` or `all`"),
    }
}

/// The tests of rotators with this word in their names, and with the filter.
fn of_database(tests: &str, filter: Option<&str>, provided: &Provided) -> Step {
    if exists("cargo-nextest", "--version") {
        let step = nextest_run(provided);
        return step.args(["--filterset", &format!("package(rotators) and test({tests})")]).args(filter);
    }
    // It takes one filter.
    let [crates, _] = libtest(filter.or(Some(tests)), provided);
    crates
}

/// The arguments that all nextest runs share. A scaled run uses the `long` profile, which has no timeout.
fn nextest_run(provided: &Provided) -> Step {
    let is_scaled = std::env::var_os(SCALE).is_some_and(|scale| scale != "1");
    let step = Step::cargo("test").args(["nextest", "run", "--workspace", "--locked", "--features"]);
    step.args([provided.features()]).args(is_scaled.then_some("--profile=long"))
}

fn nextest(filter: Option<&str>, provided: &Provided) -> Step {
    let step = nextest_run(provided);
    let skipped: Vec<String> = provided.skipped().map(|tests| format!("test(/^{tests}/)")).collect();
    // Tests of clusters wait for half of their time; `.config/nextest.toml` bounds each kind.
    let processors = available_parallelism().map_or(1, usize::from);
    let step = step.args(["--test-threads".to_owned(), (2 * processors).to_string()]);
    let step = match skipped.as_slice() {
        [] => step,
        _ => step.args(["--filterset".to_owned(), format!("not (package(tests) and ({}))", skipped.join(" or "))]),
    };
    step.args(filter)
}

/// Without nextest: the clusters one at a time, because each takes the whole machine.
fn libtest(filter: Option<&str>, provided: &Provided) -> [Step; 2] {
    let crates = Step::cargo("test").args(["test", "--workspace", "--locked", "--exclude", "tests"]);
    let crates = crates.args(provided.features_of_crates().flat_map(|feature| ["--features", feature]));
    let crates = crates.args(filter);
    let clusters = Step::cargo("test of clusters")
        .args(["test", "--package", "tests", "--locked", "--features", CLUSTERS])
        .args(filter)
        .args(["--", "--test-threads", "1"])
        .args(provided.skipped().flat_map(|tests| ["--skip", tests]));
    [crates, clusters]
}
