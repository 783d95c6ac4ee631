//! Reports how far a form got if it creates several resources and one of them fails.

use types::{ApiError, ErrorCode};

/// The resources that a form creates, in order. Creating each of them must be idempotent.
pub(super) struct Progress {
    resources: Vec<String>,
    created: usize,
}

impl Progress {
    /// Takes noun phrases such as "the secret prod/db". `None` stands for a resource that was not requested.
    pub(super) fn new(resources: impl IntoIterator<Item = Option<String>>) -> Self {
        Self { resources: resources.into_iter().flatten().collect(), created: 0 }
    }

    /// Records the result for the next resource. An error is extended with the state of all resources.
    pub(super) fn record<T>(&mut self, result: Result<T, ApiError>) -> Result<T, ApiError> {
        let value = result.map_err(|error| self.explain(error))?;
        self.created += 1;
        Ok(value)
    }

    fn explain(&self, error: ApiError) -> ApiError {
        let unknown = usize::from(error.code == ErrorCode::OutcomeUnknown);
        if self.resources.len() == 1 && unknown == 0 {
            return error;
        }
        let (created, rest) = self.resources.split_at(self.created.min(self.resources.len()));
        let (unknown, missing) = rest.split_at(unknown.min(rest.len()));
        // An earlier attempt may have got further than this one.
        let lists = [("Created", created), ("Possibly created", unknown), ("Not created by this attempt", missing)];
        let lists = lists.iter().filter(|(_, resources)| !resources.is_empty());
        let report: Vec<_> = lists.map(|(state, resources)| format!("{state}: {}.", resources.join(", "))).collect();
        let reason = error.message.trim_end_matches('.');
        let report = report.join(" ");
        ApiError::new(error.code, format!("{reason}. {report} It is safe to submit the form again."))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn second_fails(code: ErrorCode) -> String {
        let mut progress = Progress::new([Some("a"), None, Some("b"), Some("c")].map(|name| name.map(str::to_owned)));
        progress.record(Ok(())).unwrap();
        progress.record::<()>(Err(ApiError::new(code, "Failed"))).unwrap_err().message.into_owned()
    }

    #[test]
    fn error_lists_created_and_missing_resources() {
        assert!(
            second_fails(ErrorCode::AccessDenied).starts_with("Failed. Created: a. Not created by this attempt: b, c.")
        );
    }

    #[test]
    fn unknown_outcome_is_not_reported_as_failure() {
        assert!(
            second_fails(ErrorCode::OutcomeUnknown).contains("Possibly created: b. Not created by this attempt: c.")
        );
    }
}
