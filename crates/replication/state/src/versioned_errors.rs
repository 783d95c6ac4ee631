//! The English rejections that `apply` stores in the replicated state, where their wording depends on the level.
//!
//! This module is [frozen](crate::cluster::level#frozen-replay-rules): every node must produce the same text for an
//! entry, including entries that earlier releases wrote. Add no sentence here. A new rejection is a typed
//! [`Refusal`](crate::Refusal), which the service words.

use types::{AccountId, ApiError, ErrorCode, NodeId, Region, limits};

use crate::cluster::certificate_authority::AuthorityRole;
use crate::cluster::level::Level;
use crate::cluster::quotas::Quota;
use crate::state::State;

const REWORDED_AT: Level = Level(4);

/// Builds rejections in the wording of one level.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Errors(pub(crate) Level);

impl State {
    pub(crate) fn errors(&self) -> Errors {
        Errors(self.level())
    }
}

impl Errors {
    /// The current wording, for an error that is returned without being replicated.
    pub(crate) const NEWEST: Self = Self(Level::NEWEST);

    fn error(self, code: ErrorCode, message: impl Into<String>, legacy_message: impl Into<String>) -> ApiError {
        ApiError::new(code, if self.0 >= REWORDED_AT { message.into() } else { legacy_message.into() })
    }

    pub(crate) fn already_bootstrapped(self) -> ApiError {
        self.error(
            ErrorCode::InvalidRequest,
            "The cluster is already initialized. To add a node to it, use `conclave join`.",
            "The cluster has been started already.",
        )
    }

    pub(crate) fn level_too_low(self, needed: Level, level: Level) -> ApiError {
        if self.0 >= Level(6) {
            let message = format!(
                "This operation needs cluster version {needed}, but the cluster is still at version {level}, which \
                 allows a downgrade. Upgrade every node, then run `conclave cluster upgrade finalize`."
            );
            return ApiError::new(ErrorCode::InvalidRequest, message);
        }
        self.error(
            ErrorCode::InvalidRequest,
            format!(
                "This operation needs level {needed} (the cluster version), but the cluster is still at level {level}, \
                 which allows a downgrade. Upgrade every node, then run `conclave cluster upgrade finalize`."
            ),
            format!(
                "This needs level {needed}, and the cluster has level {level}, at which its nodes can still go back to \
                 the release before. Once all nodes are upgraded, `conclave cluster upgrade finalize` raises the level."
            ),
        )
    }

    pub(crate) fn downgrade_blocked(self, records: &str) -> ApiError {
        let level = self.0;
        self.error(
            ErrorCode::InvalidRequest,
            format!(
                "Cannot revert level {level}, because these records need it: {records}. Remove them, and try again."
            ),
            format!("Level {level} is in use, and cannot be taken back while these are there: {records}."),
        )
    }

    pub(crate) fn quota_out_of_bounds(self, quota: Quota) -> ApiError {
        let name = quota.name();
        let (min, max) = quota.bounds().into_inner();
        self.error(
            ErrorCode::InvalidParameter,
            format!("The quota {name} must be between {min} and {max}."),
            format!("The quota {name} can be from {min} to {max}."),
        )
    }

    pub(crate) fn node_needs_previous_ca(self, node: NodeId, role: AuthorityRole) -> ApiError {
        let role = role.name();
        self.error(
            ErrorCode::InvalidRequest,
            format!(
                "Cannot drop the previous {role} CA, because node {node} has no certificate from the new one yet. \
                 Start the node, or remove it with `conclave cluster remove-node {node}`."
            ),
            format!(
                "Node {node} has no certificate of the new {role} authority yet. Start it, or take it out with \
                 `conclave cluster remove-node {node}`. Nothing was changed."
            ),
        )
    }

    pub(crate) fn previous_ca_still_trusted(self, role: AuthorityRole) -> ApiError {
        let role = role.name();
        self.error(
            ErrorCode::InvalidRequest,
            format!(
                "Cannot rotate the {role} CA again while the previous one is still trusted. See who needs it with \
                 `conclave cluster certificates`, then run `conclave cluster authority rotate {role} --drop`."
            ),
            format!(
                "The {role} authority was changed already, and the one before it is still trusted. `conclave cluster \
                 certificates` shows who needs it."
            ),
        )
    }

    pub(crate) fn too_many_client_cas(self) -> ApiError {
        let max = limits::CLIENT_CAS;
        self.error(
            ErrorCode::LimitExceeded,
            format!(
                "The cluster can record at most {max} added and {max} removed client CAs, and this list is full. Change \
                 the client CA file on each node instead."
            ),
            format!("The cluster keeps at most {max} authorities of clients that were added, or removed."),
        )
    }

    pub(crate) fn unexpected_current_version(self) -> ApiError {
        self.error(
            ErrorCode::PreconditionNotMet,
            "The write was rejected, because the secret's current version is not the expected one. Read the secret \
             again, then retry.",
            "The secret has another current version than the request expects. Nothing was changed.",
        )
    }

    pub(crate) fn version_quota(self, max: usize) -> ApiError {
        self.error(
            ErrorCode::LimitExceeded,
            format!(
                "The secret has reached its quota of {max} versions. To make room, a version must have no staging label \
                 and be over 24 hours old."
            ),
            format!(
                "The secret can have {max} versions, and too few of those without a staging label are old enough to be \
                 removed."
            ),
        )
    }

    /// Uses InvalidParameter because AWS's model has no LimitExceeded for ReplicateSecretToRegions.
    pub(crate) fn replica_quota(self, max: usize) -> ApiError {
        self.error(
            ErrorCode::InvalidParameter,
            format!(
                "A secret can be replicated to at most {max} regions. Remove a replica, or ask an operator to raise the \
                 quota replicas-per-secret."
            ),
            format!("A secret can be replicated to at most {max} regions."),
        )
    }

    pub(crate) fn secret_quota(self, region: &Region, max: usize) -> ApiError {
        self.error(
            ErrorCode::LimitExceeded,
            format!(
                "You can't create this secret because the account has reached its quota of {max} secrets in {region}. \
                 Delete secrets without a recovery window, or ask an operator to raise the quota secrets-per-region."
            ),
            format!("You can't create this secret because there can be at most {max} secrets in {region}."),
        )
    }

    pub(crate) fn rotator_exists(self, name: &str) -> ApiError {
        if self.0 >= Level(6) {
            let message = format!(
                "A rotator named {name} already exists with different settings. Change it with `conclave rotator \
                 update`, or choose another name."
            );
            return ApiError::new(ErrorCode::ResourceExists, message);
        }
        self.error(
            ErrorCode::ResourceExists,
            format!(
                "A rotator named {name} already exists with different settings. Delete it, or choose another name."
            ),
            format!("There is a rotator {name} already, and it is another one."),
        )
    }

    pub(crate) fn rotator_not_found(self, name: &str) -> ApiError {
        self.error(
            ErrorCode::ResourceNotFound,
            format!("The rotator {name} does not exist in this region. See `conclave rotator list`."),
            format!("There is no rotator {name}."),
        )
    }

    pub(crate) fn too_many_rotators(self) -> ApiError {
        let max = limits::ROTATORS;
        self.error(
            ErrorCode::LimitExceeded,
            format!(
                "The cluster has reached its limit of {max} rotators. Delete unused ones, or share one among secrets."
            ),
            format!("There can be at most {max} rotators."),
        )
    }

    pub(crate) fn first_account_is_always_open(self) -> ApiError {
        self.error(
            ErrorCode::InvalidRequest,
            "The cluster's first account cannot be closed or reopened. Choose a tenant account from `conclave account \
             list`.",
            "The account that the cluster was started with is always open.",
        )
    }

    pub(crate) fn root_certificate_is_bound(self) -> ApiError {
        self.error(
            ErrorCode::ResourceExists,
            "Cannot create the account, because the name of its root certificate is already bound to another \
             principal. Remove that binding first.",
            "The account's root certificate is bound to somebody else.",
        )
    }

    pub(crate) fn account_id_is_taken(self, id: AccountId) -> ApiError {
        self.error(
            ErrorCode::ResourceExists,
            format!("The account ID {id} belongs to an existing or purged account. Choose another ID."),
            format!("There is an account {id}, or there was one: an id is given once."),
        )
    }

    pub(crate) fn too_many_accounts(self) -> ApiError {
        let max = limits::TENANT_ACCOUNTS;
        self.error(
            ErrorCode::LimitExceeded,
            format!(
                "The cluster has reached its limit of {max} tenant accounts, which includes closed and purged ones. Use \
                 an existing account or another cluster."
            ),
            format!("There can be at most {max} accounts beside the first one, with those that were purged."),
        )
    }

    pub(crate) fn account_not_found(self, id: AccountId) -> ApiError {
        self.error(
            ErrorCode::ResourceNotFound,
            format!("The account {id} does not exist. See `conclave account list`."),
            format!("There is no account {id}."),
        )
    }

    pub(crate) fn account_not_open(self, id: AccountId) -> ApiError {
        self.error(
            ErrorCode::InvalidRequest,
            format!("The account {id} is already closed. `conclave account list` shows its status."),
            format!("The account {id} is closed already."),
        )
    }

    pub(crate) fn account_not_closed(self, id: AccountId) -> ApiError {
        self.error(
            ErrorCode::InvalidRequest,
            format!(
                "Cannot reopen the account {id}, because it is already open or its recovery window has expired. \
                 `conclave account list` shows its status."
            ),
            format!("The account {id} is not closed, or its window has ended."),
        )
    }

    pub(crate) fn too_many_sign_outs(self) -> ApiError {
        self.error(
            ErrorCode::LimitExceeded,
            "This principal or its account has reached the daily limit of sign-in links and sign-outs. Sign in with a \
             password or an access key. To revoke all sessions of a user, run `conclave iam revoke-sessions`.",
            "This principal or its account has used too many links and sign-outs in the last day. Sign in with a \
             password or a key; `conclave iam revoke-sessions` ends all sessions of a user.",
        )
    }

    /// `resources` is a plural, such as "alarms".
    pub(crate) fn regional_limit(self, resources: &str, max: usize) -> ApiError {
        self.error(
            ErrorCode::LimitExceeded,
            format!("The account has reached its limit of {max} {resources} in this region. Delete unused ones first."),
            format!("A region of an account has at most {max} {resources}."),
        )
    }

    pub(crate) fn notification_queue_is_full(self) -> ApiError {
        self.error(
            ErrorCode::Throttling,
            "Too many messages in this region are waiting for delivery. Check that the subscribers are reachable, and \
             try again later.",
            "Too many messages of this region wait for their receivers. Try again later.",
        )
    }

    pub(crate) fn too_many_metrics(self) -> ApiError {
        let max = limits::CUSTOM_SERIES_PER_ACCOUNT;
        self.error(
            ErrorCode::LimitExceeded,
            format!(
                "The request would exceed the account's limit of {max} custom metrics. Each combination of dimensions \
                 counts as a metric, so reuse existing names and dimensions."
            ),
            format!("An account has at most {max} metrics of its own."),
        )
    }

    pub(crate) fn too_many_data_points(self) -> ApiError {
        let max = 2 * limits::POINTS_PER_ACCOUNT;
        self.error(
            ErrorCode::LimitExceeded,
            format!(
                "The account's custom metrics have reached their limit of {max} data points. Send data less often, and \
                 retry once older points have been downsampled."
            ),
            format!("The metrics of an account have at most {max} points."),
        )
    }
}
