//! The step budget of an authorization decision.
//!
//! An attacker may control both a pattern and the input it is matched against, and with wildcards the cost of matching
//! can reach the product of their lengths. Once the budget is exhausted, every remaining match is indeterminate and
//! fails closed, just like an ambiguous key: no Allow applies, and every Deny does. Realistic policies stay far below
//! the limit.

use std::cell::Cell;

use types::{Steps, limits};

use crate::analysis_limits::{TooComplex, charge};
use crate::template::BYTES_PER_COMPARISON;

/// Tracks the remaining steps for one decision.
#[derive(Debug)]
pub(crate) struct DecisionBudget {
    given: u64,
    left: Cell<u64>,
    scanned: Cell<u64>,
    has_sufficed: Cell<bool>,
}

impl Default for DecisionBudget {
    fn default() -> Self {
        Self::of(limits::DECISION_STEPS)
    }
}

impl DecisionBudget {
    /// Creates the budget for one decision, capped at the request's remaining budget.
    pub(crate) fn within(request: &Steps) -> Self {
        Self::of(limits::DECISION_STEPS.min(request.left()))
    }

    pub(crate) const fn of(steps: u64) -> Self {
        Self { given: steps, left: Cell::new(steps), scanned: Cell::new(0), has_sufficed: Cell::new(true) }
    }

    pub(crate) const fn consumed(&self) -> u64 {
        self.given - self.left.get() + self.scanned.get()
    }

    /// Records the cost of reading statements. The quotas on policies bound it for one decision, so it counts only
    /// towards the request's budget and never makes a match indeterminate.
    pub(crate) fn record_scan(&self, steps: u64) {
        self.scanned.set(self.scanned.get() + steps);
    }

    /// Charges the consumed steps to an analysis, which fails if any match was indeterminate.
    pub(crate) fn settle(&self, analysis: &Steps) -> Result<(), TooComplex> {
        charge(analysis, 1, self.consumed())?;
        if self.is_within_budget() { Ok(()) } else { Err(TooComplex) }
    }

    /// Returns `true` if the budget has never been exceeded. Otherwise, at least one match was indeterminate.
    pub(crate) const fn is_within_budget(&self) -> bool {
        self.has_sufficed.get()
    }

    /// Charges the cost of matching `texts`. If it exceeds the remaining budget, drains the budget and returns `false`.
    pub(crate) fn try_charge_match<'t>(&self, cost: Cost, texts: impl IntoIterator<Item = &'t str>) -> bool {
        let of_one = |text: &str| cost.per_text.saturating_add(cost.per_byte.saturating_mul(text.len() as u64));
        self.try_charge(texts.into_iter().map(of_one).fold(0, u64::saturating_add))
    }

    /// Charges `steps`. If that exceeds the remaining budget, drains the budget and returns `false`.
    pub(crate) fn try_charge(&self, steps: u64) -> bool {
        let left = self.left.get().checked_sub(steps);
        self.left.set(left.unwrap_or_default());
        if left.is_none() {
            self.has_sufficed.set(false);
        }
        left.is_some()
    }
}

/// The worst-case cost, in steps, of matching an input against a set of patterns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Cost {
    per_text: u64,
    per_byte: u64,
}

impl Cost {
    /// Computes the cost from the patterns' texts and their extra comparisons per input byte.
    pub(crate) fn of<'p>(texts: impl Iterator<Item = &'p str>, looks_per_byte: impl Iterator<Item = u64>) -> Self {
        let per_text = texts.map(|text| 1 + (text.len() / BYTES_PER_COMPARISON) as u64).sum();
        Self { per_text, per_byte: looks_per_byte.sum() }
    }
}
