//! Checks that the reader of a JSON or YAML file gets each value as it is stored.

use std::path::Path;

use anyhow::{anyhow, ensure};
use serde_json::Value;
use types::text::strip_byte_order_mark;
use yaml_rust2::parser::{Event, Parser};
use yaml_rust2::scanner::TScalarStyle;
use zeroize::Zeroizing;

use super::slots::Slots;

#[derive(Clone, Copy, Debug)]
pub(super) enum Syntax {
    Json,
    Yaml,
}

/// What a parser finds in a file.
enum Token {
    /// The start or end of a collection, an alias, or a tag.
    Structure(String),
    Quoted(Zeroizing<String>),
    /// A scalar whose type depends on its text.
    Plain(Zeroizing<String>),
}

impl Syntax {
    /// Recognizes `app.json`, and with `extensions` of two also `app.json.j2`.
    pub(super) fn of(path: &Path, extensions: usize) -> Option<Self> {
        let name = path.file_name()?.to_string_lossy().to_ascii_lowercase();
        name.split_once('.')?.1.rsplit('.').take(extensions).find_map(|part| match part {
            "json" => Some(Self::Json),
            "yaml" | "yml" => Some(Self::Yaml),
            _ => None,
        })
    }

    /// Fails unless `text` is valid, and has the structure of its outline with the slots' values.
    pub(super) fn check(self, text: &str, outline: Option<&str>, slots: &Slots) -> anyhow::Result<()> {
        let (name, filter) = match self {
            Self::Json => ("JSON", "json"),
            Self::Yaml => ("YAML", "yaml"),
        };
        let advice = format!("write each value as {{{{ VALUE | {filter} }}}}, without quotes around it");
        // A parser's own message can quote a value.
        let tokens = self
            .parse(text, slots)
            .map_err(|line| anyhow!("line {line} of the output is not valid {name}: {advice}"))?;
        // A secret that is the whole file has its own structure.
        let Some(outline) = outline.filter(|outline| !slots.is_placeholder(outline.trim())) else { return Ok(()) };
        let is_intact = self.parse(outline, slots).is_ok_and(|expected| {
            expected.len() == tokens.len()
                && expected.iter().zip(&tokens).all(|(expected, found)| found.fills(expected, slots))
        });
        ensure!(
            is_intact,
            "a value would change when the output is read as {name}: {advice}, or with | safe if it is {name} itself"
        );
        Ok(())
    }

    /// The error is the number of the invalid line.
    fn parse(self, text: &str, slots: &Slots) -> Result<Vec<Token>, usize> {
        let text = strip_byte_order_mark(text);
        let mut tokens = Vec::new();
        match self {
            Self::Json => push_json(serde_json::from_str(text).map_err(|error| error.line())?, slots, &mut tokens),
            Self::Yaml => {
                let mut parser = Parser::new_from_str(text);
                loop {
                    match parser.next_token().map_err(|error| error.marker().line())?.0 {
                        Event::StreamEnd => break,
                        Event::Scalar(text, TScalarStyle::Plain, 0, None) => tokens.push(Token::Plain(text.into())),
                        Event::Scalar(text, _, anchor, tag) => {
                            tokens.extend([Token::Structure(format!("{anchor} {tag:?}")), Token::Quoted(text.into())]);
                        }
                        event => tokens.push(Token::Structure(format!("{event:?}"))),
                    }
                }
            }
        }
        Ok(tokens)
    }
}

impl Token {
    fn fills(&self, outline: &Self, slots: &Slots) -> bool {
        match (self, outline) {
            (Self::Structure(found), Self::Structure(outline)) => found == outline,
            (Self::Quoted(found), Self::Quoted(outline)) => *found == slots.fill(outline),
            (Self::Plain(found), Self::Plain(outline)) => {
                *found == slots.fill(outline) && !(slots.is_placeholder(outline) && changes_type(found))
            }
            _ => false,
        }
    }
}

fn push_json(value: Value, slots: &Slots, tokens: &mut Vec<Token>) {
    match value {
        Value::String(text) => tokens.push(Token::Quoted(text.into())),
        Value::Array(elements) => {
            tokens.push(Token::Structure(format!("array of {}", elements.len())));
            for element in elements {
                push_json(element, slots, tokens);
            }
        }
        Value::Object(fields) => {
            tokens.push(Token::Structure(format!("object of {}", fields.len())));
            // A placeholder can sort differently from the key that it stands for.
            let mut fields = Vec::from_iter(fields);
            fields.sort_by_cached_key(|(key, _)| slots.fill(key).to_string());
            for (key, field) in fields {
                tokens.push(Token::Quoted(key.into()));
                push_json(field, slots, tokens);
            }
        }
        scalar => tokens.push(Token::Plain(scalar.to_string().into())),
    }
}

/// Returns whether YAML 1.1 or 1.2 reads unquoted `text` as a value that prints differently, as with `007` and `no`.
pub(super) fn changes_type(text: &str) -> bool {
    const WORDS: [&str; 11] = ["", "~", "null", "true", "false", "yes", "no", "on", "off", ".inf", ".nan"];
    if text
        .parse::<Value>()
        .is_ok_and(|value| (value.is_number() || value.is_boolean()) && value.to_string().as_str() == text)
    {
        return false;
    }
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text).replace('_', "");
    let has_radix = [("0x", 16), ("0o", 8), ("0b", 2)].iter().any(|(prefix, radix)| {
        unsigned
            .strip_prefix(prefix)
            .is_some_and(|digits| !digits.is_empty() && digits.chars().all(|c| c.is_digit(*radix)))
    });
    let is_decimal = unsigned.contains(|c: char| c.is_ascii_digit()) && unsigned.parse::<f64>().is_ok();
    let is_sexagesimal = unsigned.split_once(':').is_some_and(|(first, rest)| {
        first.parse::<u64>().is_ok() && rest.split(':').all(|part| part.parse::<u8>().is_ok_and(|part| part < 60))
    });
    has_radix || is_decimal || is_sexagesimal || WORDS.iter().any(|word| text.eq_ignore_ascii_case(word))
}
