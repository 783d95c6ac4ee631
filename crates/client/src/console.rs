//! Questions that people ask, and their passwords for the console.
//!
//! Requests and answers are the messages of `conclave.console.v1` and `conclave.identity.v1`.

pub use proto::console::v1::{
    AllowedPrincipal, CreateConsoleLinkRequest, CreateConsoleLinkResponse, DescribeNodeLoadRequest,
    DescribeNodeLoadResponse, DescribeSecretHistoryRequest, DescribeSecretHistoryResponse, ExplainOwnAccessRequest,
    ExplainOwnAccessResponse, FoundSecret, ListAllowedPrincipalsRequest, ListAllowedPrincipalsResponse, LoadSample,
    NumberedVersion, PreviewScheduleRequest, PreviewScheduleResponse, ScheduleWindow, SearchSecretsRequest,
    SearchSecretsResponse,
};
pub use proto::identity::v1::{
    ChangePasswordRequest, ChangePasswordResponse, CreateLoginProfileRequest, CreateLoginProfileResponse,
    DeleteLoginProfileRequest, DeleteLoginProfileResponse, GetLoginProfileRequest, GetLoginProfileResponse,
    LoginProfile, UpdateLoginProfileRequest, UpdateLoginProfileResponse,
};

use crate::messages::services;

services! {
    /// Questions that people ask about secrets and nodes.
    Console as console {
        /// Makes a link that signs the caller in to the console, once and within 60 seconds.
        Read create_console_link(CreateConsoleLinkRequest) -> CreateConsoleLinkResponse;
        /// Finds and counts secrets.
        Read search_secrets(SearchSecretsRequest) -> SearchSecretsResponse;
        /// Lists the versions of a secret with their numbers and authors, and its last rotations.
        Read describe_secret_history(DescribeSecretHistoryRequest) -> DescribeSecretHistoryResponse;
        /// Lists the principals that may do something to a secret.
        Read list_allowed_principals(ListAllowedPrincipalsRequest) -> ListAllowedPrincipalsResponse;
        /// Tells which actions on a secret the caller would be denied.
        Read explain_own_access(ExplainOwnAccessRequest) -> ExplainOwnAccessResponse;
        /// Lists the next five windows of a schedule.
        Read preview_schedule(PreviewScheduleRequest) -> PreviewScheduleResponse;
        /// Tells the load of the node that answers.
        Read describe_node_load(DescribeNodeLoadRequest) -> DescribeNodeLoadResponse;
    }
    /// The passwords with which users sign in to the console.
    LoginProfiles as login_profiles {
        /// Gives a user a password.
        Never create_login_profile(CreateLoginProfileRequest) -> CreateLoginProfileResponse;
        /// Tells whether a user has a password.
        Read get_login_profile(GetLoginProfileRequest) -> GetLoginProfileResponse;
        /// Replaces the password of a user.
        Harmless update_login_profile(UpdateLoginProfileRequest) -> UpdateLoginProfileResponse;
        /// Takes the password from a user.
        Never delete_login_profile(DeleteLoginProfileRequest) -> DeleteLoginProfileResponse;
        /// Changes the caller's own password.
        Never change_password(ChangePasswordRequest) -> ChangePasswordResponse;
    }
}
