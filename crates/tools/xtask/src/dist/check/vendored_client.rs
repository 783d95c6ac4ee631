//! Builds an application that uses the `client` crate, as an air-gapped site does.

use std::fs;

use anyhow::Result;

use crate::step::{Step, root};

pub(super) fn check() -> Result<()> {
    // Outside the repository, so that Cargo finds neither the workspace nor its configuration.
    let project = tempfile::tempdir()?;
    let cargo_home = tempfile::tempdir()?;
    let project = project.path();
    let repository = toml::Value::from(format!("file://{}", root().display()));
    let manifest =
        format!("[package]\nname = \"app\"\nedition = \"2024\"\n\n[dependencies]\nclient = {{ git = {repository} }}\n");
    fs::write(project.join("Cargo.toml"), manifest)?;
    // Use the versions that the workspace is tested with.
    fs::copy(root().join("Cargo.lock"), project.join("Cargo.lock"))?;
    fs::create_dir(project.join("src"))?;
    fs::write(project.join("src/main.rs"), "fn main() {\n    drop(client::Client::builder());\n}\n")?;

    let sources = Step::cargo("vendor").args(["vendor"]).in_directory(project).output()?;
    fs::create_dir(project.join(".cargo"))?;
    fs::write(project.join(".cargo/config.toml"), sources)?;
    // With an empty home directory, the vendored crates are the only sources.
    Step::cargo("vendored build")
        .args(["run", "--frozen", "--target-dir", "target"])
        .env("CARGO_HOME", cargo_home.path())
        .env("PROTOC", "/bin/false")
        .in_directory(project)
        .run()
}
