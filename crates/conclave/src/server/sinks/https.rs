//! Records to a collector that takes lines of JSON by POST.

use cli::files;
use http::HeaderValue;
use http::header::AUTHORIZATION;
use net::Posted;

use super::{Event, SEND_TIMEOUT, authorities, lines, trust};
use crate::config::HttpsCollector;

/// Lines of JSON.
const MEDIA_TYPE: &str = "application/x-ndjson";

pub(super) struct HttpsSink {
    url: String,
    authorities: Option<String>,
    authorization: Option<HeaderValue>,
}

impl HttpsSink {
    pub(super) fn new(config: &HttpsCollector) -> anyhow::Result<Self> {
        let authorization = config.authorization_file.as_ref().map(|path| {
            files::must_be_private(path)?;
            let mut value = HeaderValue::from_str(files::read_text(path)?.trim())?;
            value.set_sensitive(true);
            anyhow::Ok(value)
        });
        let (url, authorities) = (config.url.clone(), authorities(config.ca.as_deref())?);
        Ok(Self { url, authorities, authorization: authorization.transpose()? })
    }

    pub(super) async fn send(&self, events: &[Event]) -> anyhow::Result<()> {
        let headers = self.authorization.iter().map(|value| (AUTHORIZATION, value.clone())).collect();
        let document = Posted { media_type: MEDIA_TYPE, headers, body: lines(events).into() };
        Ok(net::post(&self.url, trust(self.authorities.as_deref()), document, SEND_TIMEOUT, |_, _| true).await?)
    }
}
