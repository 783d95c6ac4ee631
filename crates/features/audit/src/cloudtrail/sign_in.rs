//! Console sign-in event fields that CIS filters and SIEM rules match on.
//!
//! These fields are derived when a record is read, so records from earlier releases have them too. Source: "AWS
//! Management Console sign-in events" in the AWS CloudTrail user guide.

use types::ErrorCode;

use crate::record::{Kind, Record};

/// The errors for a wrong MFA code. Release 0.2.0 reports it as a missing parameter.
const WRONG_CODE: [ErrorCode; 2] = [ErrorCode::InvalidAuthenticationCode, ErrorCode::MissingParameter];

impl Record {
    /// Returns CloudTrail's `eventType`.
    pub fn event_type(&self) -> &'static str {
        match self.kind {
            Kind::Call if self.is_console_event() => "AwsConsoleSignIn",
            Kind::Call => "AwsApiCall",
            Kind::Service => "AwsServiceEvent",
        }
    }

    /// Returns CloudTrail's `errorMessage`.
    pub fn error_message(&self) -> Option<&str> {
        let message = if self.is_failed_sign_in() { "Failed authentication" } else { &self.failure.as_ref()?.message };
        Some(message).filter(|message| !message.is_empty())
    }

    /// Returns whether a sign-in failed because of a wrong password, key, link or MFA code, or because of too many
    /// failed attempts.
    pub fn is_failed_sign_in(&self) -> bool {
        let failure = self.failure.as_ref().filter(|_| self.action == "signin:ConsoleLogin");
        let is = |code: ErrorCode| failure.is_some_and(|failure| failure.code == code.aws_name());
        is(ErrorCode::UnrecognizedClient) || is(ErrorCode::Throttling) || WRONG_CODE.into_iter().any(is)
    }

    fn is_console_event(&self) -> bool {
        self.action.starts_with("signin:")
    }

    /// Returns the additional `responseElements` of a console event.
    pub(super) fn sign_in_response(&self) -> Vec<(&str, &str)> {
        // `CheckMfa` is the MFA code prompt that follows a correct password.
        let result = if self.failure.is_none() || self.name() == "CheckMfa" { "Success" } else { "Failure" };
        Vec::from_iter(self.is_console_event().then(|| (self.name(), result)))
    }

    /// Returns the additional `additionalEventData` of a console event.
    pub(super) fn sign_in_data(&self) -> Vec<(&str, &str)> {
        let mut data = Vec::new();
        if self.is_console_event() && self.name() == "ConsoleLogin" {
            let has_mfa = self.actor.session.as_ref().is_some_and(|session| session.has_mfa);
            let is_wrong_code = |code: &str| WRONG_CODE.iter().any(|known| known.aws_name() == code);
            let used_mfa = has_mfa || self.failure.as_ref().is_some_and(|failure| is_wrong_code(&failure.code));
            data.extend([("MFAUsed", if used_mfa { "Yes" } else { "No" }), ("MobileVersion", "No")]);
        }
        let failure = self.failure.as_ref().filter(|failure| self.is_failed_sign_in() && !failure.message.is_empty());
        data.extend(failure.map(|failure| ("failureReason", failure.message.as_str())));
        data
    }
}
