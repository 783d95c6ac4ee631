//! What an analysis knows about a request's condition keys, and how that affects policy variables.

use crate::context::{Context, ContextKey, KeyLookup};
use crate::template::{Template, Token};

/// The condition keys of a set of possible requests.
#[derive(Clone, Copy)]
#[expect(missing_debug_implementations, reason = "it holds a closure")]
pub struct Keys<'a> {
    /// The keys that all the requests share.
    pub context: &'a Context<'a>,
    /// Returns whether a request could supply a key that `context` lacks.
    pub is_open: &'a dyn Fn(&str) -> bool,
}

impl Keys<'_> {
    /// Returns whether the key's value differs between the requests.
    pub(crate) fn is_unknown(&self, key: &ContextKey) -> bool {
        matches!(self.context.find(key), KeyLookup::Absent) && (self.is_open)(key.text())
    }

    pub(crate) fn has_unknown_variable(&self, template: &Template) -> bool {
        template.variables().iter().any(|variable| self.is_unknown(&variable.key))
    }

    /// Substitutes the variables in some `tokens` of `template`, with `*` for an unknown value. Returns `None` if a
    /// variable never has a value, so that the template matches nothing.
    pub(crate) fn widen(&self, tokens: &[Token], template: &Template) -> Option<Vec<Token>> {
        let widen = |token: &Token| {
            let Token::Variable(index) = token else { return Some(token.clone()) };
            let variable = template.variables().get(*index)?;
            match self.context.find(&variable.key) {
                KeyLookup::Values([value]) => Some(Token::Text(value.as_ref().into())),
                KeyLookup::Ambiguous => Some(Token::Star),
                _ if self.is_unknown(&variable.key) => Some(Token::Star),
                _ => variable.default.clone().map(Token::Text),
            }
        };
        tokens.iter().map(widen).collect()
    }
}
