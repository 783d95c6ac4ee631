//! The exit codes of a command that has failed. They are stable, and the manual shows these descriptions.

/// The operation failed or was rejected.
pub(crate) const REFUSED: u8 = 1;
/// Invalid arguments or configuration, or a question without a terminal or `--yes`. Nothing was attempted.
pub(crate) const USAGE: u8 = 2;
/// `secret diff --exit-code` found a difference, `secret list --exit-code` a match, `secret consumers --wait-current`
/// an old consumer, or `audit verify` found known gaps.
pub(crate) const DIFFERENT: u8 = 3;
/// The secret, key, user or other resource was not found.
pub(crate) const NOT_FOUND: u8 = 4;
/// The node is sealed.
pub(crate) const SEALED: u8 = 5;
/// The answer is partial, or a change was made but not confirmed everywhere. The output has what is known, and the
/// error says what is missing.
pub(crate) const INCONCLUSIVE: u8 = 6;
