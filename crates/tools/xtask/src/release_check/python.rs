//! Repeats the Python library's gunicorn test with the interpreters and worker classes that CI leaves out.

use anyhow::{Context, Result};

use crate::provision::{Source, gunicorn_environment};
use crate::step::print_status;
use crate::test::{Need, Plan, Purpose, Scope, TestArgs};

const INTERPRETERS: [(&str, &Source); 2] = [
    ("oldest", &Source::Conda { packages: &["python=3.9"], path: "bin/python" }),
    ("newest", &Source::Conda { packages: &["python=3.15"], path: "bin/python" }),
];

pub(super) fn run() -> Result<()> {
    let scope = Scope { all: true, packages: vec!["tests".to_owned()], ..Scope::default() };
    let plan = Plan::new(TestArgs { scope, purpose: Purpose::Only(Need::PythonVersions), ..TestArgs::default() })?;
    for (age, base) in INTERPRETERS {
        let python = Source::Derived { base, create: gunicorn_environment };
        for worker in ["sync", "gevent"] {
            let variant = format!("the {age} Python with {worker} workers");
            print_status(format_args!("python: {variant}"))?;
            plan.run_variant(("python", python), "CONCLAVE_TEST_GUNICORN_WORKER", worker).context(variant)?;
        }
    }
    Ok(())
}
