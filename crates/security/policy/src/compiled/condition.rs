//! Evaluation of conditions, with their values parsed in advance.

use std::borrow::Cow;
use std::cmp::Ordering;

use ipnet::IpNet;
use jiff::Timestamp;

use super::{Cost, Request};
use crate::arn::{Arn, ArnTemplate};
use crate::condition::{Condition, Family, Operator, Order, Quantifier};
use crate::context::{Context, ContextKey, KeyLookup};
use crate::document::Version;
use crate::template::{Substitutes, Template, Wildcards};
use crate::value::{Decimal, address, network, parse_timestamp};

/// A compiled condition: one operator applied to one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CompiledCondition {
    pub(crate) key: ContextKey,
    operator: Operator,
    values: Values,
    has_variables: bool,
    cost: Cost,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Values {
    Texts(Box<[Template]>),
    TextsIgnoringCase(Box<[Template]>),
    Arns(Box<[ArnTemplate]>),
    Decimals(Order, Box<[Box<str>]>),
    Dates(Order, Box<[Timestamp]>),
    Networks(Box<[IpNet]>),
    /// Base64 encoding is canonical, so the encoded strings can be compared directly.
    Binaries(Box<[Box<str>]>),
    /// Whether the condition lists `true`, `false` or both.
    Booleans {
        with_true: bool,
        with_false: bool,
    },
}

impl CompiledCondition {
    pub(crate) fn new(condition: &Condition, version: Version) -> Result<Self, String> {
        let Condition { operator, key, values } = condition;
        let compiled = match compile(operator.family, values, version) {
            Some(values) => values?,
            None => return Err(format!("{key:?} has a value that is invalid for the condition operator")),
        };
        let has_variables = compiled.templates().any(|template| !template.variables().is_empty());
        let cost = Cost::of(values.iter().map(String::as_str), compiled.looks_per_byte());
        Ok(Self { key: ContextKey::new(key), operator: *operator, values: compiled, has_variables, cost })
    }

    /// Returns whether the condition holds. Returns `indeterminate_result` if a key is ambiguous or the step budget is
    /// exhausted.
    pub(crate) fn holds(&self, request: &Request<'_>, in_doubt: bool) -> bool {
        let context = request.context;
        let found = match context.find(&self.key) {
            KeyLookup::Ambiguous => return in_doubt,
            KeyLookup::Absent => return self.holds_without_the_key(),
            KeyLookup::Values(found) => found,
        };
        if self.operator.family == Family::Null {
            return self.values.contains_bool(false);
        }
        if self.has_variables && self.has_ambiguous_variable(context) {
            return in_doubt;
        }
        if !request.effort.try_charge_match(self.cost, found.iter().map(AsRef::as_ref)) {
            return in_doubt;
        }
        let negated = self.operator.negated;
        let matches = |value: &Cow<'_, str>| self.values.match_one(value, context);
        match self.operator.quantifier {
            // One matching value is enough. A negated operator inverts the result.
            None => found.iter().any(matches) != negated,
            Some(Quantifier::ForAllValues) => found.iter().all(|value| matches(value) != negated),
            Some(Quantifier::ForAnyValue) => found.iter().any(|value| matches(value) != negated),
        }
    }

    fn holds_without_the_key(&self) -> bool {
        match (self.operator.family, self.operator.quantifier) {
            (Family::Null, _) => self.values.contains_bool(true),
            _ if self.operator.if_exists => true,
            (_, Some(Quantifier::ForAllValues)) => true,
            (_, Some(Quantifier::ForAnyValue)) => false,
            (_, None) => self.operator.negated,
        }
    }

    fn has_ambiguous_variable(&self, context: &Context<'_>) -> bool {
        let is_ambiguous = |template: &Template| {
            template.variables().iter().any(|variable| matches!(context.find(&variable.key), KeyLookup::Ambiguous))
        };
        self.templates().any(is_ambiguous)
    }

    /// Returns the values that may contain variables.
    pub(crate) fn templates(&self) -> impl Iterator<Item = &Template> {
        self.values.templates()
    }
}

/// Returns `None` if a value is invalid for the operator, or an error if a variable is malformed.
fn compile(family: Family, values: &[String], version: Version) -> Option<Result<Values, String>> {
    let texts = |wildcards| -> Result<Box<[Template]>, String> {
        values.iter().map(|text| Template::parse(text, version, wildcards).map_err(str::to_owned)).collect()
    };
    Some(match family {
        Family::String => texts(Wildcards::AreLiteral).map(Values::Texts),
        Family::StringIgnoreCase => texts(Wildcards::AreLiteral).map(Values::TextsIgnoringCase),
        Family::StringLike => texts(Wildcards::Match).map(Values::Texts),
        Family::Arn => {
            texts(Wildcards::Match).map(|texts| Values::Arns(texts.into_iter().map(ArnTemplate::new).collect()))
        }
        Family::Numeric(order) => {
            let decimal = |text: &String| Decimal::parse(text).map(|_| text.as_str().into());
            Ok(Values::Decimals(order, values.iter().map(decimal).collect::<Option<_>>()?))
        }
        Family::Date(order) => {
            Ok(Values::Dates(order, values.iter().map(|text| parse_timestamp(text)).collect::<Option<_>>()?))
        }
        Family::Ip => Ok(Values::Networks(values.iter().map(|text| network(text)).collect::<Option<_>>()?)),
        Family::Binary => Ok(Values::Binaries(values.iter().map(|text| text.as_str().into()).collect())),
        Family::Bool | Family::Null => Ok(Values::Booleans {
            with_true: values.iter().any(|text| text.eq_ignore_ascii_case("true")),
            with_false: values.iter().any(|text| text.eq_ignore_ascii_case("false")),
        }),
    })
}

impl Values {
    /// Returns the values that may contain variables.
    fn templates(&self) -> impl Iterator<Item = &Template> {
        let (texts, arns) = self.texts_and_arns();
        texts.iter().chain(arns.iter().map(ArnTemplate::template))
    }

    /// Returns each value's worst-case number of extra comparisons per input byte.
    fn looks_per_byte(&self) -> impl Iterator<Item = u64> {
        let (texts, arns) = self.texts_and_arns();
        texts.iter().map(Template::looks_per_byte).chain(arns.iter().map(ArnTemplate::looks_per_byte))
    }

    fn texts_and_arns(&self) -> (&[Template], &[ArnTemplate]) {
        match self {
            Self::Texts(texts) | Self::TextsIgnoringCase(texts) => (texts, &[]),
            Self::Arns(arns) => (&[], arns),
            _ => (&[], &[]),
        }
    }

    /// Returns whether a request value matches any of the policy's values. A value of the wrong type for the operator
    /// never matches.
    fn match_one(&self, value: &str, context: &Context<'_>) -> bool {
        match self {
            Self::Texts(texts) => with_variables(texts, context, |text| text, |text, with| text.matches(with, value)),
            Self::TextsIgnoringCase(texts) => {
                with_variables(texts, context, |text| text, |text, with| text.equals_ignoring_case(with, value))
            }
            Self::Arns(arns) => Arn::parse(value).is_some_and(|value| {
                with_variables(arns, context, ArnTemplate::template, |arn, with| arn.matches(with, &value))
            }),
            Self::Decimals(order, decimals) => Decimal::parse(value).is_some_and(|value| {
                let known = decimals.iter().filter_map(|text| Decimal::parse(text));
                any_satisfies(*order, known.map(|known| value.cmp(&known)))
            }),
            Self::Dates(order, moments) => parse_timestamp(value)
                .is_some_and(|value| any_satisfies(*order, moments.iter().map(|known| value.cmp(known)))),
            Self::Networks(networks) => {
                address(value).is_some_and(|value| networks.iter().any(|network| network.contains(&value)))
            }
            Self::Binaries(texts) => texts.iter().any(|text| text.as_ref() == value),
            Self::Booleans { .. } => match value {
                _ if value.eq_ignore_ascii_case("true") => self.contains_bool(true),
                _ if value.eq_ignore_ascii_case("false") => self.contains_bool(false),
                _ => false,
            },
        }
    }

    /// Returns whether the values include this boolean.
    const fn contains_bool(&self, boolean: bool) -> bool {
        match self {
            Self::Booleans { with_true, with_false } => (boolean && *with_true) || (!boolean && *with_false),
            _ => false,
        }
    }
}

/// Returns whether any value matches. A value with an unresolved variable does not.
fn with_variables<T>(
    values: &[T],
    context: &Context<'_>,
    template: impl Fn(&T) -> &Template,
    matches: impl Fn(&T, &Substitutes<'_>) -> bool,
) -> bool {
    values.iter().any(|value| template(value).test(context, false, |with| matches(value, with)))
}

/// Returns whether any comparison satisfies `order`.
fn any_satisfies(order: Order, mut comparisons: impl Iterator<Item = Ordering>) -> bool {
    comparisons.any(|comparison| match order {
        Order::Equal => comparison.is_eq(),
        Order::Less => comparison.is_lt(),
        Order::LessOrEqual => comparison.is_le(),
        Order::Greater => comparison.is_gt(),
        Order::GreaterOrEqual => comparison.is_ge(),
    })
}
