//! The web console: server-rendered HTML with one stylesheet and one script. Every page works without JavaScript.
//!
//! Pages call the service's operations with the session cookie as the credential, so they are authorized, throttled and
//! audited like any other request. The console makes no authorization decisions itself.
//!
//! A request first passes the host and origin checks. Its cookie and fields are then parsed, and the page's handler
//! calls operations and renders their responses with a template. Policy editors detect concurrent edits, and JSON
//! objects can be edited as key/value rows.
//!
//! # Design decisions
//! * Resource names go in query parameters, never in the path, because `prod/../x` is a valid name. URLs are never
//!   logged.
//! * A GET has no side effects and never reveals a secret value. Values appear only in responses to a POST.
//! * A form applies only to what its page showed: see `shown`.
//! * Nothing is loaded from other hosts. Responses are never compressed, because their length could leak a secret
//!   value.

mod assets;
mod chart;
mod concurrent;
mod confirmation;
mod cookies;
mod expiry_badge;
mod fetch;
mod fingerprint;
mod flash;
mod form;
mod key_value_editor;
mod layout;
mod multipart;
mod navigation;
mod pages;
mod permissions;
mod policy_editor;
mod request;
mod response_tree;
mod security;
mod shown;
mod time;
mod validation;

use std::sync::{Arc, OnceLock};

use axum::Router;
use axum::extract::Request;
use service::{Service, SessionTimeouts};

pub use crate::pages::routes;

/// The console's configuration.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Allowed host names and IP addresses. In `*.example.com`, the wildcard matches exactly one label.
    pub hosts: Vec<String>,
    /// False if the console is served without TLS, which is allowed only on loopback.
    pub is_https: bool,
    /// Whether to send the HSTS header, which applies to every port of the host.
    pub has_hsts: bool,
    /// Session timeouts.
    pub times: SessionTimeouts,
    /// The URL of the node's client port, used in sample code.
    pub endpoint: String,
    /// Returns the PEM bundle that verifies the nodes' client ports, or `None` if the cluster does not have it.
    pub server_cas: fn(&Service) -> Option<String>,
    /// The node's ID.
    pub node: u64,
    /// The manual, as one HTML document.
    pub manual: &'static str,
}

/// A node's web console. It reports that the node is sealed until it is given a service.
#[derive(Debug)]
pub struct Console {
    settings: Settings,
    service: OnceLock<Service>,
}

impl Console {
    pub fn new(settings: Settings) -> Arc<Self> {
        Arc::new(Self { settings, service: OnceLock::new() })
    }

    /// Starts serving pages from `service`.
    pub fn open(&self, service: Service) {
        self.service.get_or_init(|| service);
    }

    /// Returns the router for the console's port.
    pub fn router(self: &Arc<Self>) -> Router {
        let console = self.clone();
        Router::new().fallback(move |request: Request| {
            let console = console.clone();
            async move {
                let is_scripted = fetch::is_scripted(request.headers());
                let mut response = match security::check_request(&console.settings, console.service.get(), &request) {
                    Some(rejection) => rejection,
                    None => Box::pin(pages::handle(&console, request)).await,
                };
                if is_scripted {
                    fetch::expose_redirect(&mut response);
                }
                security::add_security_headers(&console.settings, response.headers_mut());
                response
            }
        })
    }
}
