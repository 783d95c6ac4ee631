//! Matching of a statement's `Resource` and `NotResource` elements.
//!
//! Unterminated variables, and variables before the last part of an ARN, are rejected. Such a pattern would silently
//! match nothing, even in a Deny.

use super::{Cost, Request};
use crate::arn::{Arn, ArnTemplate};
use crate::document::{Resources, Version};
use crate::template::{Template, Wildcards, looks_per_byte, matches_without_variables};
use crate::unknowns::Keys;

/// A compiled `Resource` or `NotResource` element.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ResourceSet {
    is_not: bool,
    patterns: Box<[ArnTemplate]>,
    cost: Cost,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum RequestResource<'a> {
    Arn(Arn<'a>),
    /// No resource, as in list actions. Only `*` matches it.
    None,
}

impl<'a> RequestResource<'a> {
    /// Treats a string that is not an ARN, such as `*`, as no resource.
    pub(crate) fn new(resource: Option<&'a str>) -> Self {
        resource.and_then(Arn::parse).map_or(Self::None, Self::Arn)
    }
}

impl ResourceSet {
    pub(crate) fn new(resources: &Resources, version: Version) -> Result<Self, String> {
        let (is_not, patterns) = match resources {
            Resources::Are(patterns) => (false, patterns),
            Resources::AreNot(patterns) => (true, patterns),
        };
        let compile = |text: &str| -> Result<ArnTemplate, String> {
            let template = ArnTemplate::new(Template::parse(text, version, Wildcards::Match)?);
            match template.has_variables_before_the_last_part() {
                true => Err("a policy variable is allowed only in the last part of a resource ARN".to_owned()),
                false => Ok(template),
            }
        };
        let texts = patterns.iter().map(|pattern| pattern.text.as_str());
        let patterns = texts.clone().map(compile).collect::<Result<Box<[_]>, _>>()?;
        let cost = Cost::of(texts, patterns.iter().map(ArnTemplate::looks_per_byte));
        Ok(Self { is_not, patterns, cost })
    }

    /// Returns whether the request's resource matches, or `indeterminate_result` if a variable is ambiguous or the step
    /// budget is exhausted.
    pub(crate) fn has(&self, request: &Request<'_>, in_doubt: bool) -> bool {
        let Request { resource, context, effort, .. } = request;
        if let RequestResource::Arn(arn) = resource
            && !effort.try_charge_match(self.cost, [arn.text()])
        {
            return in_doubt;
        }
        let matches = |pattern: &ArnTemplate| {
            let RequestResource::Arn(arn) = resource else { return pattern.is_star() };
            pattern.template().test(context, in_doubt != self.is_not, |with| pattern.matches(with, arn))
        };
        self.patterns.iter().any(matches) != self.is_not
    }

    /// Like [`Self::has`], but returns `None` if the result depends on a variable whose value is unknown.
    pub(crate) fn has_for_all(&self, request: &Request<'_>, keys: Keys<'_>, in_doubt: bool) -> Option<bool> {
        let is_unknown = |pattern: &&ArnTemplate| keys.has_unknown_variable(pattern.template());
        let has = self.has(request, in_doubt);
        let RequestResource::Arn(arn) = &request.resource else { return Some(has) };
        let may_match = |pattern: &ArnTemplate| {
            let tokens = pattern.last_part(arn).and_then(|tokens| keys.widen(&tokens, pattern.template()));
            tokens.is_some_and(|tokens| {
                let steps = looks_per_byte(&tokens) * arn.rest().len() as u64;
                !request.effort.try_charge(steps) || matches_without_variables(&tokens, arn.rest())
            })
        };
        if !self.patterns.iter().filter(is_unknown).any(may_match) {
            return Some(has);
        }
        let mut known = self.patterns.iter().filter(|pattern| !is_unknown(pattern));
        let matches = |pattern: &ArnTemplate| {
            pattern.template().test(request.context, in_doubt != self.is_not, |with| pattern.matches(with, arn))
        };
        (request.effort.is_within_budget() && known.any(matches)).then_some(!self.is_not)
    }

    /// Returns the common prefix of the last part of every ARN that the statement can match.
    pub(super) fn common_resource_prefix(&self) -> &[u8] {
        // With an ambiguous variable, a Deny matches every ARN.
        let has_variables = |pattern: &ArnTemplate| !pattern.template().variables().is_empty();
        if self.is_not || self.patterns.iter().any(has_variables) {
            return &[];
        }
        let prefixes = self.patterns.iter().map(|pattern| pattern.resource_prefix().as_bytes());
        prefixes.reduce(common_prefix).unwrap_or_default()
    }

    /// Returns whether this is a `NotResource` element.
    pub(crate) const fn is_negated(&self) -> bool {
        self.is_not
    }

    pub(crate) fn patterns(&self) -> &[ArnTemplate] {
        &self.patterns
    }
}

fn common_prefix<'a>(one: &'a [u8], other: &[u8]) -> &'a [u8] {
    let length = one.iter().zip(other).take_while(|(a, b)| a == b).count();
    one.get(..length).unwrap_or_default()
}
