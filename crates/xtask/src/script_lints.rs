//! Lints for Python and JavaScript. Scripts outside `tests/` are product code, and are type-checked as well.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Result;

use crate::provision;
use crate::step::{Step, root};

/// The list of exempt scripts, one path per line.
const EXEMPT: &str = ".config/unlinted-scripts.txt";
/// Directories that contain no first-party source.
const IGNORED: [&str; 3] = [".git", "target", "node_modules"];

/// Lints every script that is not exempt.
pub(crate) fn lint(target: &Path) -> Result<()> {
    let exempt = fs::read_to_string(root().join(EXEMPT))?;
    let mut files = Vec::new();
    collect(Path::new(""), &mut files)?;
    files.retain(|file| !exempt.lines().any(|line| file == Path::new(line)));
    let with_extension = |extensions: &[&str]| -> Vec<&PathBuf> {
        files.iter().filter(|file| extensions.iter().any(|wanted| file.extension() == Some(wanted.as_ref()))).collect()
    };
    let (python, javascript) = (with_extension(&["py"]), with_extension(&["js", "cjs", "mjs"]));

    let interpreter = provision::python(target)?;
    let module = |name| Step::new(name, &interpreter).args(["-m", name]);
    check(module("ruff").args(["check", "--no-cache", "--config", ".config/ruff.toml"]), &python)?;
    let mypy = module("mypy").args(["--strict", "--ignore-missing-imports", "--cache-dir"]).args([target.join("mypy")]);
    check(mypy, &product(&python))?;

    let packages = provision::javascript(target)?.with_file_name("node_modules");
    let program = |name| Step::new(name, packages.join(".bin").join(name));
    check(program("biome").args(["lint", "--error-on-warnings"]), &javascript)?;
    let tsc = program("tsc").args(["--noEmit", "--allowJs", "--checkJs", "--strict", "--types", "node", "--typeRoots"]);
    check(tsc.args([packages.join("@types")]), &product(&javascript))
}

fn product<'a>(files: &[&'a PathBuf]) -> Vec<&'a PathBuf> {
    files.iter().copied().filter(|file| !file.starts_with("tests")).collect()
}

fn check(linter: Step, files: &[&PathBuf]) -> Result<()> {
    // Without arguments, a linter would search the whole tree.
    if files.is_empty() { Ok(()) } else { linter.args(files).run_in_background() }
}

/// Collects the files under `directory`, as paths relative to the workspace root.
fn collect(directory: &Path, files: &mut Vec<PathBuf>) -> Result<()> {
    for entry in fs::read_dir(root().join(directory))? {
        let entry = entry?;
        let path = directory.join(entry.file_name());
        if !entry.file_type()?.is_dir() {
            files.push(path);
        } else if !IGNORED.iter().any(|ignored| entry.file_name() == *ignored) {
            collect(&path, files)?;
        }
    }
    Ok(())
}
