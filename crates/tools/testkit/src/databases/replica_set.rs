//! A three-member MongoDB replica set.

use anyhow::Result;
use mongodb::bson::{Document, doc};

use super::{Binaries, DatabaseKind, DatabaseServer};
use crate::wait::{WAIT_TIMEOUT, until_async};

pub(super) const NAME: &str = "members";
/// The shared key that members use to authenticate to each other.
pub(super) const KEY: &str = "ofTheMembersForTestsOnly";

impl DatabaseServer {
    /// Starts the members of a replica set. The first is the primary until it stops.
    pub async fn start_replica_set() -> Result<Vec<Self>> {
        let programs = Binaries { is_member: true, ..Binaries::find(DatabaseKind::MongoDb)? };
        let member = || Box::pin(Self::run(&programs));
        let (first, second, third) = tokio::try_join!(member(), member(), member())?;
        let members = vec![first, second, third];
        let hosts = (0..).zip(&members).map(|(id, member): (i32, _)| {
            doc! {"_id": id, "host": member.address(), "priority": if id == 0 { 2 } else { 1 }}
        });
        // With a shorter timeout, the primary steps down when the machine is busy.
        let settings = doc! {"electionTimeoutMillis": 4_000, "heartbeatIntervalMillis": 500};
        let set = doc! {"_id": NAME, "members": hosts.collect::<Vec<Document>>(), "settings": settings};
        let first = &members[0];
        first.mongodb(None, doc! {"replSetInitiate": set}).await?;
        let elected = async || Ok(first.is_primary().await?.then_some(()));
        until_async("a primary", WAIT_TIMEOUT, elected).await?;
        first.create_master().await?;
        Ok(members)
    }

    /// Returns whether this member is the primary.
    pub async fn is_primary(&self) -> Result<bool> {
        Ok(self.mongodb(None, doc! {"isMaster": 1}).await?.get_bool("ismaster")?)
    }

    /// Returns `host:port`.
    pub fn address(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }
}
