//! With two clusters, a write reaches only the one that the highest source names, or neither.

use std::fs;
use std::path::Path;

use testkit::{Cluster, Program};

use super::run::{conclave, write};

const NAMES: [&str; 2] = ["blue", "green"];
const SETTINGS: [(&str, &str); 4] = [
    ("CONCLAVE_ENDPOINTS", "--endpoints"),
    ("CONCLAVE_CA", "--ca"),
    ("CONCLAVE_CERT", "--cert"),
    ("CONCLAVE_KEY", "--key"),
];

/// For each source, the index of the cluster that it names.
#[derive(Debug)]
struct Case {
    saved: Vec<usize>,
    option: Option<usize>,
    is_option_an_address: bool,
    variable: Option<usize>,
    project: Option<usize>,
    no_project: bool,
    env_file: Option<usize>,
    /// Whether `run` gets the options, and starts the write as its program.
    is_nested: bool,
}

impl Case {
    fn generate(random: &mut fastrand::Rng) -> Self {
        let source = |one_in| (random.u8(..one_in) == 0).then(|| random.usize(..2));
        let [option, variable, project, env_file] = [4, 3, 2, 2].map(source);
        Self {
            saved: (0..2).filter(|_| random.u8(..4) != 0).collect(),
            option,
            is_option_an_address: random.bool(),
            variable,
            project,
            no_project: random.u8(..5) == 0,
            env_file,
            is_nested: random.u8(..3) == 0,
        }
    }

    /// Applies the manual's table. `None` means that the command must fail.
    fn expected(&self) -> Option<usize> {
        let saved = |index: usize| self.saved.contains(&index).then_some(index);
        let agreeing = |index: usize| saved(index).filter(|_| self.env_file.is_none_or(|loaded| loaded == index));
        match (self.option, self.variable, self.project.filter(|_| !self.no_project)) {
            (Some(index), ..) if self.is_option_an_address => Some(index),
            (Some(index), ..) => saved(index),
            (None, Some(index), _) => agreeing(index),
            (None, None, Some(index)) if saved(index).is_some() => agreeing(index),
            (None, None, Some(_)) => self.env_file,
            (None, None, None) => self.env_file.or_else(|| (self.saved.len() == 1).then(|| self.saved[0])),
        }
    }

    fn command(&self, clusters: &[Cluster; 2], logins: &Path, home: &Path, secret: &str) -> Program {
        let directory = home.join(".config/conclave/clusters");
        fs::create_dir_all(&directory).unwrap();
        for file in self.saved.iter().map(|index| format!("{}.toml", NAMES[*index])) {
            fs::copy(logins.join(&file), directory.join(&file)).unwrap();
        }
        if let Some(index) = self.project {
            fs::write(home.join(".conclave.toml"), format!("cluster = '{}'", NAMES[index])).unwrap();
        }
        let setting = |index: usize, name| clusters[index].variable(name).unwrap();
        let binary = clusters[0].provision().binary();
        let mut program = Program::new(binary, home).in_directory(home);
        program = program.envs(self.variable.map(|index| ("CONCLAVE_CLUSTER", NAMES[index])));
        if let Some(index) = self.env_file {
            program = program.envs(SETTINGS.map(|(name, _)| (name, setting(index, name))));
        }

        let mut options = match self.option {
            Some(index) if self.is_option_an_address => {
                SETTINGS.iter().flat_map(|(name, option)| [*option, setting(index, name)]).collect()
            }
            Some(index) => vec!["--cluster", NAMES[index]],
            None => Vec::new(),
        };
        let no_project = self.no_project.then_some("--no-project");
        options.extend(no_project);
        let create = ["secret", "create", secret];
        if self.is_nested {
            program
                .args(["run", "--env", "A=marker"])
                .args(options)
                .args(["--"])
                .args([binary])
                .args(create)
                .args(no_project)
        } else {
            program.args(create).args(options)
        }
    }
}

#[ignore = "cluster"]
#[test]
fn write_reaches_only_the_named_cluster() {
    let seed = testkit::settings::seed();
    println!("replay with {}={seed}", testkit::settings::SEED_VARIABLE);
    let mut random = fastrand::Rng::with_seed(seed);
    let clusters = [(); 2].map(|()| Cluster::start(1).unwrap());
    let first_home = tempfile::tempdir().unwrap();
    for (cluster, name) in clusters.iter().zip(NAMES) {
        write(cluster, "secret create marker", name);
        let login = conclave(cluster, &format!("login --cluster {name}")).envs([("HOME", first_home.path())]);
        login.run().unwrap().success().unwrap();
    }
    let logins = first_home.path().join(".config/conclave/clusters");

    let mut expected = [(); 2].map(|()| vec!["marker".to_owned()]);
    let mut cases = Vec::new();
    for number in 0..testkit::scaled(60) {
        let case = Case::generate(&mut random);
        let home = tempfile::tempdir().unwrap();
        let secret = format!("case-{number}");
        let output = case.command(&clusters, &logins, home.path(), &secret).stdin("value").run().unwrap();
        match case.expected() {
            Some(index) if output.code == Some(0) => expected[index].push(secret),
            // The program does not inherit a credential, so only a saved login works inside it.
            Some(index) => {
                let is_by_address = case.option.map_or(case.env_file.is_some(), |_| case.is_option_an_address);
                assert!(case.is_nested, "{} in {case:?}: {output:?}", NAMES[index]);
                assert!(is_by_address, "{} in {case:?}: {output:?}", NAMES[index]);
            }
            None => assert_eq!(output.code, Some(if case.is_nested { 125 } else { 2 }), "{case:?}: {output:?}"),
        }
        cases.push(format!("{number}: {case:?}"));
    }

    // The shell and the project name blue, so a program must not reach green through a second project.
    let home = first_home.path();
    fs::create_dir(home.join("other")).unwrap();
    fs::write(home.join(".conclave.toml"), "cluster = 'blue'").unwrap();
    fs::write(home.join("other/.conclave.toml"), "cluster = 'green'").unwrap();
    let script = format!("cd other && '{}' secret create stray", clusters[0].provision().binary().display());
    let run = clusters[0].conclave(["run", "--env", "A=marker", "--", "sh", "-c", &script]);
    let output = run.envs([("HOME", home)]).in_directory(home).stdin("value").run().unwrap();
    assert_eq!(output.code, Some(2), "{output:?}");
    assert!(output.stderr.contains("names the cluster green"), "{output:?}");

    for (cluster, mut expected) in clusters.iter().zip(expected) {
        let listed = conclave(cluster, "secret list").run().unwrap().success().unwrap();
        let mut listed: Vec<_> = listed.lines().collect();
        listed.sort_unstable();
        expected.sort_unstable();
        assert_eq!(listed, expected, "{cases:#?}");
    }

    let options = SETTINGS.iter().flat_map(|(name, option)| [*option, clusters[1].variable(name).unwrap()]);
    let login = conclave(&clusters[1], "login --cluster blue").args(options).envs([("HOME", first_home.path())]);
    let refused = login.run().unwrap();
    assert!(refused.stderr.contains("conclave logout --cluster blue"), "{refused:?}");
}
