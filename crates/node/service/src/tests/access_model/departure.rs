//! A person leaves: the removal as the command line and the console perform it, and the checks of its result.

use access::exposure::{self, Comparison, ExposedSecret, Exposure, Finding, RemovedIdentity, SeenSecret, Source};
use access::subjects::Subject;
use access::trail::{Filter, Trail};
use api::access::{RemoveIdentityInput, SeenSecretInput};
use api::audit::{LookupAttributeInput, SearchEventsInput};
use serde_json::Value;
use types::{ApiError, Timestamp};

use super::api::{call, field, input, to_json};
use super::credentials::Way;
use super::secrets::{Secret, Shape};
use super::site::{Person, Sighting, Site};
use crate::cloudtrail::SearchEvents;
use crate::iam::RevokeSubjectSessions;
use crate::pipeline::caller::Caller;
use crate::secrets::ListExposedSecrets;
use crate::tests::support::world::World;

impl Site {
    /// Removes a person by name, then the subjects that the result reports as live, and then the name again.
    pub(super) async fn depart(&mut self, person: usize) {
        self.world.pass_seconds(2);
        let mut person = self.people.remove(person);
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
            Box::pin(self.check_rotations(&person, &exposure)).await;
            if let Some(watch) = person.watch.take() {
                Box::pin(self.check_watch_has_ended(watch)).await;
            }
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
            let mut touched = person.seen.iter().map(|it| it.secret).chain(person.failed_attempts.iter().copied());
            if !touched.any(|secret| without_region(&self.secrets[secret].arn) == without_region(&listed.arn)) {
                self.violations.push(format!("needlessly listed: {name} has never seen {}", listed.name));
            }
        }
        for listed in
            exposure.secrets.iter().filter(|listed| !self.has_reason_to_change(person, listed)).collect::<Vec<_>>()
        {
            self.violations.push(format!("needless change: nothing that {name} knows works: {listed:?}"));
        }
        if !exposure.gaps.is_empty() {
            return;
        }
        for sighting in person.seen.iter().filter(|sighting| is_covered(sighting.ways[0])) {
            for index in self.copies_of(sighting.secret) {
                if let Err(problem) = self.check_sighting(person, sighting, index, exposure) {
                    let secret = &self.secrets[index].arn;
                    self.violations.push(format!("{problem}: {name} has seen {secret} by {:?}", sighting.ways));
                }
            }
        }
        for held in person.credentials.iter().filter(|held| is_covered(held.ways[0])) {
            if self.works(held).await {
                self.violations.push(format!("surviving credential: {name} by {:?}", held.ways));
            }
        }
    }

    /// Checks one regional copy of a secret that was seen.
    fn check_sighting(
        &self,
        person: &Person,
        sighting: &Sighting,
        index: usize,
        exposure: &Exposure,
    ) -> Result<(), &'static str> {
        let secret = &self.secrets[index];
        let is_related = |listed: &&ExposedSecret| without_region(&listed.arn) == without_region(&secret.arn);
        // Another account's regions are not examined.
        let is_foreign = secret.account != person.identity.account;
        let is_listed = |listed: &&ExposedSecret| listed.arn == secret.arn || is_foreign && is_related(listed);
        let to_change = exposure.secrets.iter().find(is_listed);
        let to_review = exposure.changed.iter().find(is_listed);
        let has_listed_copy = exposure.secrets.iter().chain(&exposure.changed).any(|listed| is_related(&listed));
        match (to_change, to_review) {
            (None, _) if self.still_works(&sighting.value, index) => Err("a known credential works"),
            (None, None) if !secret.is_deleted || !has_listed_copy => Err("omitted secret"),
            (None, Some(listed)) if listed.deleted != secret.is_deleted => Err("wrong deletion mark"),
            _ => Ok(()),
        }
    }

    /// The oracle: returns whether a value holds a credential that the secret's application or database accepts.
    fn still_works(&self, value: &str, index: usize) -> bool {
        let secret = &self.secrets[index];
        !secret.is_deleted
            && (secret.shares_credential_with(value) || secret.original == index && self.databases.accepts(value))
    }

    fn has_reason_to_change(&self, person: &Person, listed: &ExposedSecret) -> bool {
        let is_related = |secret: &Secret| without_region(&secret.arn) == without_region(&listed.arn);
        let Some(original) = self.secrets.iter().position(is_related) else { return false };
        let copies = self.copies_of(original);
        let index = copies.iter().copied().find(|&copy| self.secrets[copy].arn == listed.arn).unwrap_or(original);
        let secret = &self.secrets[index];
        // A promotion drops versions, and cuts a login off from the rotations of its database.
        let lacks_evidence = secret.account != person.identity.account || copies.len() > 1;
        let mut seen = person.seen.iter().filter(|sighting| copies.contains(&sighting.secret));
        !listed.certain && lacks_evidence
            || secret.shape == Shape::Login && index != original
            || seen.any(|sighting| self.still_works(&sighting.value, index))
    }

    /// Rotates a listed database as often as the result says. The last rotation must end the person's access.
    async fn check_rotations(&mut self, person: &Person, exposure: &Exposure) {
        let rotatable = |listed: &ExposedSecret| {
            let index = self.secrets.iter().position(|secret| secret.arn == listed.arn)?;
            (listed.certain && self.can_rotate(index)).then_some((index, listed.rotations_remaining))
        };
        let Some((index, rotations)) = exposure.secrets.iter().find_map(rotatable) else { return };
        let copies = self.copies_of(index);
        for done in 0..=rotations {
            let mut seen = person.seen.iter().filter(|sighting| copies.contains(&sighting.secret));
            if seen.any(|sighting| self.databases.accepts(&sighting.value)) != (done < rotations) {
                self.violations.push(format!("wrong count: {done} of {rotations} rotations are done"));
            }
            if done < rotations {
                Box::pin(self.rotate(index)).await;
                Box::pin(self.remove_by_name(person)).await;
            }
        }
    }

    fn copies_of(&self, index: usize) -> Vec<usize> {
        (0..self.secrets.len()).filter(|&copy| self.secrets[copy].original == self.secrets[index].original).collect()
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
    async fn compare(&self, seen: &[SeenSecret]) -> Result<Comparison, ApiError> {
        let to_input = |seen: &SeenSecret| SeenSecretInput {
            any_version_until: seen.any_version_until,
            ..input!(SeenSecretInput {
                region: &seen.region,
                secret_id: &seen.secret_id,
                version_ids: seen.version_ids.clone(),
                attempted_version_ids: seen.attempted_version_ids.clone(),
            })
        };
        let seen: Vec<_> = seen.iter().map(to_input).collect();
        let response = call!(self.world, self.caller, read ListExposedSecrets { seen_secrets: seen })?;
        let count = |number: &Value| usize::try_from(number.as_u64().unwrap()).unwrap();
        let findings = response["ExposedSecrets"].as_array().unwrap().iter().map(|secret| Finding {
            position: count(&secret["Position"]),
            arn: secret["Arn"].as_str().map(str::to_owned),
            state: field(secret, "/State"),
            doubt: secret["Doubt"].as_str().map(str::to_owned),
            known_keys: Vec::new(),
            rotations_remaining: secret["RotationsRemaining"].as_u64().unwrap(),
            retirable: secret["Retirable"] == true,
        });
        Ok(Comparison { findings: findings.collect(), examined: count(&response["Examined"]) })
    }
}

/// Returns the part of an ARN that a secret shares with its replicas.
fn without_region(arn: &str) -> &str {
    arn.splitn(5, ':').nth(4).unwrap_or(arn)
}
