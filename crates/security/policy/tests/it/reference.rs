//! A reference evaluator for differential testing. It applies the rules directly to the raw JSON, ignores performance,
//! and shares no code with the crate.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde_json::{Map, Value};

#[derive(Clone, Debug)]
pub(crate) struct Caller {
    /// `root`, `user`, `session` or `service`.
    pub(crate) kind: &'static str,
    pub(crate) arn: String,
    pub(crate) account: String,
    /// The unique ID of the user, or of the session's role.
    pub(crate) id: Option<String>,
}

/// All inputs of one decision.
#[derive(Clone, Debug)]
pub(crate) struct Case {
    pub(crate) caller: Caller,
    pub(crate) action: String,
    pub(crate) resource: Option<String>,
    pub(crate) context: Vec<(String, Vec<String>)>,
    pub(crate) identity: Vec<Value>,
    pub(crate) boundary: Option<Value>,
    pub(crate) session: Option<Vec<Value>>,
    pub(crate) owner: Option<Owner>,
    pub(crate) guardrails: Vec<Value>,
    pub(crate) granted: bool,
}

/// The resource's owner and policy.
#[derive(Clone, Debug)]
pub(crate) struct Owner {
    pub(crate) account: String,
    /// `ordinary`, `key` or `trust`.
    pub(crate) rule: &'static str,
    pub(crate) policy: Option<Value>,
    /// The unique ID that each ARN resolved to when the policy was stored.
    pub(crate) ids: BTreeMap<String, String>,
}

/// The outcome (`allow`, `explicit` or `implicit`), the deciding layer, and the policy and statement indexes of a Deny.
pub(crate) type Verdict = (&'static str, &'static str, Option<(usize, usize)>);

/// Three-valued logic, because a caller can make a condition key ambiguous.
#[derive(Clone, Copy, PartialEq)]
enum Truth {
    Yes,
    No,
    Unknown,
}

impl Truth {
    fn of(yes: bool) -> Self {
        if yes { Self::Yes } else { Self::No }
    }

    fn not(self) -> Self {
        match self {
            Self::Yes => Self::No,
            Self::No => Self::Yes,
            Self::Unknown => Self::Unknown,
        }
    }

    fn any(all: impl IntoIterator<Item = Self>) -> Self {
        let all: Vec<Self> = all.into_iter().collect();
        match () {
            () if all.contains(&Self::Yes) => Self::Yes,
            () if all.contains(&Self::Unknown) => Self::Unknown,
            () => Self::No,
        }
    }

    fn all(all: impl IntoIterator<Item = Self>) -> Self {
        Self::any(all.into_iter().map(Self::not)).not()
    }
}

pub(crate) fn decide(case: &Case) -> Verdict {
    let action = case.action.to_ascii_lowercase();
    if action == "sts:getcalleridentity" {
        return ("allow", "unconditional", None);
    }
    let caller = &case.caller;
    let same_account =
        case.owner.as_ref().is_none_or(|owner| owner.account == caller.account) || caller.kind == "service";
    let rule = case.owner.as_ref().map_or("ordinary", |owner| owner.rule);
    let root_at_home = caller.kind == "root" && same_account && rule == "ordinary";

    let identity = layer(case, &case.identity);
    let boundary = layer(case, case.boundary.as_slice());
    let session = layer(case, case.session.as_deref().unwrap_or_default());
    let guardrails = layer(case, &case.guardrails);
    let mut resource = Vec::new();
    if let Some(policy) = case.owner.as_ref().and_then(|owner| owner.policy.as_ref())
        && !root_at_home
    {
        resource = layer(case, std::slice::from_ref(policy));
    }

    for (name, decision) in [
        ("identity", &identity),
        ("boundary", &boundary),
        ("session", &session),
        ("resource", &resource),
        ("guardrail", &guardrails),
    ] {
        if let Some(denial) = decision.iter().find(|decision| decision.effect == "Deny") {
            return ("explicit", name, Some((denial.policy, denial.statement)));
        }
    }
    if action == "sts:getsessiontoken" {
        return ("allow", "unconditional", None);
    }
    if !case.guardrails.is_empty() && guardrails.is_empty() {
        return ("implicit", "guardrail", None);
    }
    if root_at_home {
        return ("allow", "root", None);
    }

    let identity_allows = !identity.is_empty() || caller.kind == "root";
    let own = if caller.kind == "root" && identity.is_empty() { "root" } else { "identity" };
    let boundary_allows = case.boundary.is_none() || !boundary.is_empty();
    let session_allows = case.session.is_none() || !session.is_empty();
    let names = |what: &str| resource.iter().any(|decision| decision.names == what);
    let named_itself = names("itself") || names("session") || names("anyone");
    let granted = case.granted && rule == "key";

    // Determine what grants access, and which other layers must allow it too.
    let boundary_check = ("boundary", boundary_allows);
    let session_check = ("session", session_allows);
    let identity_check = ("identity", identity_allows);
    let (way, checks) = if !same_account {
        let opened = !resource.is_empty() || granted;
        (own, vec![identity_check, boundary_check, session_check, ("resource", opened)])
    } else if named_itself {
        ("resource", vec![session_check])
    } else if granted && caller.kind == "session" {
        ("grant", vec![boundary_check, session_check])
    } else if granted {
        ("grant", vec![session_check])
    } else if names("role") {
        ("resource", vec![boundary_check, session_check])
    } else if caller.kind == "service" {
        (own, vec![("resource", false)])
    } else {
        let opened = rule == "ordinary" || names("account");
        (own, vec![identity_check, boundary_check, session_check, ("resource", opened)])
    };
    match checks.iter().find(|(_, allows)| !allows) {
        Some((missing, _)) => ("implicit", missing, None),
        None => ("allow", way, None),
    }
}

/// A statement that applies to the request.
struct AppliedStatement {
    effect: String,
    /// How the statement names the caller: `account`, `role`, `anyone`, `itself`, `session`, or empty if it does not.
    names: &'static str,
    policy: usize,
    statement: usize,
}

fn layer(case: &Case, policies: &[Value]) -> Vec<AppliedStatement> {
    let mut all = Vec::new();
    for (number, policy) in policies.iter().enumerate() {
        let variables = policy.get("Version").and_then(Value::as_str) == Some("2012-10-17");
        for (index, statement) in listed(&policy["Statement"]).into_iter().enumerate() {
            let statement = statement.as_object().unwrap();
            let effect = statement["Effect"].as_str().unwrap().to_owned();
            let Some(names) = principal(case, statement, &effect) else { continue };
            let applies = Truth::all([
                action(case, statement),
                resource(case, statement, variables),
                conditions(case, statement, variables),
            ]);
            let applies = match applies {
                Truth::Yes => true,
                Truth::No => false,
                // Fail closed on an ambiguous result.
                Truth::Unknown => effect == "Deny",
            };
            if applies {
                all.push(AppliedStatement { effect, names, policy: number, statement: index });
            }
        }
    }
    all
}

fn listed(value: &Value) -> Vec<Value> {
    value.as_array().cloned().unwrap_or_else(|| vec![value.clone()])
}

fn texts(value: &Value) -> Vec<String> {
    let text = |value: Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    listed(value).into_iter().map(text).collect()
}

fn action(case: &Case, statement: &Map<String, Value>) -> Truth {
    let matches = |pattern: &String| {
        let pattern = pattern.to_ascii_lowercase();
        let requested = case.action.to_ascii_lowercase();
        pattern == "*" || glob(&pieces_of(&pattern, true), &requested)
    };
    match (statement.get("Action"), statement.get("NotAction")) {
        (Some(list), None) => Truth::of(texts(list).iter().any(matches)),
        (None, Some(list)) => Truth::of(!texts(list).iter().any(matches)),
        _ => unreachable!(),
    }
}

fn resource(case: &Case, statement: &Map<String, Value>, variables: bool) -> Truth {
    let matches = |pattern: &String| {
        let requested = case.resource.as_ref().filter(|resource| arn_parts(resource).is_some());
        let Some(requested) = requested else { return Truth::of(pattern == "*") };
        match expanded(case, pattern, variables, true) {
            Expanded::Pieces(pieces) => Truth::of(arn_matches(&pieces, requested)),
            Expanded::Nothing => Truth::No,
            Expanded::Unknown => Truth::Unknown,
        }
    };
    match (statement.get("Resource"), statement.get("NotResource")) {
        (Some(list), None) => Truth::any(texts(list).iter().map(matches)),
        (None, Some(list)) => Truth::any(texts(list).iter().map(matches)).not(),
        _ => Truth::Yes,
    }
}

/// Returns how a statement names the caller, or `None` if it does not.
fn principal(case: &Case, statement: &Map<String, Value>, effect: &str) -> Option<&'static str> {
    let (list, is_not) = match (statement.get("Principal"), statement.get("NotPrincipal")) {
        (Some(list), None) => (list, false),
        (None, Some(list)) => (list, true),
        _ => return Some(""),
    };
    let mut all: Vec<&'static str> = Vec::new();
    match list {
        Value::String(_) => all.push("anyone"),
        Value::Object(sorts) => {
            for (sort, names) in sorts {
                all.extend(texts(names).iter().filter_map(|name| one_principal(case, sort, name)));
            }
        }
        _ => unreachable!(),
    }
    if !is_not {
        return ["session", "itself", "anyone", "role", "account"].into_iter().find(|name| all.contains(name));
    }
    if effect == "Allow" {
        return all.is_empty().then_some("anyone");
    }
    let lists = |name| all.contains(&name) || all.contains(&"anyone");
    let spared = match case.caller.kind {
        "root" => lists("account"),
        "session" => lists("account") && lists("role") && lists("session"),
        _ => lists("itself"),
    };
    (!spared || case.boundary.is_some()).then_some("anyone")
}

fn one_principal(case: &Case, sort: &str, name: &str) -> Option<&'static str> {
    let caller = &case.caller;
    if sort == "Service" {
        return (caller.kind == "service" && caller.arn == name).then_some("itself");
    }
    if sort == "Federated" {
        return None;
    }
    if name == "*" {
        return Some("anyone");
    }
    if caller.kind != "service" && (name == caller.account || name == format!("arn:aws:iam::{}:root", caller.account)) {
        return Some("account");
    }
    if name.starts_with("AIDA") || name.starts_with("AROA") {
        let strength = if name.starts_with("AIDA") { "itself" } else { "role" };
        let kind = if name.starts_with("AIDA") { "user" } else { "session" };
        return (caller.kind == kind && caller.id.as_deref() == Some(name)).then_some(strength);
    }
    let stored = case.owner.as_ref().and_then(|owner| owner.ids.get(name));
    // Unique IDs take precedence over names.
    let same_id = caller.id.is_none() || caller.id.as_ref() == stored;
    let by_id = caller.id.is_some();
    if name.contains(":user/") {
        return (caller.kind == "user" && same_id && (by_id || caller.arn == name)).then_some("itself");
    }
    if name.contains(":role/") {
        let role = caller.arn.split('/').nth(1);
        let account = name.split(':').nth(4);
        let same_name = name.rsplit('/').next() == role && account == Some(caller.account.as_str());
        return (caller.kind == "session" && same_id && (by_id || same_name)).then_some("role");
    }
    if name.contains(":assumed-role/") {
        return (caller.kind == "session" && same_id && caller.arn == name).then_some("session");
    }
    None
}

fn conditions(case: &Case, statement: &Map<String, Value>, variables: bool) -> Truth {
    let Some(operators) = statement.get("Condition").and_then(Value::as_object) else { return Truth::Yes };
    let mut all = Vec::new();
    for (operator, keys) in operators {
        for (key, values) in keys.as_object().unwrap() {
            all.push(condition(case, operator, key, &texts(values), variables));
        }
    }
    Truth::all(all)
}

/// Looks up a condition key. Fails if it is present in two spellings.
fn look_up_key(case: &Case, key: &str) -> Result<Option<Vec<String>>, ()> {
    let mut found: Vec<&(String, Vec<String>)> =
        case.context.iter().filter(|(known, _)| known.eq_ignore_ascii_case(key)).collect();
    found.dedup_by(|one, other| one.0 == other.0);
    match found.as_slice() {
        [] => Ok(None),
        [(_, values)] => Ok(Some(values.clone()).filter(|values| !values.is_empty())),
        _ => Err(()),
    }
}

fn condition(case: &Case, operator: &str, key: &str, values: &[String], variables: bool) -> Truth {
    let Ok(found) = look_up_key(case, key) else { return Truth::Unknown };
    let (set, operator) = operator.split_once(':').unwrap_or(("", operator));
    let (operator, if_exists) =
        operator.strip_suffix("IfExists").map_or((operator, false), |operator| (operator, true));
    if operator == "Null" {
        let wanted = if found.is_none() { "true" } else { "false" };
        return Truth::of(values.iter().any(|value| value.eq_ignore_ascii_case(wanted)));
    }
    let positive = operator.replace("NotEquals", "Equals").replace("NotLike", "Like").replace("NotIp", "Ip");
    let negated = positive != operator;
    let Some(found) = found else {
        return Truth::of(if_exists || set == "ForAllValues" || (set.is_empty() && negated));
    };
    let mut patterns = Vec::new();
    for value in values {
        match expanded(
            case,
            value,
            variables && (positive.starts_with("String") || positive.starts_with("Arn")),
            positive.contains("Like") || positive.starts_with("Arn"),
        ) {
            Expanded::Pieces(pieces) => patterns.push(pieces),
            Expanded::Nothing => {}
            Expanded::Unknown => return Truth::Unknown,
        }
    }
    let mut outcomes: Vec<bool> = Vec::new();
    for value in &found {
        outcomes.push(patterns.iter().any(|pattern| one(&positive, pattern, value)));
    }
    Truth::of(match (set, negated) {
        ("", _) => outcomes.contains(&true) != negated,
        ("ForAllValues", _) => !outcomes.contains(&negated),
        ("ForAnyValue", _) => outcomes.contains(&!negated),
        _ => unreachable!(),
    })
}

/// Returns whether one request value matches one policy value.
fn one(operator: &str, pattern: &[Piece], value: &str) -> bool {
    let literal: String = pattern
        .iter()
        .map(|piece| match piece {
            Piece::Char(c) => *c,
            Piece::Star => '*',
            Piece::Any => '?',
        })
        .collect();
    match operator {
        "StringEquals" | "BinaryEquals" => literal == value,
        "StringEqualsIgnoreCase" => literal.eq_ignore_ascii_case(value),
        "StringLike" => glob(pattern, value),
        "ArnEquals" | "ArnLike" => arn_parts(value).is_some() && arn_matches(pattern, value),
        "Bool" => {
            let value = value.to_ascii_lowercase();
            (value == "true" || value == "false") && literal.to_ascii_lowercase() == value
        }
        "IpAddress" => in_network(&literal, value),
        _ if operator.starts_with("Numeric") => {
            let (Some(wanted), Some(value)) = (scaled(&literal), scaled(value)) else { return false };
            ordered(operator.trim_start_matches("Numeric"), value, wanted)
        }
        _ if operator.starts_with("Date") => {
            let (Some(wanted), Some(value)) = (nanoseconds(&literal), nanoseconds(value)) else { return false };
            ordered(operator.trim_start_matches("Date"), value, wanted)
        }
        _ => unreachable!("{operator}"),
    }
}

fn ordered(order: &str, value: i128, wanted: i128) -> bool {
    match order {
        "Equals" => value == wanted,
        "LessThan" => value < wanted,
        "LessThanEquals" => value <= wanted,
        "GreaterThan" => value > wanted,
        "GreaterThanEquals" => value >= wanted,
        _ => unreachable!("{order}"),
    }
}

/// Parses a decimal, scaled by 10^18.
fn scaled(text: &str) -> Option<i128> {
    let (negative, digits) = match text.as_bytes().first()? {
        b'-' => (true, &text[1..]),
        b'+' => (false, &text[1..]),
        _ => (false, text),
    };
    let (whole, fraction) = match digits.find('.') {
        Some(at) => (&digits[..at], &digits[at + 1..]),
        None => (digits, "0"),
    };
    if whole.is_empty() || fraction.is_empty() || !format!("{whole}{fraction}").chars().all(|c| c.is_ascii_digit()) {
        return None;
    }
    let number: i128 = format!("{whole}{fraction:0<18}").parse().ok()?;
    Some(if negative { -number } else { number })
}

fn nanoseconds(text: &str) -> Option<i128> {
    if let Ok(seconds) = text.parse::<i64>()
        && !text.starts_with('+')
    {
        return Some(i128::from(seconds) * 1_000_000_000);
    }
    if let Ok(moment) = text.parse::<jiff::Timestamp>() {
        return Some(moment.as_nanosecond());
    }
    let civil = text.parse::<jiff::civil::DateTime>().ok()?;
    Some(civil.to_zoned_datetime(jiff::tz::TimeZone::UTC).ok()?.timestamp().as_nanosecond())
}

fn in_network(network: &str, address: &str) -> bool {
    let bits = |text: &str| match text.parse::<IpAddr>().ok()?.to_canonical() {
        IpAddr::V4(v4) => Some((32_u32, u128::from(v4.to_bits()))),
        IpAddr::V6(v6) => Some((128, v6.to_bits())),
    };
    let (start, length) = network.split_once('/').map_or((network, None), |(start, length)| (start, Some(length)));
    let (Some((width, wanted)), Some((own_width, own))) = (bits(start), bits(address)) else { return false };
    let mut length = length.map_or(width, |length| length.parse().unwrap());
    if start.contains(':') && width == 32 && network.contains('/') {
        length -= 96;
    }
    let ignored = width - length;
    width == own_width && (ignored == 128 || wanted >> ignored == own >> ignored)
}

/// A character of a pattern.
#[derive(Clone, Debug)]
enum Piece {
    Char(char),
    Star,
    Any,
}

enum Expanded {
    Pieces(Vec<Piece>),
    /// A variable has no value.
    Nothing,
    /// A variable's key is present in two spellings.
    Unknown,
}

fn pieces_of(text: &str, wildcards: bool) -> Vec<Piece> {
    let piece = |c| match c {
        '*' if wildcards => Piece::Star,
        '?' if wildcards => Piece::Any,
        c => Piece::Char(c),
    };
    text.chars().map(piece).collect()
}

fn expanded(case: &Case, text: &str, variables: bool, wildcards: bool) -> Expanded {
    if !variables {
        return Expanded::Pieces(pieces_of(text, wildcards));
    }
    let mut pieces = Vec::new();
    let mut rest = text;
    let mut nothing = false;
    let mut unknown = false;
    while let Some(start) = rest.find("${") {
        pieces.extend(pieces_of(&rest[..start], wildcards));
        // A default value may contain a brace.
        let inside = &rest[start + 2..];
        let quoted = inside.find('\'').filter(|quote| *quote < inside.find('}').unwrap());
        let end = match quoted {
            Some(quote) => inside[quote + 1..].find('\'').map(|end| quote + 1 + end + 1).unwrap(),
            None => 0,
        };
        let end = end + inside[end..].find('}').unwrap();
        let name = &inside[..end];
        rest = &inside[end + 1..];
        if ["*", "?", "$"].contains(&name) {
            pieces.extend(pieces_of(name, false));
            continue;
        }
        let (key, default) = match name.split_once(',') {
            Some((key, default)) => (key, Some(default.trim_matches(' ').trim_matches('\''))),
            None => (name, None),
        };
        match look_up_key(case, key.trim()) {
            Err(()) => unknown = true,
            Ok(Some(values)) if values.len() == 1 => pieces.extend(pieces_of(&values[0], false)),
            Ok(_) => match default {
                Some(default) => pieces.extend(pieces_of(default, false)),
                None => nothing = true,
            },
        }
    }
    pieces.extend(pieces_of(rest, wildcards));
    match () {
        () if unknown => Expanded::Unknown,
        () if nothing => Expanded::Nothing,
        () => Expanded::Pieces(pieces),
    }
}

/// Matches a glob by dynamic programming over all prefixes of the pattern and the text.
fn glob(pattern: &[Piece], text: &str) -> bool {
    let text: Vec<char> = text.chars().collect();
    let mut fits = vec![vec![false; text.len() + 1]; pattern.len() + 1];
    fits[0][0] = true;
    for p in 1..=pattern.len() {
        for t in 0..=text.len() {
            fits[p][t] = match pattern[p - 1] {
                Piece::Star => fits[p - 1][t] || (t > 0 && fits[p][t - 1]),
                Piece::Any => t > 0 && fits[p - 1][t - 1],
                Piece::Char(c) => t > 0 && text[t - 1] == c && fits[p - 1][t - 1],
            };
        }
    }
    fits[pattern.len()][text.len()]
}

fn arn_parts(text: &str) -> Option<Vec<&str>> {
    let parts: Vec<&str> = text.splitn(6, ':').collect();
    (parts.len() == 6 && parts[0] == "arn").then_some(parts)
}

fn arn_matches(pattern: &[Piece], text: &str) -> bool {
    let Some(parts) = arn_parts(text) else { return false };
    if let [Piece::Star] = pattern {
        return true;
    }
    let mut divided: Vec<Vec<Piece>> = vec![Vec::new()];
    for piece in pattern {
        if matches!(piece, Piece::Char(':')) && divided.len() < 6 {
            divided.push(Vec::new());
        } else {
            divided.last_mut().unwrap().push(piece.clone());
        }
    }
    divided.len() == 6 && divided.iter().zip(parts).all(|(pattern, part)| glob(pattern, part))
}
