//! Policy conditions: an operator, a key and the values to compare it with.

use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use crate::value::{Decimal, network, parse_timestamp};

/// One operator applied to one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Condition {
    pub operator: Operator,
    /// For example, `aws:SourceIp` or `secretsmanager:VersionStage`. Case-insensitive.
    pub key: String,
    /// At least one value must match. For a negated operator, none may match. Numbers and booleans are stored as
    /// strings.
    pub values: Vec<String>,
}

impl Condition {
    /// Returns the whole seconds, since the Unix epoch, with which the condition compares the request's time.
    pub(crate) fn request_times(&self) -> impl Iterator<Item = u64> {
        let is_time = ["aws:CurrentTime", "aws:EpochTime"].iter().any(|key| key.eq_ignore_ascii_case(&self.key));
        let values = if is_time { &self.values[..] } else { &[] };
        values.iter().filter_map(|value| u64::try_from(parse_timestamp(value)?.as_second()).ok())
    }

    /// Returns the second from which the condition no longer holds, if it is a deadline.
    pub(crate) fn deadline(&self) -> Option<u64> {
        let (Family::Date(order) | Family::Numeric(order)) = self.operator.family else { return None };
        match order {
            Order::Less => self.request_times().max(),
            Order::LessOrEqual => self.request_times().max().map(|last| last + 1),
            Order::Equal | Order::Greater | Order::GreaterOrEqual => None,
        }
    }
}

/// The type of the values that an operator compares.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Family {
    /// Exact string comparison.
    String,
    /// Case-insensitive string comparison.
    StringIgnoreCase,
    /// String comparison with wildcards.
    StringLike,
    Numeric(Order),
    Date(Order),
    Bool,
    /// Base64-encoded bytes.
    Binary,
    /// IP addresses and CIDR ranges.
    Ip,
    /// ARNs, matched part by part with wildcards.
    Arn,
    /// Tests whether the key is present.
    Null,
}

/// The required ordering of the request's value relative to the policy's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    Equal,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
}

/// A set operator for multivalued keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Quantifier {
    /// Every value must match. Vacuously true if there are none.
    ForAllValues,
    /// At least one value must match.
    ForAnyValue,
}

/// A parsed condition operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Operator {
    pub family: Family,
    /// Whether the result of the comparison is inverted.
    pub negated: bool,
    /// Whether the condition holds when the key is absent.
    pub if_exists: bool,
    pub quantifier: Option<Quantifier>,
}

impl Operator {
    /// Parses a name such as `ForAnyValue:StringNotLikeIfExists`. Names are case-sensitive.
    pub fn parse(text: &str) -> Option<Self> {
        let (quantifier, text) = match text.split_once(':') {
            Some(("ForAllValues", rest)) => (Some(Quantifier::ForAllValues), rest),
            Some(("ForAnyValue", rest)) => (Some(Quantifier::ForAnyValue), rest),
            Some(_) => return None,
            None => (None, text),
        };
        let (name, if_exists) = text.strip_suffix("IfExists").map_or((text, false), |name| (name, true));
        let (family, negated) = family(name)?;
        // `Null` tests for presence, so it accepts neither `IfExists` nor a set operator.
        if family == Family::Null && (if_exists || quantifier.is_some()) {
            return None;
        }
        Some(Self { family, negated, if_exists, quantifier })
    }

    /// Returns whether `value` is a valid operand for this operator.
    pub fn accepts(&self, value: &str) -> bool {
        match self.family {
            Family::String | Family::StringIgnoreCase | Family::StringLike => true,
            Family::Numeric(_) => Decimal::parse(value).is_some(),
            Family::Date(_) => parse_timestamp(value).is_some(),
            Family::Bool | Family::Null => value.eq_ignore_ascii_case("true") || value.eq_ignore_ascii_case("false"),
            Family::Binary => STANDARD.decode(value).is_ok(),
            Family::Ip => network(value).is_some(),
            // A variable may expand to any number of parts.
            Family::Arn => value == "*" || value.contains("${") || value.matches(':').count() >= 5,
        }
    }
}

impl fmt::Display for Operator {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.quantifier {
            Some(Quantifier::ForAllValues) => f.write_str("ForAllValues:")?,
            Some(Quantifier::ForAnyValue) => f.write_str("ForAnyValue:")?,
            None => {}
        }
        let not = if self.negated { "Not" } else { "" };
        match self.family {
            Family::String => write!(f, "String{not}Equals")?,
            Family::StringIgnoreCase => write!(f, "String{not}EqualsIgnoreCase")?,
            Family::StringLike => write!(f, "String{not}Like")?,
            Family::Numeric(order) => write!(f, "Numeric{not}{}", order.name_suffix())?,
            Family::Date(order) => write!(f, "Date{not}{}", order.name_suffix())?,
            Family::Bool => f.write_str("Bool")?,
            Family::Binary => f.write_str("BinaryEquals")?,
            Family::Ip => write!(f, "{not}IpAddress")?,
            Family::Arn => write!(f, "Arn{not}Like")?,
            Family::Null => f.write_str("Null")?,
        }
        f.write_str(if self.if_exists { "IfExists" } else { "" })
    }
}

impl Order {
    const fn name_suffix(self) -> &'static str {
        match self {
            Self::Equal => "Equals",
            Self::Less => "LessThan",
            Self::LessOrEqual => "LessThanEquals",
            Self::Greater => "GreaterThan",
            Self::GreaterOrEqual => "GreaterThanEquals",
        }
    }
}

fn family(name: &str) -> Option<(Family, bool)> {
    use Order::{Equal, Greater, GreaterOrEqual, Less, LessOrEqual};
    Some(match name {
        "StringEquals" => (Family::String, false),
        "StringNotEquals" => (Family::String, true),
        "StringEqualsIgnoreCase" => (Family::StringIgnoreCase, false),
        "StringNotEqualsIgnoreCase" => (Family::StringIgnoreCase, true),
        "StringLike" => (Family::StringLike, false),
        "StringNotLike" => (Family::StringLike, true),
        "NumericEquals" => (Family::Numeric(Equal), false),
        "NumericNotEquals" => (Family::Numeric(Equal), true),
        "NumericLessThan" => (Family::Numeric(Less), false),
        "NumericLessThanEquals" => (Family::Numeric(LessOrEqual), false),
        "NumericGreaterThan" => (Family::Numeric(Greater), false),
        "NumericGreaterThanEquals" => (Family::Numeric(GreaterOrEqual), false),
        "DateEquals" => (Family::Date(Equal), false),
        "DateNotEquals" => (Family::Date(Equal), true),
        "DateLessThan" => (Family::Date(Less), false),
        "DateLessThanEquals" => (Family::Date(LessOrEqual), false),
        "DateGreaterThan" => (Family::Date(Greater), false),
        "DateGreaterThanEquals" => (Family::Date(GreaterOrEqual), false),
        "Bool" => (Family::Bool, false),
        "BinaryEquals" => (Family::Binary, false),
        "IpAddress" => (Family::Ip, false),
        "NotIpAddress" => (Family::Ip, true),
        "ArnEquals" | "ArnLike" => (Family::Arn, false),
        "ArnNotEquals" | "ArnNotLike" => (Family::Arn, true),
        "Null" => (Family::Null, false),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn operator(text: &str) -> Operator {
        Operator::parse(text).unwrap()
    }

    #[test]
    fn operator_names_are_parsed() {
        let plain = operator("StringEquals");
        assert_eq!(plain, Operator { family: Family::String, negated: false, if_exists: false, quantifier: None });
        let rich = operator("ForAnyValue:StringNotLikeIfExists");
        assert_eq!(
            rich,
            Operator {
                family: Family::StringLike,
                negated: true,
                if_exists: true,
                quantifier: Some(Quantifier::ForAnyValue)
            }
        );
        for name in [
            "StringNotEqualsIgnoreCase",
            "ForAllValues:NumericNotEqualsIfExists",
            "DateGreaterThanEquals",
            "NotIpAddressIfExists",
            "ForAnyValue:ArnNotLike",
            "BinaryEquals",
            "BoolIfExists",
            "Null",
        ] {
            assert_eq!(operator(name).to_string(), name);
        }
        for bad in ["", "stringEquals", "StringEqual", "NullIfExists", "ForAllValues:Null", "ForSome:Bool", "IfExists"]
        {
            assert_eq!(Operator::parse(bad), None, "{bad}");
        }
    }

    #[test]
    fn invalid_operands_are_detected() {
        for (name, valid, bad) in [
            ("NumericLessThan", "3.50", "three"),
            ("NumericLessThan", "-1", "1e5"),
            ("DateGreaterThan", "2026-01-01", "yesterday"),
            ("DateGreaterThan", "2026-01-01T00:00:00+02:00", "2026-13-01"),
            ("DateGreaterThan", "1767225600", "1767225600s"),
            ("Bool", "TRUE", "1"),
            ("Null", "false", "no"),
            ("BinaryEquals", "AAEC", "AAE"),
            ("IpAddress", "10.0.0.0/8", "10.0.0.0/33"),
            ("NotIpAddress", "2001:db8::1", "localhost"),
            ("ArnLike", "arn:aws:iam::*:role/*", "role/*"),
        ] {
            assert!(operator(name).accepts(valid), "{name} {valid}");
            assert!(!operator(name).accepts(bad), "{name} {bad}");
        }
        assert!(operator("StringEquals").accepts("anything"));
    }
}
