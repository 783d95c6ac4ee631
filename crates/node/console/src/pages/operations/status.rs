//! The outcome of a check, as the overview shows it.

use crate::response_tree::Doc;

/// Ordered from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Status {
    Ok,
    Warning,
    /// The data could not be read, so a problem may be hidden.
    Unknown,
    Problem,
}

impl Status {
    /// Returns the status of a health finding. An unrecognized severity counts as a problem.
    pub(super) fn of_finding(finding: &Doc) -> Self {
        match finding["Severity"].text() {
            "warning" => Self::Warning,
            "unknown" => Self::Unknown,
            _ => Self::Problem,
        }
    }

    /// Returns the CSS class for badges and notes.
    pub(super) const fn class(self) -> &'static str {
        match self {
            Self::Ok => "good",
            Self::Warning => "warn",
            Self::Unknown => "unknown",
            Self::Problem => "bad",
        }
    }

    pub(super) const fn label(self) -> &'static str {
        match self {
            Self::Ok => "OK",
            Self::Warning => "Warning",
            Self::Unknown => "Unknown",
            Self::Problem => "Problem",
        }
    }
}
