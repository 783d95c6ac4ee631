//! One interface to all libraries.
//!
//! Python and Go run in driver processes, which read lines such as `{"operation": "get", "name": "db"}` and respond with
//! a `value`, or with an error's `code`, `request_id` and `message`.
//!
//! | Operation | Value |
//! |---|---|
//! | `get` | The result of a read |
//! | `cache` | The first value of a new cached secret, which the other operations then use |
//! | `current`, `refresh` | The result of that method |
//! | `notified` | The value at the latest change notification, or an empty string |

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex};
use std::thread;

use client::{Cached, Client, Secret};
use serde_json::json;
use testkit::provision::source_root;
use testkit::{Cluster, JsonLinesProcess, Program, WAIT_TIMEOUT, until};
use tokio::runtime::Runtime;

use crate::support::languages::Languages;

/// The variables that a service is configured with.
pub(super) type Environment = BTreeMap<&'static str, String>;
pub(super) type Outcome = Result<String, Failure>;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Failure {
    pub(super) code: Option<String>,
    pub(super) request_id: Option<String>,
    pub(super) message: String,
}

/// The installed libraries and their driver programs.
pub(super) struct Libraries {
    programs: [(&'static str, Program); 2],
    runtime: Arc<Runtime>,
    _installed: Languages,
}

impl Libraries {
    pub(super) fn install(cluster: &Cluster) -> Self {
        let languages = Languages::install(cluster).unwrap();
        let programs = [("python", "python/library/driver.py"), ("go", "go/driver.go")].map(|(language, source)| {
            let program = languages.program(cluster, &source_root().join("tests/clients").join(source)).unwrap();
            // The libraries treat an empty variable as unset.
            (language, program.envs(cluster.environment().keys().map(|name| (name, ""))))
        });
        Self { programs, runtime: Arc::new(Runtime::new().unwrap()), _installed: languages }
    }

    /// Starts one client per language. `label` identifies them in messages.
    pub(super) fn start(&self, label: &str, environment: &Environment) -> Vec<Driver> {
        let processes = self.programs.iter().map(|(language, program)| {
            (*language, Backend::Process(JsonLinesProcess::start(&program.clone().envs(environment)).unwrap()))
        });
        let rust = Backend::Rust(Box::new(RustDriver::new(self.runtime.clone(), environment)));
        let backends = processes.chain([("rust", rust)]);
        backends.map(|(language, backend)| Driver { name: format!("{language} ({label})"), backend }).collect()
    }
}

/// Runs a step for all drivers concurrently.
pub(super) fn each(drivers: &mut [Driver], step: impl Fn(&mut Driver) + Sync) {
    thread::scope(|scope| {
        for driver in drivers {
            scope.spawn(|| step(driver));
        }
    });
}

/// One library's client.
pub(super) struct Driver {
    pub(super) name: String,
    backend: Backend,
}

enum Backend {
    Process(JsonLinesProcess),
    Rust(Box<RustDriver>),
}

impl Driver {
    pub(super) fn call(&mut self, operation: &str, secret: &str) -> Outcome {
        let response = match &mut self.backend {
            Backend::Rust(driver) => return driver.call(operation, secret),
            Backend::Process(process) => process.call(&json!({ "operation": operation, "name": secret })).unwrap(),
        };
        let text = |field: &str| response[field].as_str().map(str::to_owned);
        text("value").ok_or_else(|| Failure {
            code: text("code"),
            request_id: text("request_id").filter(|id| !id.is_empty()),
            message: text("message").unwrap(),
        })
    }

    /// Returns the value of an operation that must succeed.
    pub(super) fn value(&mut self, operation: &str, secret: &str) -> String {
        self.call(operation, secret).unwrap_or_else(|failure| panic!("{}: {operation} failed: {failure:?}", self.name))
    }

    /// Waits until the cache holds `value` and the service has been notified of it.
    pub(super) fn wait_for_value(&mut self, secret: &str, value: &str) {
        for operation in ["current", "notified"] {
            self.wait_for(operation, secret, |outcome| outcome.as_deref() == Ok(value));
        }
    }

    /// Waits until the cache fails with the error code.
    pub(super) fn wait_for_error(&mut self, secret: &str, code: &str) {
        self.wait_for("current", secret, |outcome| outcome.as_ref().is_err_and(|e| e.code.as_deref() == Some(code)));
    }

    pub(super) fn wait_for(&mut self, operation: &str, secret: &str, is_expected: impl Fn(&Outcome) -> bool) {
        let mut last = None;
        let waited =
            until(operation, WAIT_TIMEOUT, || Ok(is_expected(last.insert(self.call(operation, secret))).then_some(())));
        assert!(waited.is_ok(), "{}: {operation} of {secret} still returns {last:?}", self.name);
    }
}

struct RustDriver {
    client: Client,
    cached: HashMap<String, (Cached, Arc<Mutex<String>>)>,
    runtime: Arc<Runtime>,
}

impl RustDriver {
    fn new(runtime: Arc<Runtime>, environment: &Environment) -> Self {
        let variable = |name| environment[name].as_str();
        let builder = Client::builder().endpoints(variable("CONCLAVE_ENDPOINTS").split(','));
        let region = environment.get("AWS_REGION").unwrap_or_else(|| &environment["AWS_DEFAULT_REGION"]);
        let builder = builder.ca_file(variable("CONCLAVE_CA")).unwrap().region(region);
        let client = runtime.block_on(async {
            if let Some(certificate) = environment.get("CONCLAVE_CERT") {
                builder.identity_files(certificate, variable("CONCLAVE_KEY")).unwrap().connect().unwrap()
            } else if let Some(id) = environment.get("AWS_ACCESS_KEY_ID") {
                builder.access_key(id, variable("AWS_SECRET_ACCESS_KEY"), None::<&str>).connect().unwrap()
            } else {
                let role = variable("AWS_ROLE_ARN");
                let token_file = variable("AWS_WEB_IDENTITY_TOKEN_FILE");
                builder.web_identity(role, "rust", token_file).connect().unwrap()
            }
        });
        Self { client, cached: HashMap::new(), runtime }
    }

    fn call(&mut self, operation: &str, name: &str) -> Outcome {
        let result = self.runtime.clone().block_on(self.perform(operation, name));
        result.map_err(|error| Failure {
            code: error.code().map(|code| code.aws_name().to_owned()),
            request_id: error.request_id().map(str::to_owned),
            message: error.to_string(),
        })
    }

    async fn perform(&mut self, operation: &str, name: &str) -> Result<String, client::Error> {
        if operation == "cache" {
            let cached = self.client.cached(name).await?;
            let notified = Arc::default();
            tokio::spawn(record_changes(cached.clone(), Arc::clone(&notified)));
            self.cached.insert(name.to_owned(), (cached, notified));
        }
        Ok(match operation {
            "get" => text(&self.client.get_secret_value(name).await?),
            "notified" => self.cached[name].1.lock().unwrap().clone(),
            "refresh" => text(&*self.cached[name].0.refresh().await?),
            _ => text(&*self.cached[name].0.current()?),
        })
    }
}

async fn record_changes(cached: Cached, notified: Arc<Mutex<String>>) {
    loop {
        cached.changed().await;
        if let Ok(secret) = cached.current() {
            *notified.lock().unwrap() = text(&secret);
        }
    }
}

fn text(secret: &Secret) -> String {
    String::from_utf8(secret.value.expose_bytes().to_vec()).unwrap()
}
