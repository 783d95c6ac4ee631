//! Step accounting for this crate's matchers and graph traversals.

use std::{error, fmt};

use types::Steps;

/// The step budget ran out before the result was known. Callers must not treat this as a negative result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OverBudget;

/// Consumes `cost` steps, failing if the budget cannot cover them.
pub(crate) fn charge(steps: &Steps, cost: usize) -> Result<(), OverBudget> {
    steps.take(cost as u64);
    if steps.is_exhausted() { Err(OverBudget) } else { Ok(()) }
}

/// Charges for parsing `text` into a JSON value. Every two bytes of input can cause an allocation.
pub(crate) fn charge_json(steps: &Steps, text: &str) -> Result<(), OverBudget> {
    charge(steps, 32 * text.len())
}

/// [`Iterator::any`] with a predicate that can run out of steps.
pub(crate) fn try_any<T>(
    items: impl IntoIterator<Item = T>,
    mut predicate: impl FnMut(T) -> Result<bool, OverBudget>,
) -> Result<bool, OverBudget> {
    for item in items {
        if predicate(item)? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// [`Iterator::all`] with a predicate that can run out of steps.
pub(crate) fn try_all<T>(
    items: impl IntoIterator<Item = T>,
    mut predicate: impl FnMut(T) -> Result<bool, OverBudget>,
) -> Result<bool, OverBudget> {
    Ok(!try_any(items, |item| Ok(!predicate(item)?))?)
}

impl fmt::Display for OverBudget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the step budget is exhausted")
    }
}

impl error::Error for OverBudget {}
