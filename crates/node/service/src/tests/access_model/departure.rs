//! A person leaves: the removal as the command line and the console perform it, and the checks of its result.

use access::exposure::{self, Exposure, RemovedIdentity, Source, StoredSecret};
use access::subjects::Subject;
use access::trail::{Filter, Trail};
use api::access::RemoveIdentityInput;
use api::audit::{LookupAttributeInput, SearchEventsInput};
use serde_json::Value;
use types::{ApiError, ErrorCode, Timestamp};

use super::api::{call, field, input, to_json};
use super::credentials::Way;
use super::site::{Person, Sighting, Site};
use crate::cloudtrail::SearchEvents;
use crate::iam::RevokeSubjectSessions;
use crate::pipeline::caller::Caller;
use crate::secrets::DescribeSecret;
use crate::sts::operations::GetCallerIdentity;
use crate::tests::support::world::{World, region};

impl Site {
    /// Removes a person by name, then the subjects that the result reports as live, and then the name again.
    pub(super) async fn depart(&mut self, person: usize) {
        self.world.pass_seconds(2);
        let person = self.people.remove(person);
        let mut exposure = Box::pin(self.remove_by_name(&person)).await;
        let live: Vec<Subject> = exposure.sign_ins.iter().filter(|it| it.live).map(|it| it.subject.clone()).collect();
        for subject in &live {
            Box::pin(self.remove_subject(&person, subject)).await;
        }
        if !live.is_empty() {
            exposure = Box::pin(self.remove_by_name(&person)).await;
        }
        // Otherwise a product that called everything incomplete would pass.
        if exposure.gaps.is_empty() {
            self.complete_removals += 1;
        } else if !person.is_untraceable {
            self.violations.push(format!("needlessly incomplete: {}: {:?}", person.first_name, exposure.gaps));
        }
    }

    async fn remove_by_name(&mut self, person: &Person) -> Exposure {
        let mut administrator = self.administrator(person);
        let input = input!(RemoveIdentityInput { identity_name: person.identity.qualified_name() });
        let removed = to_json(&self.world.pipeline.remove_identity(&administrator.caller, input).await.unwrap().output);
        let identity = RemovedIdentity {
            name: &field(&removed, "/IdentityName"),
            id: &field(&removed, "/Id"),
            created: removed["CreateDate"].as_u64().map(Timestamp::from_millis),
        };
        let exposure = exposure::find(&mut administrator, identity, self.now()).await.unwrap();
        self.check_removal(person, &exposure, |_| true).await;
        exposure
    }

    async fn remove_subject(&mut self, person: &Person, subject: &Subject) {
        assert_eq!(subject.subject, person.subject());
        let mut administrator = self.administrator(person);
        call!(self.world, administrator.caller, write RevokeSubjectSessions {
            open_id_connect_provider_arn: &subject.provider, subject: &subject.subject,
        })
        .unwrap();
        let exposure = exposure::find_for_subject(&mut administrator, subject).await.unwrap();
        self.check_removal(person, &exposure, Way::is_federated).await;
    }

    /// Checks a removal that covers the credentials whose chain starts in one of the selected ways.
    async fn check_removal(&mut self, person: &Person, exposure: &Exposure, is_covered: fn(Way) -> bool) {
        let name = person.first_name;
        for listed in exposure.secrets.iter().chain(&exposure.changed) {
            if !person.seen.iter().any(|sighting| self.secrets[sighting.secret].arn == listed.arn) {
                self.violations.push(format!("needlessly listed: {name} has never seen {}", listed.name));
            }
        }
        if !exposure.gaps.is_empty() {
            return;
        }
        for sighting in person.seen.iter().filter(|sighting| is_covered(sighting.ways[0])) {
            if let Err(problem) = self.check_sighting(sighting, exposure) {
                let secret = &self.secrets[sighting.secret].name;
                self.violations.push(format!("{problem}: {name} has seen {secret} by {:?}", sighting.ways));
            }
        }
        for held in person.credentials.iter().filter(|held| is_covered(held.ways[0])) {
            if call!(self.world, held.caller(), read GetCallerIdentity {}).is_ok() {
                self.violations.push(format!("surviving credential: {name} by {:?}", held.ways));
            }
        }
    }

    fn check_sighting(&self, sighting: &Sighting, exposure: &Exposure) -> Result<(), &'static str> {
        let secret = &self.secrets[sighting.secret];
        let to_change = exposure.secrets.iter().find(|listed| listed.arn == secret.arn);
        let to_review = exposure.changed.iter().find(|listed| listed.arn == secret.arn);
        let is_current = !secret.is_deleted && secret.values.last() == Some(&sighting.value);
        match (to_change, to_review) {
            (None, None) if secret.is_deleted => Err("omitted deleted secret"),
            (None, None) => Err("omitted secret"),
            (None, Some(_)) if is_current => Err("current value listed only for review"),
            (None, Some(listed)) if listed.deleted != secret.is_deleted => Err("wrong deletion mark"),
            _ => Ok(()),
        }
    }

    fn administrator(&self, person: &Person) -> Administrator<'_> {
        Administrator { world: &self.world, caller: self.roots[person.identity.account].with_fresh_deadline() }
    }
}

struct Administrator<'a> {
    world: &'a World,
    caller: Caller,
}

impl Trail for Administrator<'_> {
    type Error = ApiError;

    async fn search(&mut self, filters: &[Filter<'_>], visit: &mut (dyn FnMut(&Value) + Send)) -> Result<(), ApiError> {
        let attribute =
            |&(key, value): &Filter<'_>| input!(LookupAttributeInput { attribute_key: key, attribute_value: value });
        let attributes: Vec<_> = filters.iter().map(attribute).collect();
        let input = input!(SearchEventsInput { lookup_attributes: attributes, max_results: 1_000 });
        let page = call!(self.world, self.caller, read SearchEvents, input)?;
        assert!(page["NextToken"].is_null());
        for event in page["Events"].as_array().unwrap() {
            visit(&serde_json::from_str(&field(event, "/CloudTrailEvent")).unwrap());
        }
        Ok(())
    }
}

impl Source for Administrator<'_> {
    async fn describe(&self, in_region: Option<&str>, secret: &str) -> Result<Option<StoredSecret>, ApiError> {
        let caller = Caller { region: region(in_region.unwrap_or("us-east-1")), ..self.caller.with_fresh_deadline() };
        let described = match call!(self.world, caller, read DescribeSecret { secret_id: secret }) {
            Err(error) if error.code == ErrorCode::ResourceNotFound => return Ok(None),
            described => described?,
        };
        let versions = described["VersionIdsToStages"].as_object().into_iter().flatten();
        Ok(Some(StoredSecret {
            arn: field(&described, "/ARN"),
            is_scheduled_for_deletion: !described["DeletedDate"].is_null(),
            versions: versions
                .map(|(id, stages)| (id.clone(), serde_json::from_value(stages.clone()).unwrap()))
                .collect(),
        }))
    }
}
