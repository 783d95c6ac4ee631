//! Replicas, and their promotion to secrets of their own.

use super::api::{call, input};
use super::secrets::Secret;
use super::site::Site;
use crate::pipeline::caller::Caller;
use crate::secrets;
use crate::secrets::messages::ReplicaRegionInput;
use crate::tests::support::world::region;

const HOME: &str = "us-east-1";
const AWAY: &str = "eu-central-1";

/// Returns the caller in the region of an ARN.
pub(super) fn at(caller: &Caller, arn: &str) -> Caller {
    Caller { region: region(arn.split(':').nth(3).unwrap()), ..caller.with_fresh_deadline() }
}

pub(super) fn replica_arn(arn: &str) -> String {
    arn.replace(HOME, AWAY)
}

impl Site {
    /// Replicates a secret, or promotes or removes its replica.
    pub(super) async fn change_any_replica(&mut self) {
        let replicated = self.secrets.iter().position(|secret| secret.has_replica).filter(|_| self.rng.bool());
        let Some(index) = replicated.or_else(|| self.pick_existing_secret()) else { return };
        let Secret { account, arn, name, has_replica, .. } = self.secrets[index].clone();
        let is_taken = self.secrets.iter().any(|secret| secret.name == name && secret.arn.contains(AWAY));
        if has_replica && self.one_in(3) {
            self.remove_replica(index).await;
        } else if has_replica {
            let arn = replica_arn(&arn);
            call!(self.world, at(&self.roots[account], &arn), write secrets::StopReplicationToReplica { secret_id: &arn })
                .unwrap();
            self.secrets[index].has_replica = false;
            self.secrets.push(Secret { arn, ..self.secrets[index].clone() });
        } else if !is_taken {
            let regions = vec![input!(ReplicaRegionInput { region: AWAY })];
            call!(self.world, self.roots[account], write secrets::ReplicateSecretToRegions {
                secret_id: arn, add_replica_regions: regions,
            })
            .unwrap();
            self.secrets[index].has_replica = true;
        }
    }

    pub(super) async fn remove_replica(&mut self, index: usize) {
        let secret = &mut self.secrets[index];
        if std::mem::take(&mut secret.has_replica) {
            call!(self.world, self.roots[secret.account], write secrets::RemoveRegionsFromReplication {
                secret_id: &secret.arn, remove_replica_regions: vec![AWAY.to_owned()],
            })
            .unwrap();
        }
    }
}
