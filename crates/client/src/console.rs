//! Queries that back the web console, and console password management.
//!
//! Requests and responses are the messages of `conclave.console.v1` and `conclave.identity.v1`.

pub use proto::console::v1::{
    AllowedPrincipal, BatchExplainOwnAccessRequest, BatchExplainOwnAccessResponse, CreateConsoleLinkRequest,
    CreateConsoleLinkResponse, CurrentPeriod, DescribeNodeLoadRequest, DescribeNodeLoadResponse,
    DescribeSecretHistoryRequest, DescribeSecretHistoryResponse, ExplainOwnAccessRequest, ExplainOwnAccessResponse,
    FoundSecret, ListAllowedPrincipalsRequest, ListAllowedPrincipalsResponse, ListSecretFieldsRequest,
    ListSecretFieldsResponse, LoadSample, NumberedVersion, PredictedDenial, PreviewScheduleRequest,
    PreviewScheduleResponse, ScheduleWindow, SearchSecretsRequest, SearchSecretsResponse,
};
pub use proto::identity::v1::{
    ChangePasswordRequest, ChangePasswordResponse, CreateLoginProfileRequest, CreateLoginProfileResponse,
    DeleteLoginProfileRequest, DeleteLoginProfileResponse, GetLoginProfileRequest, GetLoginProfileResponse,
    LoginProfile, UpdateLoginProfileRequest, UpdateLoginProfileResponse,
};

use crate::messages::services;

services! {
    /// Client for the console's queries about secrets and nodes.
    Console as console {
        /// Creates a single-use console sign-in link that expires after 60 seconds.
        Read create_console_link(CreateConsoleLinkRequest) -> CreateConsoleLinkResponse;
        /// Searches and counts secrets.
        Read search_secrets(SearchSecretsRequest) -> SearchSecretsResponse;
        /// Returns a secret's numbered versions with their authors, and its recent rotations.
        Read describe_secret_history(DescribeSecretHistoryRequest) -> DescribeSecretHistoryResponse;
        /// Lists the keys of a secret's value, which does not count as a read.
        Read list_secret_fields(ListSecretFieldsRequest) -> ListSecretFieldsResponse;
        /// Lists the principals that are allowed to access a secret.
        Read list_allowed_principals(ListAllowedPrincipalsRequest) -> ListAllowedPrincipalsResponse;
        /// Reports which actions on a secret the caller would be denied.
        Read explain_own_access(ExplainOwnAccessRequest) -> ExplainOwnAccessResponse;
        /// Reports which actions on several secrets the caller would be denied.
        Read batch_explain_own_access(BatchExplainOwnAccessRequest) -> BatchExplainOwnAccessResponse;
        /// Returns the next five windows of a rotation schedule.
        Read preview_schedule(PreviewScheduleRequest) -> PreviewScheduleResponse;
        /// Returns the load of the responding node.
        Read describe_node_load(DescribeNodeLoadRequest) -> DescribeNodeLoadResponse;
    }
    /// Client for managing users' console passwords.
    LoginProfiles as login_profiles {
        /// Creates a console password for a user.
        Never create_login_profile(CreateLoginProfileRequest) -> CreateLoginProfileResponse;
        /// Returns a user's login profile, which exists if the user has a console password.
        Read get_login_profile(GetLoginProfileRequest) -> GetLoginProfileResponse;
        /// Replaces a user's console password.
        Idempotent update_login_profile(UpdateLoginProfileRequest) -> UpdateLoginProfileResponse;
        /// Deletes a user's console password.
        Never delete_login_profile(DeleteLoginProfileRequest) -> DeleteLoginProfileResponse;
        /// Changes the caller's own password.
        Never change_password(ChangePasswordRequest) -> ChangePasswordResponse;
    }
}
