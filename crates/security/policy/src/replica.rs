//! A secret's resource policy as it applies to the secret's replicas.

use crate::compiled::ResourceSet;
use crate::document::{Effect, Policy, Resources, Statement, Version};
use crate::pattern::ResourcePattern;
use crate::template::{Template, Wildcards, matches_without_variables};

impl Policy {
    /// Returns the policy for a replica in the region `replica`, or `None` if it is the same as the primary's.
    ///
    /// A replica's ARN has a different region than the primary's, so a Deny that names the primary would not match it.
    /// Such statements are extended to the replica. Allow statements stay as written.
    pub fn for_replica(&self, primary: &str, replica: &str) -> Option<Self> {
        let mut extended = None;
        for (number, statement) in self.statements.iter().enumerate() {
            if let Some(resources) = extended_deny(statement, self.version, primary, replica) {
                let policy = extended.get_or_insert_with(|| self.clone());
                policy.compiled.statements_mut().get_mut(number)?.resources = Some(resources);
            }
        }
        extended
    }
}

/// Returns the resources of a Deny statement with the replica added, if the statement names only the primary's region.
fn extended_deny(statement: &Statement, version: Version, primary: &str, replica: &str) -> Option<ResourceSet> {
    let (Effect::Deny, Some(Resources::Are(patterns))) = (statement.effect, &statement.resources) else { return None };
    let moved = |pattern: &ResourcePattern| {
        let mut parts: Vec<&str> = pattern.text.splitn(5, ':').collect();
        let region = parts.get_mut(3)?;
        let template = Template::parse(region, version, Wildcards::Match).ok()?;
        let matches = |name| matches_without_variables(template.tokens(), name);
        if !matches(primary) || matches(replica) {
            return None;
        }
        *region = replica;
        Some(ResourcePattern { text: parts.join(":") })
    };
    let mut added = patterns.iter().filter_map(moved).peekable();
    added.peek()?;
    // The added patterns differ from valid ones only in a literal region, so they compile.
    ResourceSet::new(&Resources::Are(patterns.iter().cloned().chain(added).collect()), version).ok()
}
