//! Parsing of replication operations, and of CreateSecret's replication fields.

use std::collections::HashSet;

use types::{ApiError, ErrorCode, Namespace, Region, limits};

use crate::pipeline::resource_id::{SecretTarget, take_secret_id, target};
use crate::pipeline::validate::{Constraints, Pattern};
use crate::secrets::messages::{
    AssociateCrossAccountReplicaInput, DisassociateCrossAccountReplicaInput, RemoveRegionsFromReplicationInput,
    ReplicaRegionInput, ReplicateSecretToRegionsInput, StopReplicationToReplicaInput,
};

pub(crate) const BAD_REPLICA_REGION: &str = "Invalid replica region.";

const REGION: Pattern = Pattern {
    shown: r"^([a-z]+-)+\d+$",
    matches: |text| {
        let Some((words, number)) = text.rsplit_once('-') else { return false };
        let is_word = |word: &str| !word.is_empty() && word.bytes().all(|b| b.is_ascii_lowercase());
        words.split('-').all(is_word) && !number.is_empty() && number.bytes().all(|b| b.is_ascii_digit())
    },
};

/// A region to replicate to.
#[derive(Clone, Debug)]
pub(crate) struct RequestedReplica {
    /// A syntactically valid region, or `None` if the entry does not specify one.
    pub(crate) region: Option<Region>,
    /// The key identifier. Never empty.
    pub(crate) kms_key_id: Option<String>,
}

const REPLICA_RESTRICTIONS: [(&str, ()); 2] = [("SameOrg", ()), ("NoRestriction", ())];

/// The regions to replicate to.
#[derive(Clone, Debug, Default)]
pub(crate) struct RequestedReplicas {
    pub(crate) regions: Vec<RequestedReplica>,
    pub(crate) force: bool,
    /// If true, a replica that would have the status `Failed` fails the request.
    pub(crate) refuse_failed: bool,
}

#[derive(Debug)]
pub(crate) struct ReplicateSecretToRegionsRequest {
    pub(crate) secret: SecretTarget,
    pub(crate) replicas: RequestedReplicas,
}

#[derive(Debug)]
pub(crate) struct RemoveRegionsFromReplicationRequest {
    pub(crate) secret: SecretTarget,
    pub(crate) regions: Vec<Region>,
}

#[derive(Debug)]
pub(crate) struct StopReplicationToReplicaRequest {
    pub(crate) secret: SecretTarget,
}

/// A parsed AssociateCrossAccountReplica or DisassociateCrossAccountReplica request.
#[derive(Debug)]
pub(crate) struct CrossAccountReplicaRequest {
    pub(crate) secret: SecretTarget,
}

pub(crate) fn replicate_secret_to_regions(
    input: ReplicateSecretToRegionsInput,
    namespace: &Namespace,
) -> Result<ReplicateSecretToRegionsRequest, ApiError> {
    let mut constraints = Constraints::default();
    let secret_id = take_secret_id(&mut constraints, input.secret_id);
    if input.add_replica_regions.is_none() {
        constraints.null("addReplicaRegions");
    }
    let replicas = take_replicas(
        &mut constraints,
        input.add_replica_regions,
        input.force_overwrite_replica_secret,
        input.refuse_failed_replica,
    );
    constraints.finish()?;
    Ok(ReplicateSecretToRegionsRequest { secret: target(secret_id, namespace)?, replicas })
}

pub(crate) fn remove_regions_from_replication(
    input: RemoveRegionsFromReplicationInput,
    namespace: &Namespace,
) -> Result<RemoveRegionsFromReplicationRequest, ApiError> {
    let mut constraints = Constraints::default();
    let secret_id = take_secret_id(&mut constraints, input.secret_id);
    if input.remove_replica_regions.is_none() {
        constraints.null("removeReplicaRegions");
    }
    constraints.list_length(
        "removeReplicaRegions",
        input.remove_replica_regions.as_ref().map(Vec::len),
        1..=usize::MAX,
    );
    let regions = input.remove_replica_regions.unwrap_or_default();
    constraints.each("removeReplicaRegions", &regions, 1..=limits::REGION_CHARS, Some(&REGION));
    constraints.finish()?;
    let mut seen = HashSet::new();
    let removed = regions.iter().flat_map(|text| Region::parse(text)).filter(|region| seen.insert(region.clone()));
    let removed: Vec<Region> = removed.take(limits::REGIONS_PER_REQUEST + 1).collect();
    if removed.len() > limits::REGIONS_PER_REQUEST {
        let message = format!("A request can specify at most {} regions.", limits::REGIONS_PER_REQUEST);
        return Err(ApiError::new(ErrorCode::InvalidParameter, message));
    }
    Ok(RemoveRegionsFromReplicationRequest { secret: target(secret_id, namespace)?, regions: removed })
}

pub(crate) fn stop_replication_to_replica(
    input: StopReplicationToReplicaInput,
    namespace: &Namespace,
) -> Result<StopReplicationToReplicaRequest, ApiError> {
    let mut constraints = Constraints::default();
    let secret_id = take_secret_id(&mut constraints, input.secret_id);
    constraints.finish()?;
    Ok(StopReplicationToReplicaRequest { secret: target(secret_id, namespace)? })
}

pub(crate) fn associate_cross_account_replica(
    input: AssociateCrossAccountReplicaInput,
    namespace: &Namespace,
) -> Result<CrossAccountReplicaRequest, ApiError> {
    let mut constraints = Constraints::default();
    let secret_id = take_secret_id(&mut constraints, input.secret_id);
    constraints.required("crossAccountReplicaARN", input.cross_account_replica_arn, limits::SECRET_ARN_CHARS);
    constraints.one_of("replicaRestriction", input.replica_restriction.as_deref(), &REPLICA_RESTRICTIONS);
    constraints.text("replicationRoleARN", input.replication_role_arn, limits::ROLE_ARN_CHARS);
    constraints.finish()?;
    Ok(CrossAccountReplicaRequest { secret: target(secret_id, namespace)? })
}

pub(crate) fn disassociate_cross_account_replica(
    input: DisassociateCrossAccountReplicaInput,
    namespace: &Namespace,
) -> Result<CrossAccountReplicaRequest, ApiError> {
    let mut constraints = Constraints::default();
    let secret_id = take_secret_id(&mut constraints, input.secret_id);
    constraints.required("crossAccountReplicaARN", input.cross_account_replica_arn, limits::SECRET_ARN_CHARS);
    constraints.finish()?;
    Ok(CrossAccountReplicaRequest { secret: target(secret_id, namespace)? })
}

/// Extracts the replica regions, checks their field constraints and removes duplicates.
pub(super) fn take_replicas(
    constraints: &mut Constraints,
    given: Option<Vec<ReplicaRegionInput>>,
    force: Option<bool>,
    refuse_failed: Option<bool>,
) -> RequestedReplicas {
    constraints.list_length("addReplicaRegions", given.as_ref().map(Vec::len), 1..=usize::MAX);
    let mut regions = Vec::new();
    let mut seen = HashSet::new();
    for (position, requested) in given.unwrap_or_default().into_iter().enumerate() {
        let member = format!("addReplicaRegions.{}.member", position + 1);
        let path = format!("{member}.region");
        let region = constraints.text(&path, requested.region, 1..=limits::REGION_CHARS);
        if let Some(text) = &region {
            constraints.pattern(&path, text, &REGION);
        }
        let kms_key_id =
            constraints.text(&format!("{member}.kmsKeyId"), requested.kms_key_id, 0..=limits::KMS_KEY_ID_CHARS);
        let region = region.and_then(|text| Region::parse(&text).ok());
        if seen.insert(region.clone()) {
            regions.push(RequestedReplica { region, kms_key_id: kms_key_id.filter(|text| !text.is_empty()) });
        }
    }
    RequestedReplicas { regions, force: force == Some(true), refuse_failed: refuse_failed == Some(true) }
}

pub(crate) fn bad_replica_region() -> ApiError {
    ApiError::new(ErrorCode::InvalidParameter, BAD_REPLICA_REGION)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn region_pattern_matches_aws_model() {
        for valid in ["us-east-1", "a-1", "us-gov-west-10"] {
            assert!((REGION.matches)(valid), "{valid}");
        }
        for bad in ["", "us", "1", "-1", "us-east", "us--1", "US-east-1", "us-east-1a", "us-east-1-", "us1-east-1"] {
            assert!(!(REGION.matches)(bad), "{bad}");
        }
    }
}
