//! ARNs and ARN patterns. An ARN has six parts, and each is matched separately.

use crate::template::{Substitutes, Template, Token, looks_per_byte, matches_tokens, matches_without_variables};

/// The number of parts in an ARN: `arn`, partition, service, region, account and resource.
const PARTS: usize = 6;

/// An ARN split into its parts.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Arn<'a> {
    text: &'a str,
    parts: [&'a str; PARTS],
}

impl<'a> Arn<'a> {
    /// Splits `text`, or returns `None` if it is not an ARN.
    pub(crate) fn parse(text: &'a str) -> Option<Self> {
        let mut rest = text.splitn(PARTS, ':');
        let mut parts = [""; PARTS];
        for part in &mut parts {
            *part = rest.next()?;
        }
        let [first, ..] = parts;
        (first == "arn").then_some(Self { text, parts })
    }

    pub(crate) const fn text(&self) -> &'a str {
        self.text
    }

    pub(crate) const fn service(&self) -> &'a str {
        let [_, _, service, ..] = self.parts;
        service
    }

    /// Returns the account ID, which may be empty.
    pub(crate) const fn account(&self) -> &'a str {
        let [.., account, _] = self.parts;
        account
    }

    /// Returns the resource part: everything after the account.
    pub(crate) const fn rest(&self) -> &'a str {
        let [.., rest] = self.parts;
        rest
    }
}

/// An ARN pattern. `*` does not match across parts. In the last part, colons are ordinary characters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ArnTemplate {
    template: Template,
    form: Form,
    /// Whether a variable appears before the last part.
    borders_may_move: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Form {
    /// `*`, which matches every ARN.
    Any,
    /// A literal prefix that covers the first five parts and ends with a colon, then a pattern for the last part.
    Prefix(Box<str>, Box<[Token]>),
    /// At least one of the first five parts has a wildcard or variable.
    Parts(Box<[Part; PARTS]>),
    /// The part boundaries are known only after variables are substituted.
    Open,
}

/// One part of a pattern. Most are literal.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Part {
    Any,
    Exactly(Box<str>),
    Tokens(Box<[Token]>),
}

impl Part {
    fn new(tokens: Vec<Token>) -> Self {
        match tokens.as_slice() {
            [] => Self::Exactly("".into()),
            [Token::Star] => Self::Any,
            [Token::Text(text)] => Self::Exactly(text.clone()),
            _ => Self::Tokens(tokens.into()),
        }
    }

    fn matches(&self, substitutes: &Substitutes<'_>, text: &str) -> bool {
        match self {
            Self::Any => true,
            Self::Exactly(known) => known.as_ref() == text,
            Self::Tokens(tokens) => matches_tokens(tokens, substitutes, text),
        }
    }

    fn looks_per_byte(&self) -> u64 {
        match self {
            Self::Any | Self::Exactly(_) => 0,
            Self::Tokens(tokens) => looks_per_byte(tokens),
        }
    }

    fn has_variable(&self) -> bool {
        match self {
            Self::Any | Self::Exactly(_) => false,
            Self::Tokens(tokens) => tokens.iter().any(|token| matches!(token, Token::Variable(_))),
        }
    }
}

impl ArnTemplate {
    pub(crate) fn new(template: Template) -> Self {
        let form = form_of(&template);
        let borders_may_move = match &form {
            Form::Any | Form::Prefix(..) => false,
            Form::Open => true,
            Form::Parts(parts) => {
                let [first @ .., _] = parts.as_ref();
                first.iter().any(Part::has_variable)
            }
        };
        Self { template, form, borders_may_move }
    }

    pub(crate) const fn template(&self) -> &Template {
        &self.template
    }

    /// Returns the worst-case number of extra comparisons per byte of an ARN. Each part is compared only with the
    /// corresponding part.
    pub(crate) fn looks_per_byte(&self) -> u64 {
        match &self.form {
            Form::Any => 0,
            Form::Prefix(_, last) => looks_per_byte(last),
            Form::Parts(parts) if !self.borders_may_move => parts.iter().map(Part::looks_per_byte).sum(),
            Form::Parts(_) | Form::Open => self.template.looks_per_byte(),
        }
    }

    /// Returns whether the pattern is `*`, which also matches strings that are not ARNs.
    pub(crate) fn is_star(&self) -> bool {
        self.form == Form::Any
    }

    /// Returns a literal prefix that the last part of every matching ARN starts with. Valid only if the pattern has no
    /// variables.
    pub(crate) fn resource_prefix(&self) -> &str {
        let first = match &self.form {
            Form::Any | Form::Open => None,
            Form::Prefix(_, last) => last.first(),
            Form::Parts(parts) => match parts.last() {
                Some(Part::Exactly(text)) => return text,
                Some(Part::Tokens(tokens)) => tokens.first(),
                Some(Part::Any) | None => None,
            },
        };
        match first {
            Some(Token::Text(text)) => text,
            _ => "",
        }
    }

    /// Returns the pattern for the last part, if the other parts match those of `arn`. Valid only if they have no
    /// variables.
    pub(crate) fn last_part(&self, arn: &Arn<'_>) -> Option<Vec<Token>> {
        if self.is_star() {
            return Some(vec![Token::Star]);
        }
        let [first @ .., last] = split_parts(self.template.tokens())?;
        first.iter().zip(&arn.parts).all(|(part, text)| matches_without_variables(part, text)).then_some(last)
    }

    pub(crate) const fn has_variables_before_the_last_part(&self) -> bool {
        self.borders_may_move
    }

    pub(crate) fn matches(&self, substitutes: &Substitutes<'_>, arn: &Arn<'_>) -> bool {
        match &self.form {
            Form::Any => true,
            Form::Prefix(prefix, last) => {
                arn.text.strip_prefix(prefix.as_ref()).is_some_and(|rest| matches_tokens(last, substitutes, rest))
            }
            // A variable whose value contains colons may shift the part boundaries.
            Form::Parts(_) | Form::Open if self.borders_may_move && substitutes.contains_colon() => {
                let tokens: Vec<_> =
                    self.template.tokens().iter().map(|token| token.substituted(substitutes)).collect();
                let parts = split_parts(&tokens);
                let fit = |(part, text): (&Vec<Token>, &&str)| matches_without_variables(part, text);
                parts.is_some_and(|parts| parts.iter().zip(&arn.parts).all(fit))
            }
            Form::Parts(parts) => parts.iter().zip(&arn.parts).all(|(part, text)| part.matches(substitutes, text)),
            // The pattern has fewer than six parts, and no variable adds more.
            Form::Open => false,
        }
    }
}

fn form_of(template: &Template) -> Form {
    if template.tokens() == [Token::Star] {
        return Form::Any;
    }
    let Some(parts) = split_parts(template.tokens()) else { return Form::Open };
    let [first @ .., last] = &parts;
    let mut prefix = String::new();
    for part in first {
        match part.as_slice() {
            [] => {}
            [Token::Text(text)] => prefix.push_str(text),
            _ => return Form::Parts(Box::new(parts.map(Part::new))),
        }
        prefix.push(':');
    }
    Form::Prefix(prefix.into(), last.as_slice().into())
}

/// Splits tokens at the first five colons in their text. Returns `None` if there are fewer.
fn split_parts(tokens: &[Token]) -> Option<[Vec<Token>; PARTS]> {
    let mut parts: Vec<Vec<Token>> = vec![Vec::new()];
    for token in tokens {
        let Token::Text(text) = token else {
            parts.last_mut()?.push(token.clone());
            continue;
        };
        let mut pieces = text.splitn(PARTS + 1 - parts.len(), ':');
        let first = pieces.next().unwrap_or_default();
        push_text(parts.last_mut()?, first);
        for piece in pieces {
            let mut part = Vec::new();
            push_text(&mut part, piece);
            parts.push(part);
        }
    }
    parts.try_into().ok()
}

/// Appends `text`, merging it with a preceding text token.
fn push_text(part: &mut Vec<Token>, text: &str) {
    match part.last_mut() {
        _ if text.is_empty() => {}
        Some(Token::Text(before)) => *before = format!("{before}{text}").into(),
        _ => part.push(Token::Text(text.into())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::context::Context;
    use crate::document::Version;
    use crate::template::Wildcards;

    fn matches(pattern: &str, arn: &str, context: &Context<'_>) -> bool {
        let template = Template::parse(pattern, Version::V2012, Wildcards::Match).unwrap();
        let pattern = ArnTemplate::new(template);
        let matches = |with: &Substitutes<'_>| Arn::parse(arn).is_some_and(|arn| pattern.matches(with, &arn));
        pattern.template().test(context, false, matches)
    }

    #[test]
    fn parts_match_separately() {
        let none = Context::new();
        let arn = "arn:aws:iam::111122223333:role/a:b/c";
        for (pattern, fits) in [
            ("*", true),
            (arn, true),
            ("arn:aws:iam::*:role/*", true),
            ("arn:*:*:*:*:*", true),
            ("*:*:*:*:*:*", true),
            ("arn:aws:iam::111122223333:*", true),
            ("arn:aws:iam::111122223333:role/?:b/c", true),
            ("arn:aws:iam:*:role/*", false),
            ("arn:aws:*:role/a:b/c", false),
            ("arn:aws:iam:*:*:b/c", false),
            ("arn:aws:iam::1111?2223333:role/a*", true),
            ("arn:aws:iam:?:111122223333:role/*", false),
            ("arn:aws:iam::111122223333:Role/*", false),
        ] {
            assert_eq!(matches(pattern, arn, &none), fits, "{pattern}");
        }
        for no_arn in ["", "*", "arn:aws:iam::1", "urn:aws:iam::111122223333:x"] {
            assert!(!matches("*", no_arn, &none), "{no_arn}");
        }
    }

    #[test]
    fn variable_may_span_several_parts() {
        let mut context = Context::new();
        context.set("aws:PrincipalAccount", "111122223333");
        context.set("aws:PrincipalArn", "arn:aws:iam::111122223333:role/a");
        context.set("aws:PrincipalTag/half", "iam::111122223333:role");
        context.set("aws:PrincipalTag/star", "*");
        let arn = "arn:aws:iam::111122223333:role/a";
        for (pattern, fits) in [
            ("arn:aws:iam::${aws:PrincipalAccount}:role/*", true),
            ("${aws:PrincipalArn}", true),
            ("${aws:PrincipalArn}*", true),
            ("arn:aws:${aws:PrincipalTag/half}/a", true),
            ("arn:aws:iam::${aws:PrincipalTag/star}:role/*", false),
            ("arn:aws:iam::*:role/${aws:PrincipalTag/star}", false),
            ("arn:aws:iam::${aws:PrincipalArn}:role/a", false),
            ("${aws:PrincipalTag/star}", false),
        ] {
            assert_eq!(matches(pattern, arn, &context), fits, "{pattern}");
        }
    }
}
