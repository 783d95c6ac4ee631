//! Classifies and counts failures.

use std::collections::BTreeMap;

use anyhow::{Error, Result};
use parking_lot::Mutex;
use tokio::time::error::Elapsed;
use tonic::{Code, Status};
use types::ErrorCode;

use super::row;
use crate::load::clients::HttpError;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Failure {
    Throttled,
    Unavailable,
    Timeout,
    Connection,
    /// An error that clients do not retry, or a wrong response.
    Fatal,
}

impl Failure {
    pub(super) fn of(error: &Error) -> Self {
        match error.downcast_ref::<client::Error>() {
            Some(error) if error.code() == Some(ErrorCode::Throttling) => return Self::Throttled,
            Some(client::Error::Unavailable(_)) => return Self::Unavailable,
            Some(client::Error::DeadlineExceeded(_)) => return Self::Timeout,
            _ => {}
        }
        match error.downcast_ref::<HttpError>() {
            Some(error) if error.body.contains("ThrottlingException") => return Self::Throttled,
            Some(error) if error.status.is_server_error() => return Self::Unavailable,
            _ => {}
        }
        match error.downcast_ref::<Status>().map(Status::code) {
            Some(Code::ResourceExhausted) => Self::Throttled,
            Some(Code::Unavailable | Code::Unknown | Code::DeadlineExceeded) => Self::Unavailable,
            None if error.is::<Elapsed>() => Self::Timeout,
            None if error.is::<h2::Error>() || error.is::<hyper::Error>() || error.is::<std::io::Error>() => {
                Self::Connection
            }
            _ => Self::Fatal,
        }
    }
}

/// The number of failures of each class, and the first error message.
#[derive(Default)]
pub(super) struct Failures(Mutex<BTreeMap<Failure, (u64, String)>>);

impl Failures {
    pub(super) fn record(&self, error: &Error) -> Failure {
        let failure = Failure::of(error);
        let message = || match error.downcast_ref::<Status>() {
            Some(status) => status.message().to_owned(),
            None => format!("{error:#}"),
        };
        self.0.lock().entry(failure).or_insert_with(|| (0, message())).0 += 1;
        failure
    }

    pub(super) fn print_and_reset(&self) -> Result<()> {
        let counts = std::mem::take(&mut *self.0.lock());
        for (failure, (count, message)) in counts {
            row("failures", format!("{count} {failure:?}, first: {message}"))?;
        }
        Ok(())
    }
}
