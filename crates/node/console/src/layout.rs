//! The layout shared by all pages, and simple message pages.

use access::Connection;
use askama::Template;
use axum::response::{Html, IntoResponse, Response};
use http::StatusCode;
use net::pinned_ca::CaFingerprint;
use service::Visitor;
use types::{AccountId, ApiError, ErrorCode, Principal};

use crate::navigation::mfa_url;
use crate::request::Visit;
use crate::response_tree::format_timestamp;

/// Number of account colours in the stylesheet.
const COLOURS: u64 = 6;

impl Visit<'_> {
    /// Returns the name that the header shows for the user.
    pub(crate) fn who(&self) -> String {
        display_name(&self.visitor)
    }

    /// Returns the name of the identity that "Switch back" returns to.
    pub(crate) fn original_name(&self) -> Option<String> {
        self.original.as_ref().map(display_name)
    }

    /// Returns the URL of the MFA prompt, which returns to this page.
    pub(crate) fn mfa_url(&self) -> String {
        mfa_url(&self.url())
    }

    /// Returns whether to offer the MFA prompt. Call it after rendering the page's content.
    pub(crate) fn offers_mfa(&self) -> bool {
        self.needs_mfa() && self.page() != "mfa" && self.can_use_mfa()
    }

    pub(crate) fn session_end(&self) -> String {
        format_timestamp(self.visitor.expires, "%Y-%m-%d %H:%M UTC")
    }

    pub(crate) const fn colour(&self) -> u64 {
        self.visitor.account.number() % COLOURS
    }

    /// Returns the `--region` suffix for sample commands. Empty in the default region.
    pub(crate) fn region_option(&self) -> String {
        if self.regions().first() == Some(&self.region) { String::new() } else { format!(" --region {}", self.region) }
    }

    /// Returns how a client in `account` reaches the cluster.
    pub(crate) fn connection(&self, account: AccountId) -> Connection {
        let cluster = self.service.cluster_info(account);
        let own = self.settings.endpoint.trim_start_matches("https://");
        let members =
            if cluster.member_addresses.is_empty() { own.to_owned() } else { cluster.member_addresses.join(",") };
        let shared = cluster.shared_address.as_deref();
        Connection {
            account: account.to_string(),
            is_first_account: cluster.first_account,
            region: self.region.to_string(),
            is_default_region: self.region.as_str() == cluster.default_region,
            endpoints: shared.map_or_else(|| members.clone(), |shared| format!("{shared},{members}")),
            login_endpoints: shared.map_or(members, str::to_owned),
            ca_file: "conclave-ca.pem".into(),
            ca_fingerprint: cluster.server_ca.as_deref().and_then(CaFingerprint::of).map(|it| it.to_string()),
            aws_url: format!("https://{}", shared.unwrap_or(own)),
        }
    }

    pub(crate) fn aws_url(&self) -> String {
        self.connection(self.visitor.account).aws_url
    }

    /// Renders a page. If the form submission failed, the HTTP status reflects the error.
    pub(crate) fn show(&self, page: &impl Template) -> Result<Response, ApiError> {
        Ok(render_page(self.failure.as_ref().map_or(StatusCode::OK, status_of), page))
    }

    /// Renders a message page with a link to continue.
    pub(crate) fn notice(&self, status: StatusCode, title: &str, text: &str, next: (&str, &str)) -> Response {
        render_page(status, &Notice { visit: self, title, text, next })
    }
}

fn display_name(visitor: &Visitor) -> String {
    match &visitor.principal {
        Principal::User(user) => user.name.to_string(),
        Principal::Session(session) => format!("{} as {}", session.session, session.role_name),
        Principal::Root(_) | Principal::System => "root".to_owned(),
    }
}

#[derive(Template)]
#[template(path = "notice.html")]
struct Notice<'a> {
    visit: &'a Visit<'a>,
    title: &'a str,
    text: &'a str,
    next: (&'a str, &'a str),
}

/// A page without navigation, for unauthenticated users.
#[derive(Template)]
#[template(path = "plain.html")]
pub(crate) struct PlainPage<'a> {
    pub(crate) title: &'a str,
    pub(crate) text: &'a str,
    /// Whether the browser should reload the page immediately.
    pub(crate) reloads: bool,
}

pub(crate) fn render_page(status: StatusCode, page: &impl Template) -> Response {
    match page.render() {
        Ok(html) => (status, Html(html)).into_response(),
        Err(error) => {
            tracing::error!(%error, "failed to render a console page");
            StatusCode::INTERNAL_SERVER_ERROR.into_response()
        }
    }
}

pub(crate) fn status_of(error: &ApiError) -> StatusCode {
    match error.code {
        ErrorCode::AccessDenied => StatusCode::FORBIDDEN,
        ErrorCode::ResourceNotFound | ErrorCode::NotFound | ErrorCode::NoSuchEntity => StatusCode::NOT_FOUND,
        ErrorCode::PreconditionNotMet => StatusCode::CONFLICT,
        code => StatusCode::from_u16(code.http_status()).unwrap_or(StatusCode::BAD_REQUEST),
    }
}
