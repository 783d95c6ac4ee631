//! `cargo xtask test`: provisions the test dependencies, then builds and runs the tests.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::thread::available_parallelism;

use anyhow::{Context, Result, anyhow, bail};
use clap::Args;

use crate::provision;
use crate::step::{Step, exists, in_parallel, print_status, root, target};

/// The feature that enables the cluster tests, which are otherwise ignored.
const CLUSTERS: &str = "tests/clusters";
/// Name prefixes of the tests that need Python. The other `*_TESTS` lists work the same way.
const PYTHON_TESTS: &[&str] = &[
    "clients::dotenv::",
    "aws::cloudwatch::",
    "clients::ansible::",
    "audit::lookup::no_secret_",
    "audit::lookup::unmodified_",
    "audit::completeness::every_value_",
    "clients::interop::",
    "clients::console::",
    "aws::iam::boto3_",
    "aws::iam::aws_cli_",
    "aws::kms::boto3_",
    "clients::kms_tools::",
    "clients::kubernetes::",
    "aws::model::",
    "docs::",
    "operations::released_data::",
    "aws::resource_policies::boto3_",
    "rotation::rotators::python_",
    "rotation::applications::",
    "rotation::under_chaos::",
    "clients::agent::sdks::",
    "aws::sts::",
    "aws::sdk_coverage::boto3_",
    "aws::sdk_coverage::aws_cli_",
    "aws::sdk_coverage::caching_library_",
];
const JAVASCRIPT_TESTS: &[&str] = &[
    "clients::agent::sdks::sdks_",
    "aws::cloudwatch::clients_",
    "audit::lookup::unmodified_",
    "clients::console::browser_",
    "clients::dotenv::",
    "docs::programs_",
    "rotation::applications::",
    "aws::sdk_coverage::javascript_",
];
const AWS_CLI_TESTS: &[&str] = &["aws::cloudwatch::clients_", "audit::lookup::aws_cli_2_"];
const GO_TESTS: &[&str] = &["docs::programs_", "rotation::applications::"];
/// The feature that enables the PKCS#11 provider tests, which need SoftHSM.
const SOFTHSM: &str = "key-service/softhsm";
const SOFTHSM_TESTS: &[&str] = &["encryption::pkcs11::"];
/// Features that enable the rotator tests against real database servers.
const POSTGRES: &str = "rotators/real-postgres";
const PGBOUNCER: &str = "rotators/real-pgbouncer";
const MARIADB: &str = "rotators/real-mariadb";
const MYSQL: &str = "rotators/real-mysql";
const MONGODB: &str = "rotators/real-mongodb";
const FEATURES: [&str; 7] = [CLUSTERS, SOFTHSM, POSTGRES, PGBOUNCER, MARIADB, MYSQL, MONGODB];
/// The environment variable that selects database versions: `newest` or `all`.
const DATABASES: &str = "CONCLAVE_TEST_DATABASES";
/// The environment variable that scales up the size of tests.
pub(crate) const SCALE: &str = "CONCLAVE_TEST_SCALE";
/// The cluster tests that rotate PostgreSQL passwords.
const POSTGRES_TESTS: &[&str] = &[
    "clients::console::browser_setup::postgres_",
    "rotation::rotators::databases_",
    "rotation::rotators::postgres_",
    "rotation::applications::",
    "rotation::under_chaos::",
];
/// These tests are a module in the `rotators` crate.
const PGBOUNCER_TESTS: &[&str] = &["pooler::"];
const MARIADB_TESTS: &[&str] = &["rotation::rotators::databases_"];
const MONGODB_TESTS: &[&str] = &["clients::kms_tools::mongodb_", "rotation::rotators::databases_"];
/// These tests are a module in the `rotators` crate. No cluster test uses MySQL.
const MYSQL_TESTS: &[&str] = &["mysql::"];
/// The tests that need an S3-compatible store.
const STORE_TESTS: &[&str] = &[
    "audit::restore::trail_restores_from_bucket_",
    "operations::backup::stores_",
    "operations::backup::proxied_versioned_bucket_",
    "operations::restore::restore_from_object_",
];
const RSYSLOG_TESTS: &[&str] = &["audit::sinks::rsyslog_"];
const PROMETHEUS_TESTS: &[&str] = &["operations::prometheus::"];
const TERRAFORM_TESTS: &[&str] = &["clients::terraform::"];
const SOPS_TESTS: &[&str] = &["clients::kms_tools::sops_"];
const VAULT_TESTS: &[&str] = &["clients::import::vault::", "docs::migration::"];
/// The tests that need the Kubernetes API server.
const KUBERNETES_TESTS: &[&str] = &["clients::kubernetes::", "deploy::chart::"];
/// The tests of the packages.
const DEBIAN_TESTS: &[&str] = &["operations::package::"];
/// The tests that trace system calls.
const STRACE_TESTS: &[&str] = &[
    "audit::completeness::record_is_synced_",
    "operations::cluster_health::hanging_",
    "operations::health::hanging_disk_",
    "faults::fsync::",
];
const BROWSER_TESTS: &[&str] = &["clients::console::browser_"];
/// The tests that shift clocks.
const FAKETIME_TESTS: &[&str] = &["operations::certificates::offline_cluster_", "operations::cluster_health::skewed_"];
/// The tests whose documentation examples need jq.
const JQ_TESTS: &[&str] = &["clients::kubernetes::", "docs::"];
const OPENSSL_TESTS: &[&str] = &["clients::console::browser_sso::"];
const VIM_TESTS: &[&str] = &["clients::edit::vim_"];
/// The tests that need the binary of the previous release.
const PREVIOUS_TESTS: &[&str] = &["operations::upgrade::previous_release_"];
/// The environment variable that points to the binary of the previous release.
const PREVIOUS: &str = "CONCLAVE_PREVIOUS";
/// The tests that mount a tmpfs.
const MOUNT_TESTS: &[&str] =
    &["audit::completeness::full_audit_disk_", "faults::disk_full::", "operations::cluster_health::filling_"];

#[derive(Debug, Default, Args)]
pub(crate) struct TestArgs {
    /// Skip tests whose dependencies are missing on this machine, and list them
    #[arg(long)]
    skip_missing: bool,
    /// Run only tests whose names contain this string, in any package
    filter: Option<String>,
}

/// The compiler for workspace crates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Compiler {
    Rustc,
    /// The `.ci/compiler` wrapper, which runs clippy and rustdoc.
    Linters,
}

impl Compiler {
    /// Configures a Cargo step to use this compiler.
    fn configure(self, step: Step) -> Step {
        match self {
            Self::Rustc => step,
            Self::Linters => step.env("RUSTC_WORKSPACE_WRAPPER", root().join(".ci/compiler")),
        }
    }
}

/// The external test dependencies that were provisioned.
#[derive(Debug, Default)]
struct TestDependencies {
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
    vault: Option<PathBuf>,
    kubernetes: Option<PathBuf>,
    debian: Option<PathBuf>,
    /// Name prefixes of the skipped tests, with the reason.
    skipped: Vec<(&'static [&'static str], anyhow::Error)>,
}

impl TestDependencies {
    fn find(target: &Path, skip_missing: bool) -> Result<Self> {
        let mut provided = Self::default();
        match provision::python(target) {
            Ok(python) => provided.python = Some(python),
            Err(error) if skip_missing => provided.skipped.push((PYTHON_TESTS, error)),
            Err(error) => return Err(error.context("tests need Python; pass --skip-missing to skip them")),
        }
        match provision::javascript(target) {
            Ok(javascript) => provided.javascript = Some(javascript),
            Err(error) if skip_missing => provided.skipped.push((JAVASCRIPT_TESTS, error)),
            Err(error) => return Err(error.context("tests need Node.js; pass --skip-missing to skip them")),
        }
        match provision::go() {
            Ok(go) => provided.go = Some(go),
            Err(error) if skip_missing => provided.skipped.push((GO_TESTS, error)),
            Err(error) => return Err(error.context("tests need Go; pass --skip-missing to skip them")),
        }
        match provision::strace() {
            Ok(strace) => provided.strace = Some(strace),
            Err(error) if skip_missing => provided.skipped.push((STRACE_TESTS, error)),
            Err(error) => return Err(error.context("tests need strace; pass --skip-missing to skip them")),
        }
        match provision::rsyslog(target) {
            Ok(rsyslog) => provided.rsyslog = Some(rsyslog),
            Err(error) if skip_missing => provided.skipped.push((RSYSLOG_TESTS, error)),
            Err(error) => return Err(error.context("tests need rsyslog; pass --skip-missing to skip them")),
        }
        match provision::chromium() {
            Ok(chromium) => provided.chromium = Some(chromium),
            Err(error) if skip_missing => provided.skipped.push((BROWSER_TESTS, error)),
            Err(error) => return Err(error.context("tests need Chromium; pass --skip-missing to skip them")),
        }
        match provision::faketime() {
            Ok(faketime) => provided.faketime = Some(faketime),
            Err(error) if skip_missing => provided.skipped.push((FAKETIME_TESTS, error)),
            Err(error) => return Err(error.context("tests need libfaketime; pass --skip-missing to skip them")),
        }
        match provision::jq() {
            Ok(()) => {}
            Err(error) if skip_missing => provided.skipped.push((JQ_TESTS, error)),
            Err(error) => return Err(error.context("tests need jq; pass --skip-missing to skip them")),
        }
        match provision::openssl() {
            Ok(()) => {}
            Err(error) if skip_missing => provided.skipped.push((OPENSSL_TESTS, error)),
            Err(error) => return Err(error.context("tests need OpenSSL; pass --skip-missing to skip them")),
        }
        match provision::vim() {
            Ok(()) => {}
            Err(error) if skip_missing => provided.skipped.push((VIM_TESTS, error)),
            Err(error) => return Err(error.context("tests need Vim; pass --skip-missing to skip them")),
        }
        match provision::softhsm() {
            Ok(softhsm) => provided.softhsm = Some(softhsm),
            Err(error) if skip_missing => provided.skipped.push((SOFTHSM_TESTS, error)),
            Err(error) => return Err(error.context("tests need SoftHSM; pass --skip-missing to skip them")),
        }
        match provision::postgres(target) {
            Ok(postgres) => provided.postgres = Some(postgres),
            Err(error) if skip_missing => provided.skipped.push((POSTGRES_TESTS, error)),
            Err(error) => return Err(error.context("tests need PostgreSQL; pass --skip-missing to skip them")),
        }
        match provision::pgbouncer() {
            Ok(pgbouncer) => provided.pgbouncer = Some(pgbouncer),
            Err(error) if skip_missing => provided.skipped.push((PGBOUNCER_TESTS, error)),
            Err(error) => return Err(error.context("tests need PgBouncer; pass --skip-missing to skip them")),
        }
        match provision::mariadb() {
            Ok(mariadb) => provided.mariadb = Some(mariadb),
            Err(error) if skip_missing => provided.skipped.push((MARIADB_TESTS, error)),
            Err(error) => return Err(error.context("tests need MariaDB; pass --skip-missing to skip them")),
        }
        // Debian lacks these, or only has older versions.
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
        match provision::vault(target) {
            Ok(vault) => provided.vault = Some(vault),
            Err(error) => provided.skipped.push((VAULT_TESTS, error)),
        }
        match provision::kubernetes(target) {
            Ok(kubernetes) => provided.kubernetes = Some(kubernetes),
            Err(error) => provided.skipped.push((KUBERNETES_TESTS, error)),
        }
        // Building the previous release takes as long as everything else together, so it is opt-in.
        if std::env::var_os(PREVIOUS).is_none() {
            let reason = anyhow!("{PREVIOUS} is not set; build the previous release with `cargo xtask previous`");
            provided.skipped.push((PREVIOUS_TESTS, reason));
        }
        match provision::packaging_tools().and_then(|()| provision::debian(target)) {
            Ok(debian) => provided.debian = Some(debian),
            Err(error) => provided.skipped.push((DEBIAN_TESTS, error)),
        }
        // Privileges cannot be installed, so tests that need a missing privilege are always skipped and reported.
        let allowed = [(STRACE_TESTS, provision::check_can_trace()), (MOUNT_TESTS, provision::check_can_mount(target))];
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
            ("vault", &self.vault),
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

    /// Returns the comma-separated features to build the workspace with.
    fn features(&self) -> String {
        [CLUSTERS].into_iter().chain(self.crate_features()).collect::<Vec<_>>().join(",")
    }

    /// Returns the enabled features, except the cluster test feature.
    fn crate_features(&self) -> impl Iterator<Item = &'static str> {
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

/// Tests that are built and provisioned.
#[derive(Debug)]
pub(crate) struct BuiltTests {
    target: PathBuf,
    compiler: Compiler,
    provided: TestDependencies,
    filter: Option<String>,
    has_older_databases: bool,
}

/// Provisions the dependencies and builds all targets.
pub(crate) fn build(args: TestArgs, compiler: Compiler) -> Result<BuiltTests> {
    let target = target()?;
    let has_older_databases = has_older_databases()?;
    // Use the same features as the test run, so that nothing is built twice. Some tests run examples as clients.
    let build = |features: String| {
        let step = Step::cargo("build").args(["build", "--workspace", "--locked", "--all-targets"]);
        compiler.configure(step).args(["--features", &features]).run()
    };
    // If everything can be installed, the features are known in advance and the build need not wait for downloads.
    // Linters always need all features.
    let needs_all = compiler == Compiler::Linters || !args.skip_missing && exists("micromamba", "--version");
    let (built, provided) = in_parallel(
        || needs_all.then(|| build(FEATURES.join(","))),
        || TestDependencies::find(&target, args.skip_missing),
    );
    let provided = provided?;
    built.transpose()?;
    build(provided.features())?;
    Ok(BuiltTests { target, compiler, provided, filter: args.filter, has_older_databases })
}

impl BuiltTests {
    pub(crate) fn run(&self) -> Result<()> {
        let Self { target, compiler, provided, .. } = self;
        let (binary, filter) = (target.join("debug/conclave"), self.filter.as_deref());
        let prepared = |step: Step, tools: &Path| {
            compiler.configure(step).env("CONCLAVE_BIN", &binary).env("CONCLAVE_TEST_TOOLS", tools)
        };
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
            prepared(database_tests(older.name, filter, provided), &tools).run()?;
        }
        provided.skipped.iter().try_for_each(|(tests, why)| {
            let tests = tests.iter().map(|tests| format!("{tests}*")).collect::<Vec<_>>().join(", ");
            print_status(format_args!("SKIPPED: {tests}: {why:#}"))
        })
    }
}

/// Returns whether the database tests also run against older versions.
fn has_older_databases() -> Result<bool> {
    match std::env::var(DATABASES).as_deref() {
        Err(_) | Ok("" | "newest") => Ok(false),
        Ok("all") => Ok(true),
        Ok(other) => bail!("{DATABASES} must be `newest` or `all`, not {other:?}"),
    }
}

/// Returns a step that runs the `rotators` tests whose names match both `tests` and `filter`.
fn database_tests(tests: &str, filter: Option<&str>, provided: &TestDependencies) -> Step {
    if exists("cargo-nextest", "--version") {
        let step = nextest_run(provided);
        return step.args(["--filterset", &format!("package(rotators) and test({tests})")]).args(filter);
    }
    // libtest cannot intersect two filters.
    let [crates, _] = libtest(filter.or(Some(tests)), provided);
    crates
}

/// The arguments that all nextest runs share. A scaled run uses the `long` profile, which has no timeout.
fn nextest_run(provided: &TestDependencies) -> Step {
    let is_scaled = std::env::var_os(SCALE).is_some_and(|scale| scale != "1");
    let step = Step::cargo("test").args(["nextest", "run", "--workspace", "--locked", "--features"]);
    step.args([provided.features()]).args(is_scaled.then_some("--profile=long"))
}

fn nextest(filter: Option<&str>, provided: &TestDependencies) -> Step {
    let step = nextest_run(provided);
    let skipped: Vec<String> = provided.skipped().map(|tests| format!("test(/^{tests}/)")).collect();
    // Cluster tests are idle half of the time. `.config/nextest.toml` limits the concurrency of each test group.
    let processors = available_parallelism().map_or(1, usize::from);
    let step = step.args(["--test-threads".to_owned(), (2 * processors).to_string()]);
    let step = match skipped.as_slice() {
        [] => step,
        _ => step.args(["--filterset".to_owned(), format!("not (package(tests) and ({}))", skipped.join(" or "))]),
    };
    step.args(filter)
}

/// Returns the steps to use without nextest. Cluster tests run serially, because each uses the whole machine.
fn libtest(filter: Option<&str>, provided: &TestDependencies) -> [Step; 2] {
    let crates = Step::cargo("test").args(["test", "--workspace", "--locked", "--exclude", "tests"]);
    let crates = crates.args(provided.crate_features().flat_map(|feature| ["--features", feature]));
    let crates = crates.args(filter);
    let clusters = Step::cargo("cluster tests")
        .args(["test", "--package", "tests", "--locked", "--features", CLUSTERS])
        .args(filter)
        .args(["--", "--test-threads", "1"])
        .args(provided.skipped().flat_map(|tests| ["--skip", tests]));
    [crates, clusters]
}
