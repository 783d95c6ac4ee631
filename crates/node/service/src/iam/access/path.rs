//! Paths: the name of a secret, or a folder.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use state::{Secret, State};
use types::{AccountId, ApiError, ErrorCode, Namespace, SecretName, limits};

use crate::pipeline::validate::Constraints;

const PATHS_PER_REQUEST: usize = 100;
/// Matches the random suffix of a secret's ARN, so that `shop` does not cover `shop-old`.
const ANY_SUFFIX: &str = "-??????";

/// A secret or, with a trailing slash, all secrets whose names start with it. Contains no wildcard or policy variable.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SecretPath(SecretName);

impl SecretPath {
    pub(super) fn parse(text: &str) -> Result<Self, ApiError> {
        SecretName::parse(text).map(Self).map_err(|_| {
            let message = format!(
                "A path must be the name of a secret, such as prod/shop, or a folder, such as dev/. It has 1 to {} \
                 letters, digits or any of / _ + = . @ - !, and cannot be an ARN or contain a wildcard.",
                limits::SECRET_NAME_CHARS
            );
            ApiError::new(ErrorCode::InvalidInput, message)
        })
    }

    pub(super) fn parse_all(texts: Option<Vec<String>>) -> Result<BTreeSet<Self>, ApiError> {
        let texts = texts.unwrap_or_default();
        let mut constraints = Constraints::default();
        constraints.list_length("secretPaths", Some(texts.len()), 1..=PATHS_PER_REQUEST);
        constraints.finish()?;
        texts.iter().map(|text| Self::parse(text)).collect()
    }

    /// The inverse of [`Self::pattern`].
    pub(super) fn from_pattern(pattern: &str, account: AccountId) -> Option<Self> {
        let (_, tail) = pattern.split_once(":secret:")?;
        let name = tail.strip_suffix('*').or_else(|| tail.strip_suffix(ANY_SUFFIX))?;
        Self::parse(name).ok().filter(|path| path.pattern(account) == pattern)
    }

    pub(super) fn as_str(&self) -> &str {
        self.0.as_str()
    }

    pub(super) fn is_folder(&self) -> bool {
        self.as_str().ends_with('/')
    }

    /// Returns the paths that a user may have meant: those with a final slash added, or a first one added or removed.
    pub(super) fn lookalikes(&self) -> impl Iterator<Item = Self> {
        let other_start = self.as_str().strip_prefix('/').map_or_else(|| format!("/{self}"), str::to_owned);
        let folders = [format!("{self}/"), format!("{other_start}/")].map(|text| (!self.is_folder()).then_some(text));
        folders.into_iter().flatten().chain([other_start]).filter_map(|text| Self::parse(&text).ok())
    }

    /// Returns whether some secret could be at both paths.
    pub(super) fn overlaps(&self, other: &Self) -> bool {
        self.covers(&other.0) || other.covers(&self.0)
    }

    /// Returns the ARN pattern that matches the path's secrets in every region.
    pub(super) fn pattern(&self, account: AccountId) -> String {
        self.partial_arn(account) + if self.is_folder() { "*" } else { ANY_SUFFIX }
    }

    /// Returns the ARN without a suffix, against which requests for a missing secret are authorized.
    pub(super) fn partial_arn(&self, account: AccountId) -> String {
        format!("arn:aws:secretsmanager:*:{account}:secret:{self}")
    }

    /// Returns the path's secrets in one region, in name order.
    pub(super) fn secrets<'s>(&self, state: &'s State, namespace: &Namespace) -> Vec<&'s Arc<Secret>> {
        let Some(index) = state.namespace(namespace) else { return Vec::new() };
        let covered = index.by_name.range(self.0.clone()..).take_while(|(name, _)| self.covers(name));
        covered.filter_map(|(_, uid)| state.secret(*uid)).collect()
    }

    fn covers(&self, name: &SecretName) -> bool {
        if self.is_folder() { name.as_str().starts_with(self.as_str()) } else { *name == self.0 }
    }
}

impl fmt::Display for SecretPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}
