//! Parser for filter patterns.

use serde_json::Value;

use super::{Condition, Form, Pattern, Selector, Test};

/// Maximum nesting depth of parentheses.
const MAX_DEPTH: usize = 32;
/// Comparison operators, longest first, with the orderings that each accepts: less, equal, greater.
const COMPARISON_OPERATORS: [(&str, [bool; 3]); 6] = [
    ("!=", [true, false, true]),
    ("<=", [true, true, false]),
    (">=", [false, true, true]),
    ("=", [false, true, false]),
    ("<", [true, false, false]),
    (">", [false, false, true]),
];

const TYPOGRAPHIC_QUOTES: [char; 11] = ['‘', '’', '‚', '“', '”', '„', '«', '»', '´', '＂', '`'];
/// Invisible characters that end up in a pattern copied from a web page.
const INVISIBLE: [char; 6] = ['\u{ad}', '\u{200b}', '\u{200c}', '\u{200d}', '\u{2060}', '\u{feff}'];

const USE_DOUBLE_QUOTES: &str = "Enclose strings in straight double quotes (\"), not in single or typographic ones.";
const USE_BRACES: &str = "A pattern on JSON fields starts with { and ends with }: { $.eventName = \"Get*\" }.";
const USE_OPERATORS: &str = "The operators are =, !=, <, <=, >, >=, IS TRUE, IS FALSE, IS NULL and NOT EXISTS.";
const UNESCAPE: &str = "Remove the backslashes before the quotes.";
const REMOVE_INVISIBLE: &str = "Remove the invisible character.";

impl Pattern {
    /// Parses a new pattern, rejecting it if it cannot match what it appears to be intended for. The empty pattern
    /// matches everything.
    ///
    /// # Errors
    /// Returns a user-facing message with the cause.
    pub fn parse(text: &str) -> Result<Self, String> {
        let mut parser = Parser::new(text);
        match (parser.pattern(), parser.mistake) {
            (Some(pattern), None) => pattern.contradiction().map_or(Ok(pattern), Err),
            (_, mistake) => {
                let (rest, advice) = mistake.unwrap_or_else(|| (parser.rest, advice(text, parser.rest)));
                let at = text[..text.len() - rest.trim_start().len()].chars().count() + 1;
                Err(format!("The filter pattern is invalid at character {at}. {advice}"))
            }
        }
    }

    /// Parses a stored pattern. It may contain a mistake that an earlier release accepted.
    pub fn parse_stored(text: &str) -> Option<Self> {
        Parser::new(text).pattern()
    }
}

impl Selector {
    /// Parses a new selector such as `$.a.b[0]`.
    pub fn parse(text: &str) -> Option<Self> {
        let mut parser = Parser::new(text);
        parser.selector().filter(|_| parser.rest.is_empty() && parser.mistake.is_none())
    }

    /// Parses a stored selector; see [`Pattern::parse_stored`].
    pub fn parse_stored(text: &str) -> Option<Self> {
        let mut parser = Parser::new(text);
        parser.selector().filter(|_| parser.rest.is_empty())
    }
}

/// Explains why parsing `text` stopped at `rest`.
fn advice(text: &str, rest: &str) -> &'static str {
    let rest = rest.trim_start();
    let word = rest.split(|letter: char| !letter.is_ascii_alphabetic()).next().unwrap_or_default();
    match rest.chars().next() {
        Some('%') => "Regular expressions are not supported. Use * in a string.",
        Some('[') if rest.len() == text.trim_start().len() => USE_BRACES,
        Some('[') => "Lists are not supported. Join the alternatives with ||.",
        Some('&' | '|' | ',') => "Join conditions with && or ||.",
        _ if word.eq_ignore_ascii_case("and") || word.eq_ignore_ascii_case("or") => "Join conditions with && or ||.",
        _ if text.contains(TYPOGRAPHIC_QUOTES) => USE_DOUBLE_QUOTES,
        _ if text.contains(INVISIBLE) => REMOVE_INVISIBLE,
        _ if text.matches('(').count() != text.matches(')').count() => "The parentheses are unbalanced.",
        _ if !text.trim_start().starts_with('{') => "A term is missing.",
        None => "The closing brace is missing.",
        _ => "A condition looks like $.eventName = \"Get*\". Enclose values with spaces in double quotes.",
    }
}

/// Detects characters that were probably not meant to be part of an unquoted value or term.
fn stray_characters(word: &str) -> Option<&'static str> {
    match () {
        () if word.contains('\'') || word.contains(TYPOGRAPHIC_QUOTES) => Some(USE_DOUBLE_QUOTES),
        () if word.contains("\\\"") => Some(UNESCAPE),
        () => word.contains(INVISIBLE).then_some(REMOVE_INVISIBLE),
    }
}

fn mistake_in_value(value: &str) -> Option<&'static str> {
    stray_characters(value).or_else(|| match () {
        () if value.starts_with(['=', '~', '<', '>', '!']) => Some(USE_OPERATORS),
        () if value.starts_with("$.") => Some("A field can be compared only with a constant."),
        () if value.contains('"') => Some("Enclose the whole value in double quotes."),
        () if value.contains([',', ';']) => Some("Join alternatives with ||, or enclose the value in double quotes."),
        () => value.eq_ignore_ascii_case("null").then_some("Use IS NULL, or NOT EXISTS for a missing field."),
    })
}

fn mistake_in_term(term: &str, is_quoted: bool) -> Option<&'static str> {
    let start = term.trim_start_matches(['\'', '(', '{', ' ']);
    match () {
        () if start.starts_with("$.") => Some(USE_BRACES),
        () if is_quoted => None,
        () if start.is_empty() || term.contains('=') => Some(USE_BRACES),
        () if ["AND", "OR", "NOT", "&&", "||", "|"].contains(&term) => {
            Some("Terms have no operators: `a b` requires both, `?a ?b` either, and `a -b` excludes b.")
        }
        () if term.contains('*') => Some("Terms match substrings and have no wildcards. Remove the *, or quote it."),
        () => stray_characters(term),
    }
}

struct Parser<'a> {
    rest: &'a str,
    /// The first likely mistake: the remaining input at that point, and a hint. Parsing continues, because stored
    /// patterns may contain mistakes.
    mistake: Option<(&'a str, &'static str)>,
}

impl<'a> Parser<'a> {
    const fn new(text: &'a str) -> Self {
        Self { rest: text, mistake: None }
    }

    fn note(&mut self, at: &'a str, advice: Option<&'static str>) {
        self.mistake = self.mistake.or(advice.map(|advice| (at, advice)));
    }

    fn pattern(&mut self) -> Option<Pattern> {
        let form = match self.take("{") {
            true => self.any(0).filter(|_| self.take("}")).map(Form::Json),
            false => self.words(),
        };
        form.filter(|_| self.rest.trim_start().is_empty()).map(Pattern)
    }

    fn words(&mut self) -> Option<Form> {
        let mut all = Vec::new();
        let mut none = Vec::new();
        let mut any = Vec::new();
        while !self.rest.trim().is_empty() {
            let words = match () {
                () if self.take("-") => &mut none,
                () if self.take("?") => &mut any,
                () => &mut all,
            };
            let at = self.rest;
            let is_quoted = self.rest.trim_start().starts_with('"');
            let term = self.text(|letter| !letter.is_whitespace())?;
            self.note(at, mistake_in_term(&term, is_quoted));
            words.push(term);
        }
        // As on AWS, optional terms are ignored when combined with other terms, and `" "` matches everything.
        if !all.is_empty() || !none.is_empty() {
            any.clear();
        }
        if all == [" "] {
            all.clear();
        }
        Some(Form::Terms { all, none, any })
    }

    fn any(&mut self, depth: usize) -> Option<Condition> {
        self.joined("||", Condition::Any, |parser| parser.joined("&&", Condition::All, |parser| parser.one(depth)))
    }

    fn joined(
        &mut self,
        sign: &str,
        join: fn(Vec<Condition>) -> Condition,
        part: impl Fn(&mut Self) -> Option<Condition>,
    ) -> Option<Condition> {
        let mut parts = vec![part(self)?];
        while self.take(sign) {
            parts.push(part(self)?);
        }
        if parts.len() == 1 { parts.pop() } else { Some(join(parts)) }
    }

    fn one(&mut self, depth: usize) -> Option<Condition> {
        if depth < MAX_DEPTH && self.take("(") {
            return self.any(depth + 1).filter(|_| self.take(")"));
        }
        Some(Condition::Of(self.selector()?, self.test()?))
    }

    fn selector(&mut self) -> Option<Selector> {
        let mut steps = self.take("$").then(Vec::new)?;
        loop {
            let at = self.rest;
            let step = if let Some(rest) = self.rest.strip_prefix(".[").or_else(|| self.rest.strip_prefix('[')) {
                let (inside, rest) = rest.split_once(']')?;
                self.rest = rest;
                let is_index = inside == "*" || inside.bytes().all(|byte| byte.is_ascii_digit());
                let is_name = inside.starts_with(|letter: char| letter == '\'' || letter.is_alphabetic());
                self.note(
                    at,
                    (!is_index && !is_name).then_some("Brackets must contain an index, * or a name in single quotes."),
                );
                inside.trim_matches('\'')
            } else if let Some(rest) = self.rest.strip_prefix('.') {
                self.rest = rest;
                self.run(|letter| letter.is_alphanumeric() || "_-*:".contains(letter))
            } else {
                return (!steps.is_empty()).then_some(Selector(steps));
            };
            let is_partial = step != "*" && step.contains('*');
            self.note(at, is_partial.then_some("In a selector, * can only replace a whole field name."));
            steps.push(Some(step).filter(|step| !step.is_empty())?.to_owned());
        }
    }

    fn test(&mut self) -> Option<Test> {
        let at = self.rest;
        if let Some((sign, wanted)) = COMPARISON_OPERATORS.into_iter().find(|(sign, _)| self.take(sign)) {
            return self.comparison(sign, wanted);
        }
        let values = [("NULL", Value::Null), ("TRUE", true.into()), ("FALSE", false.into())];
        let test = match () {
            () if self.take("NOT") => self.take("EXISTS").then_some(Test::NotExists),
            () if self.take("IS") => {
                values.into_iter().find(|(word, _)| self.take(word)).map(|(_, value)| Test::Is(value))
            }
            () => None,
        };
        self.note(at, test.is_none().then_some(USE_OPERATORS));
        test
    }

    fn comparison(&mut self, sign: &str, wanted: [bool; 3]) -> Option<Test> {
        let at = self.rest;
        let is_quoted = self.rest.trim_start().starts_with('"');
        let text = self.text(|letter| !letter.is_whitespace() && !"(){}&|".contains(letter))?;
        self.note(at, if is_quoted { None } else { mistake_in_value(&text) });
        let test = match text.parse::<f64>() {
            Ok(number) if !is_quoted && number.is_finite() => Some(Test::Compared(number, wanted)),
            _ => ["=", "!="].contains(&sign).then(|| Test::Like(text, sign == "=")),
        };
        self.note(at, test.is_none().then_some("The operators <, <=, > and >= need an unquoted number."));
        test
    }

    /// Parses a quoted string, or an unquoted word whose characters satisfy `is_of_word`.
    fn text(&mut self, is_of_word: fn(char) -> bool) -> Option<String> {
        let at = self.rest;
        if !self.take("\"") {
            self.rest = self.rest.trim_start();
            let word = (!self.rest.starts_with(['%', '['])).then(|| self.run(is_of_word))?;
            return (!word.is_empty()).then(|| word.to_owned());
        }
        let mut text = String::new();
        let mut letters = self.rest.chars();
        loop {
            let Some(letter) = letters.next() else {
                let is_typographic = text.contains(TYPOGRAPHIC_QUOTES);
                self.note(at, Some(if is_typographic { USE_DOUBLE_QUOTES } else { "The closing quote is missing." }));
                return None;
            };
            match letter {
                '"' => break,
                '\\' => text.push(letters.next()?),
                other => text.push(other),
            }
        }
        self.rest = letters.as_str();
        self.note(at, text.contains(INVISIBLE).then_some(REMOVE_INVISIBLE));
        Some(text)
    }

    fn run(&mut self, is_of_run: impl Fn(char) -> bool) -> &'a str {
        let (run, rest) = self.rest.split_at(self.rest.find(|letter| !is_of_run(letter)).unwrap_or(self.rest.len()));
        self.rest = rest;
        run
    }

    fn take(&mut self, word: &str) -> bool {
        self.rest.trim_start().strip_prefix(word).inspect(|rest| self.rest = rest).is_some()
    }
}
