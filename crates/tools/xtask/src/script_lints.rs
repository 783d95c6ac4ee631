//! Lints for Python, JavaScript and Go. Scripts outside `tests/` are product code, and are type-checked as well.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};

use crate::provision::{ensure_none_missing, sources};
use crate::source_tree::source_files;
use crate::step::{Step, print_status, root};
use crate::{generate, go};

/// The list of exempt scripts, one path per line.
const EXEMPT: &str = ".config/unlinted-scripts.txt";

/// Lints every script that is neither exempt nor generated, and checks that the generated code is current.
pub(crate) fn lint(target: &Path, skip_missing: bool) -> Result<()> {
    let interpreters = [("python", sources::PYTHON), ("node", sources::NODE), ("go", sources::GO)].into_iter();
    let missing = interpreters.filter_map(|(name, source)| Some((name, source.missing_prerequisite(target)?)));
    let missing: Vec<_> = missing.collect();
    if skip_missing && let Some((name, prerequisite)) = missing.first() {
        return print_status(format_args!("left out the script linters, which need {name}: {}", prerequisite.remedy()));
    }
    ensure_none_missing(&missing)?;

    let exempt = fs::read_to_string(root().join(EXEMPT))?;
    let mut files = source_files()?;
    files.retain(|file| !exempt.lines().any(|line| file == Path::new(line)));
    files.retain(|file| !generate::GENERATED.iter().any(|directory| file.starts_with(directory)));
    let with_extension = |extensions: &[&str]| -> Vec<&PathBuf> {
        files.iter().filter(|file| extensions.iter().any(|wanted| file.extension() == Some(wanted.as_ref()))).collect()
    };
    let python = with_extension(&["py"]);
    let javascript = with_extension(&["js", "cjs", "mjs"]);

    let interpreter = sources::PYTHON.install(target)?;
    let module = |name| Step::new(name, &interpreter).args(["-m", name]);
    check(module("ruff").args(["check", "--no-cache", "--config", ".config/ruff.toml"]), &python)?;
    let mypy = module("mypy").args(["--strict", "--ignore-missing-imports", "--cache-dir"]).args([target.join("mypy")]);
    check(mypy, &product(&python))?;
    generate::check_python(target)?;

    lint_go(target, &with_extension(&["go"]))?;
    if skip_missing && !generate::has_go_generator() {
        print_status("left out the check of the generated Go code, which needs Debian 12's protoc-gen-go")?;
    } else {
        generate::check_go(target)?;
    }

    let node = sources::NODE.install(target)?;
    let packages = node.with_file_name("node_modules");
    let program = |name| Step::new(name, &node).args([packages.join(".bin").join(name)]);
    check(program("biome").args(["lint", "--error-on-warnings"]), &javascript)?;
    let tsc = program("tsc").args(["--noEmit", "--allowJs", "--checkJs", "--strict", "--types", "node", "--typeRoots"]);
    check(tsc.args([packages.join("@types")]), &product(&javascript))
}

fn lint_go(target: &Path, files: &[&PathBuf]) -> Result<()> {
    let gofmt = sources::GO.install(target)?.with_file_name("gofmt");
    let unformatted = Step::new("gofmt", gofmt).args(["-l"]).args(files).output()?;
    ensure!(unformatted.is_empty(), "gofmt: run `gofmt -w` on these files:\n{unformatted}");

    let module = tempfile::tempdir()?;
    let library = Path::new(go::LIBRARY);
    let vet = go::module(target, &root().join(library), module.path())?.args(["vet"]);
    vet.clone().args([go::IMPORT_PATH]).run_quietly()?;
    // Every other file is a whole program.
    let mut programs = files.iter().filter(|file| file.parent() != Some(library));
    programs.try_for_each(|program| vet.clone().args([root().join(program)]).run_quietly())
}

fn product<'a>(files: &[&'a PathBuf]) -> Vec<&'a PathBuf> {
    files.iter().copied().filter(|file| !file.starts_with("tests")).collect()
}

fn check(linter: Step, files: &[&PathBuf]) -> Result<()> {
    // Without arguments, a linter would search the whole tree.
    if files.is_empty() { Ok(()) } else { linter.args(files).run_quietly() }
}
