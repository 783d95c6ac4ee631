//! The web console: HTML from the server, with one stylesheet and one small script. All of it works without the script.
//!
//! A page calls the use cases of `service` with the visitor's cookie as the credential, so it is authorized, throttled
//! and recorded like any other request. No page decides what a visitor may do.
//!
//! ```text
//! security          the host, the origin of a form, the headers of every answer
//! request           the cookie, the fields of a request, and calls of operations
//! response_tree     the answer of an operation, as a template reads it
//! policy_editor     editors of policies, which overwrite no other edit
//! key_value_editor  a JSON object as rows of keys and values
//! pages/            one file for each page, with its template in `templates/`
//! ```
//!
//! # Decisions
//! * A name is a parameter and never a part of a path: `prod/../x` is a legal name. No URL is logged.
//! * A GET changes nothing and shows no value. A value is only in the answer to a POST.
//! * Nothing is loaded from another host, and no answer is compressed: its length would tell of a value.

mod assets;
mod chart;
mod form;
mod key_value_editor;
mod layout;
mod pages;
mod policy_editor;
mod request;
mod response_tree;
mod security;

use std::sync::{Arc, OnceLock};

use axum::Router;
use axum::extract::Request;
use service::{Service, SessionTimes};

/// The settings of a node's console.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Names and addresses by which browsers may ask for it; `*.example.com` stands for one more label.
    pub hosts: Vec<String>,
    /// False if it is served without TLS, on this machine alone.
    pub is_https: bool,
    /// True if browsers are told to use HTTPS for all ports of the host.
    pub has_hsts: bool,
    /// The times after which a session ends.
    pub times: SessionTimes,
    /// The URL of the node's client port, for sample code.
    pub endpoint: String,
    /// Id of the node.
    pub node: u64,
}

/// The console of a node. Until it has a service, it says that the node is sealed.
#[derive(Debug)]
pub struct Console {
    settings: Settings,
    service: OnceLock<Service>,
}

impl Console {
    /// A console without a service.
    pub fn new(settings: Settings) -> Arc<Self> {
        Arc::new(Self { settings, service: OnceLock::new() })
    }

    /// Has the console serve from now on.
    pub fn open(&self, service: Service) {
        self.service.get_or_init(|| service);
    }

    /// Everything that the console's port answers.
    pub fn router(self: &Arc<Self>) -> Router {
        let console = self.clone();
        Router::new().fallback(move |request: Request| {
            let console = console.clone();
            async move {
                let mut response = match security::refusal(&console.settings, &request) {
                    Some(refusal) => refusal,
                    None => Box::pin(pages::answer(&console, request)).await,
                };
                security::protect(&console.settings, response.headers_mut());
                response
            }
        })
    }
}
