//! The grammar of filter patterns.

use serde_json::Value;

use super::{Condition, Form, Pattern, Selector, Test};

/// Levels of parentheses.
const DEPTH: usize = 32;
/// The signs of comparisons, the longer ones first, with the results that each wants: less, equal, greater.
const SIGNS: [(&str, [bool; 3]); 6] = [
    ("!=", [true, false, true]),
    ("<=", [true, true, false]),
    (">=", [false, true, true]),
    ("=", [false, true, false]),
    ("<", [true, false, false]),
    (">", [false, false, true]),
];

impl Pattern {
    /// Reads a pattern. Every text has the empty one.
    ///
    /// # Errors
    /// The fault, in a sentence.
    pub fn parse(text: &str) -> Result<Self, String> {
        let mut parser = Parser(text);
        let form = match parser.take("{") {
            true => parser.any(0).filter(|_| parser.take("}")).map(Form::Json),
            false => parser.words(),
        };
        let rest = parser.0.trim_start();
        let at = text[..text.len() - rest.len()].chars().count() + 1;
        form.filter(|_| rest.is_empty()).map(Self).ok_or_else(|| match rest.chars().next() {
            Some('%') => "Filter patterns have no regular expressions here. Use * in a text.".to_owned(),
            Some('[') if at == 1 => "The records are JSON. A pattern looks like { $.eventName = \"Get*\" }.".to_owned(),
            _ => format!("The filter pattern cannot be read at character {at}."),
        })
    }
}

impl Selector {
    /// Reads `$.a.b[0]`.
    pub fn parse(text: &str) -> Option<Self> {
        let mut parser = Parser(text);
        parser.selector().filter(|_| parser.0.is_empty())
    }
}

/// The text that is left.
struct Parser<'a>(&'a str);

impl<'a> Parser<'a> {
    fn words(&mut self) -> Option<Form> {
        let (mut all, mut none, mut any) = (Vec::new(), Vec::new(), Vec::new());
        while !self.0.trim().is_empty() {
            let words = match () {
                () if self.take("-") => &mut none,
                () if self.take("?") => &mut any,
                () => &mut all,
            };
            words.push(self.text(|letter| !letter.is_whitespace())?);
        }
        Some(Form::Words { all, none, any })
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
        if depth < DEPTH && self.take("(") {
            return self.any(depth + 1).filter(|_| self.take(")"));
        }
        Some(Condition::Of(self.selector()?, self.test()?))
    }

    fn selector(&mut self) -> Option<Selector> {
        let mut steps = self.take("$").then(Vec::new)?;
        loop {
            let step = if let Some(rest) = self.0.strip_prefix(".[").or_else(|| self.0.strip_prefix('[')) {
                let (inside, rest) = rest.split_once(']')?;
                self.0 = rest;
                inside.trim_matches('\'')
            } else if let Some(rest) = self.0.strip_prefix('.') {
                self.0 = rest;
                self.run(|letter| letter.is_alphanumeric() || "_-*:".contains(letter))
            } else {
                return (!steps.is_empty()).then_some(Selector(steps));
            };
            steps.push(Some(step).filter(|step| !step.is_empty())?.to_owned());
        }
    }

    fn test(&mut self) -> Option<Test> {
        if self.take("NOT") {
            return self.take("EXISTS").then_some(Test::NotExists);
        }
        if self.take("IS") {
            let values = [("NULL", Value::Null), ("TRUE", true.into()), ("FALSE", false.into())];
            return values.into_iter().find(|(word, _)| self.take(word)).map(|(_, value)| Test::Is(value));
        }
        let (sign, wanted) = SIGNS.into_iter().find(|(sign, _)| self.take(sign))?;
        let is_quoted = self.0.trim_start().starts_with('"');
        let text = self.text(|letter| !letter.is_whitespace() && !"(){}&|".contains(letter))?;
        match text.parse::<f64>() {
            Ok(number) if !is_quoted && number.is_finite() => Some(Test::Compared(number, wanted)),
            _ => ["=", "!="].contains(&sign).then(|| Test::Like(text, sign == "=")),
        }
    }

    /// A text in quotes, or a word of such letters.
    fn text(&mut self, is_of_word: fn(char) -> bool) -> Option<String> {
        if !self.take("\"") {
            self.0 = self.0.trim_start();
            let word = (!self.0.starts_with(['%', '['])).then(|| self.run(is_of_word))?;
            return (!word.is_empty()).then(|| word.to_owned());
        }
        let (mut text, mut letters) = (String::new(), self.0.chars());
        loop {
            match letters.next()? {
                '"' => break,
                '\\' => text.push(letters.next()?),
                other => text.push(other),
            }
        }
        self.0 = letters.as_str();
        Some(text)
    }

    fn run(&mut self, is_of_run: impl Fn(char) -> bool) -> &'a str {
        let (run, rest) = self.0.split_at(self.0.find(|letter| !is_of_run(letter)).unwrap_or(self.0.len()));
        self.0 = rest;
        run
    }

    fn take(&mut self, word: &str) -> bool {
        self.0.trim_start().strip_prefix(word).inspect(|rest| self.0 = rest).is_some()
    }
}
