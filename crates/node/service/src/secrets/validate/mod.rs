//! Input validation: turns an `Input` into a request that is valid by construction. All frontends share it, and errors
//! use AWS's wording.
//!
//! Errors are reported in AWS's order: all field constraints together, then the syntax of the secret's name, then a
//! missing ClientRequestToken. Checks that depend on the state run later, in the use cases.

mod listing;
mod random_password;
mod replication;
mod requests;
mod resource_policies;
pub(crate) mod secret;

pub(crate) use listing::{batch_get_secret_value, list_secret_version_ids, list_secrets};
pub(crate) use random_password::get_random_password;
pub(crate) use replication::{
    CrossAccountReplicaRequest, RemoveRegionsFromReplicationRequest, ReplicateSecretToRegionsRequest,
    RequestedReplicas, StopReplicationToReplicaRequest, associate_cross_account_replica, bad_replica_region,
    disassociate_cross_account_replica, remove_regions_from_replication, replicate_secret_to_regions,
    stop_replication_to_replica,
};
pub(crate) use requests::{
    BatchGetSecretValueRequest, CreateSecretRequest, DeleteSecretRequest, DescribeSecretRequest, Filter, FilterKey,
    FilterValue, GetRandomPasswordRequest, GetSecretValueRequest, ListSecretVersionIdsRequest, ListSecretsRequest,
    NamedSecret, PutSecretValueRequest, SortBy, TagResourceRequest, UntagResourceRequest, UpdateSecretRequest,
    UpdateSecretVersionStageRequest,
};
pub(crate) use resource_policies::{
    DeleteResourcePolicyRequest, GetResourcePolicyRequest, ListResourcePoliciesRequest, PutResourcePolicyRequest,
    ValidateResourcePolicyRequest, delete_resource_policy, get_resource_policy, list_resource_policies, malformed,
    put_resource_policy, validate_resource_policy,
};
pub(crate) use secret::{
    create_secret, delete_secret, describe_secret, get_secret_value, put_secret_value, tag_resource, untag_resource,
    update_secret, update_secret_version_stage,
};
