//! Matching of a statement's `Action` and `NotAction` elements.

use types::Steps;

use crate::analysis_limits::{COPY_STEPS, SCAN_STEPS, TooComplex, charge};
use crate::document::{Actions, Version};
use crate::pattern::ActionPattern;
use crate::template::{Template, Token, Wildcards, looks_per_byte, matches_without_variables};

/// A compiled `Action` or `NotAction` element.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ActionSet {
    is_not: bool,
    patterns: Box<[CompiledAction]>,
    /// The worst-case number of extra comparisons per byte of an action name.
    looks_per_byte: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct CompiledAction {
    /// Lowercase. `None` matches every service.
    service: Option<Box<str>>,
    /// Lowercase.
    name: Name,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Name {
    Any,
    Exactly(Box<str>),
    Prefix(Box<str>),
    Pattern(Box<[Token]>),
}

/// Bloom filters over services and action names. An action can match the statement only if its bit is set in both.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ActionHint {
    services: u64,
    names: u64,
}

/// The maximum length of an action in bytes, including the service prefix. This is IAM's limit.
const ACTION_BYTES: usize = 128;

/// A request's action, lowercased.
#[derive(Debug)]
pub(crate) struct RequestAction {
    text: [u8; ACTION_BYTES],
    service_bytes: usize,
    bytes: usize,
    hint: ActionHint,
}

impl RequestAction {
    /// Parses `service:Name`. Returns `None` if `text` is not a valid action.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (service, name) = text.split_once(':')?;
        let is_service = !service.is_empty() && service.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-');
        let is_name = !name.is_empty() && name.bytes().all(|b| b.is_ascii_alphanumeric());
        if !is_service || !is_name {
            return None;
        }
        let mut small = [0; ACTION_BYTES];
        small.get_mut(..text.len())?.copy_from_slice(text.as_bytes());
        small.make_ascii_lowercase();
        let mut action = Self {
            text: small,
            service_bytes: service.len(),
            bytes: text.len(),
            hint: ActionHint { services: 0, names: 0 },
        };
        action.hint = ActionHint { services: bit(action.service()), names: bit(action.name()) };
        Some(action)
    }

    /// Returns whether this is the action `service:name`. Both arguments must be lowercase.
    pub(crate) fn is(&self, service: &str, name: &str) -> bool {
        self.service() == service.as_bytes() && self.name() == name.as_bytes()
    }

    pub(super) const fn hint(&self) -> ActionHint {
        self.hint
    }

    fn service(&self) -> &[u8] {
        self.part(0, self.service_bytes)
    }

    fn name(&self) -> &[u8] {
        self.part(self.service_bytes + 1, self.bytes)
    }

    fn part(&self, from: usize, to: usize) -> &[u8] {
        self.text.get(from..to).unwrap_or_default()
    }
}

impl ActionSet {
    pub(crate) fn new(actions: &Actions) -> Self {
        let (is_not, patterns) = match actions {
            Actions::Are(patterns) => (false, patterns),
            Actions::AreNot(patterns) => (true, patterns),
        };
        let patterns: Box<[_]> = patterns.iter().map(CompiledAction::new).collect();
        let looks_per_byte = patterns.iter().map(|pattern| pattern.name.looks_per_byte()).sum();
        Self { is_not, patterns, looks_per_byte }
    }

    pub(crate) fn of_pattern(pattern: &ActionPattern) -> Self {
        Self::new(&Actions::Are(vec![pattern.clone()]))
    }

    /// Returns the first of the named actions that is in the set.
    pub(crate) fn find<N: AsRef<str>>(
        &self,
        steps: &Steps,
        names: impl IntoIterator<Item = N>,
    ) -> Result<Option<N>, TooComplex> {
        for name in names {
            let Some(action) = RequestAction::parse(name.as_ref()) else { continue };
            charge(steps, 1, COPY_STEPS + SCAN_STEPS * self.patterns.len() as u64 + self.steps(&action))?;
            if self.has(&action) {
                return Ok(Some(name));
            }
        }
        Ok(None)
    }

    /// Returns the worst-case number of steps to match `action` against the patterns, excluding whole-name comparisons.
    pub(crate) const fn steps(&self, action: &RequestAction) -> u64 {
        self.looks_per_byte.saturating_mul((action.bytes - action.service_bytes) as u64)
    }

    pub(super) fn hint(&self) -> ActionHint {
        if self.is_not { ActionHint::EVERYTHING } else { ActionHint::of(&self.patterns) }
    }

    pub(crate) fn has(&self, action: &RequestAction) -> bool {
        self.patterns.iter().any(|pattern| pattern.matches(action)) != self.is_not
    }
}

impl ActionHint {
    const EVERYTHING: Self = Self { services: u64::MAX, names: u64::MAX };

    fn of(patterns: &[CompiledAction]) -> Self {
        patterns.iter().fold(Self { services: 0, names: 0 }, |filter, pattern| {
            let services = pattern.service.as_deref().map_or(u64::MAX, |service| bit(service.as_bytes()));
            let names = match &pattern.name {
                Name::Exactly(name) => bit(name.as_bytes()),
                Name::Any | Name::Prefix(_) | Name::Pattern(_) => u64::MAX,
            };
            Self { services: filter.services | services, names: filter.names | names }
        })
    }

    pub(super) const fn may_match(self, action: Self) -> bool {
        self.services & action.services != 0 && self.names & action.names != 0
    }
}

/// Hashes `text` to one of 64 bits.
fn bit(text: &[u8]) -> u64 {
    let hash = text
        .iter()
        .fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01b3));
    1 << (hash >> 58)
}

impl CompiledAction {
    fn new(pattern: &ActionPattern) -> Self {
        let name = pattern.name.to_ascii_lowercase();
        Self { service: pattern.service.as_deref().map(Into::into), name: Name::new(&name) }
    }

    fn matches(&self, action: &RequestAction) -> bool {
        self.service.as_deref().is_none_or(|service| service.as_bytes() == action.service())
            && self.name.matches(action.name())
    }
}

impl Name {
    fn new(name: &str) -> Self {
        if name.contains(['*', '?']) {
            let begins = name.strip_suffix('*').filter(|start| !start.contains(['*', '?']));
            return match begins {
                Some("") => Self::Any,
                Some(start) => Self::Prefix(start.into()),
                None => Self::pattern(name),
            };
        }
        Self::Exactly(name.into())
    }

    fn pattern(name: &str) -> Self {
        // Actions have no variables, and neither does the 2008 policy language, so parsing cannot fail.
        match Template::parse(name, Version::V2008, Wildcards::Match) {
            Ok(template) => Self::Pattern(template.tokens().into()),
            Err(_) => Self::Exactly(name.into()),
        }
    }

    fn looks_per_byte(&self) -> u64 {
        match self {
            Self::Any | Self::Exactly(_) | Self::Prefix(_) => 0,
            Self::Pattern(tokens) => looks_per_byte(tokens),
        }
    }

    fn matches(&self, name: &[u8]) -> bool {
        match self {
            Self::Any => true,
            Self::Exactly(known) => known.as_bytes() == name,
            Self::Prefix(start) => name.starts_with(start.as_bytes()),
            Self::Pattern(tokens) => {
                std::str::from_utf8(name).is_ok_and(|name| matches_without_variables(tokens, name))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn has(patterns: &[&str], action: &str) -> bool {
        let patterns = patterns.iter().map(|text| ActionPattern::parse(text).unwrap()).collect();
        let set = ActionSet::new(&Actions::Are(patterns));
        let action = RequestAction::parse(action).unwrap();
        assert!(!set.has(&action) || set.hint().may_match(action.hint()), "the prefilter rejects a matching action");
        set.has(&action)
    }

    #[test]
    fn matching_ignores_case_and_supports_wildcards() {
        let action = "secretsmanager:GetSecretValue";
        for (pattern, fits) in [
            ("*", true),
            ("secretsmanager:*", true),
            ("SecretsManager:GETSECRETVALUE", true),
            ("secretsmanager:Get*", true),
            ("secretsmanager:G*Value", true),
            ("secretsmanager:GetSecretValu?", true),
            ("secretsmanager:GetSecretValue?", false),
            ("secretsmanager:Get", false),
            ("kms:*", false),
            ("secretsmanage:*", false),
        ] {
            assert_eq!(has(&[pattern], action), fits, "{pattern}");
            assert_eq!(has(&["kms:Decrypt", pattern], action), fits, "{pattern}");
        }
    }

    #[test]
    fn hint_has_no_false_negatives() {
        let names: Vec<String> = (0..2_000).map(|number| format!("service{}:Action{number}", number % 70)).collect();
        for name in &names {
            assert!(has(&[name], &name.to_uppercase()), "{name}");
        }
    }

    #[test]
    fn invalid_actions_are_rejected() {
        let long = format!("kms:{}", "a".repeat(200));
        for bad in ["", "kms", "kms:", ":Decrypt", "kms:De*", "*", "kms:a:b", "kms: Decrypt", "kms:Dé", &long] {
            assert!(RequestAction::parse(bad).is_none(), "{bad}");
        }
    }
}
