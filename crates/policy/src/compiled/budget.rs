//! The budget of one decision, in steps.
//!
//! An attacker may choose both a pattern and the text that it is compared with, and stars can make the comparison take
//! as many steps as the product of their lengths. When the steps run out, every open question is in doubt, like an
//! ambiguous key: no Allow applies, and every Deny does. No real policy comes near the bound.

use std::cell::Cell;

use types::{Steps, limits};

use crate::template::COMPARED_AT_ONCE;

/// The steps that a decision has left.
#[derive(Debug)]
pub(crate) struct Effort {
    given: u64,
    left: Cell<u64>,
    has_sufficed: Cell<bool>,
}

impl Default for Effort {
    fn default() -> Self {
        Self::of(limits::DECISION_STEPS)
    }
}

impl Effort {
    /// The effort of one decision, which is no more than the request has left.
    pub(crate) fn within(request: &Steps) -> Self {
        Self::of(limits::DECISION_STEPS.min(request.left()))
    }

    const fn of(steps: u64) -> Self {
        Self { given: steps, left: Cell::new(steps), has_sufficed: Cell::new(true) }
    }

    /// The steps that were taken.
    pub(crate) const fn taken(&self) -> u64 {
        self.given - self.left.get()
    }

    /// Returns whether the steps have been enough so far. If not, something was in doubt.
    pub(crate) const fn has_sufficed(&self) -> bool {
        self.has_sufficed.get()
    }

    /// Takes the steps of holding some texts against patterns. Where too few are left, none are afterwards.
    pub(crate) fn suffices<'t>(&self, cost: Cost, texts: impl IntoIterator<Item = &'t str>) -> bool {
        let of_one = |text: &str| cost.per_text.saturating_add(cost.per_byte.saturating_mul(text.len() as u64));
        self.has(texts.into_iter().map(of_one).fold(0, u64::saturating_add))
    }

    /// Takes steps. Where too few are left, none are afterwards.
    pub(crate) fn has(&self, steps: u64) -> bool {
        let left = self.left.get().checked_sub(steps);
        self.left.set(left.unwrap_or_default());
        if left.is_none() {
            self.has_sufficed.set(false);
        }
        left.is_some()
    }
}

/// The steps that holding a text against some patterns takes at worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Cost {
    per_text: u64,
    per_byte: u64,
}

impl Cost {
    /// Of patterns, by their texts and by how often they look at each byte beyond once.
    pub(crate) fn of<'p>(texts: impl Iterator<Item = &'p str>, looks_per_byte: impl Iterator<Item = u64>) -> Self {
        let per_text = texts.map(|text| 1 + (text.len() / COMPARED_AT_ONCE) as u64).sum();
        Self { per_text, per_byte: looks_per_byte.sum() }
    }
}
