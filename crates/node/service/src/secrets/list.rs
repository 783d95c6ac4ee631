//! The ListSecrets operation.
//!
//! The state indexes secrets by creation order and by name, and each node builds date indexes on demand (`DateOrders`).
//! A page therefore resumes where the previous one ended.
//!
//! A listing filtered by name prefix uses the name index if few secrets have the prefix, and scans in creation order if
//! that fills a page sooner. Neither strategy alone scales to a million secrets.

use std::collections::BTreeMap;
use std::ops::Bound::{self, Excluded, Included, Unbounded};
use std::sync::Arc;

use state::{DateOrder, NamespaceIndex, Secret, SecretDate, SecretUid};
use types::{ApiError, SecretName, limits};

use super::DateOrders;
use super::describe::describe;
use super::filter::{Filters, name_prefix};
use super::messages::{ListSecretsInput, ListSecretsOutput};
use super::next_token::{Lister, Listing, Position};
use super::validate::{self, ListSecretsRequest, SortBy};
use crate::pipeline::authorize::Authorized;
use crate::pipeline::macros::use_case;
use crate::pipeline::{Read, RequestContext};

/// Cost in steps of visiting one secret, excluding filters.
const STEPS_PER_SECRET: u64 = 512;

/// Cost in steps of counting one name.
const STEPS_PER_NAME: u64 = 16;

/// If a region has at most this many secrets, a listing sorted by date scans them all instead of building an index.
const FULL_SCAN_MAX_SECRETS: usize = 1_000;

/// A resumable page ends once it has used 1/N of the request's remaining step budget, where N is this value.
const PAGE_BUDGET_DIVISOR: u64 = 4;

use_case! {
    ListSecrets(ListSecretsInput => ListSecretsRequest) -> ListSecretsOutput = |input, _| validate::list_secrets(input);
}

impl Read for ListSecrets {
    const MAY_BE_RELAXED: bool = true;
    const SHOWS_ACCESS_DATES: bool = true;

    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let listing = listing(&request, ctx, Lister::ListSecrets);
        let Page { secrets: found, mut ended_at } = walk(&listing, ctx).await?;
        let mut secrets: Vec<_> = found.iter().map(|secret| describe(secret, ctx)).collect();
        let fitting = api::count_fitting(&secrets, limits::PAGE_BYTES);
        if fitting < secrets.len() {
            secrets.truncate(fitting);
            ended_at = found.get(fitting - 1).map(|secret| Position::of(secret, request.sort_by));
        }
        Ok(ListSecretsOutput { secrets, next_token: ended_at.map(|position| listing.seal(ctx.barrier, &position)) })
    }
}

fn listing<'a>(request: &'a ListSecretsRequest, ctx: &'a RequestContext<'_>, lister: Lister) -> Listing<'a> {
    Listing { lister, principal: &ctx.principal, namespace: &ctx.namespace, request }
}

/// Returns one page of secrets and the token for the next page.
///
/// # Errors
/// InvalidNextToken, or any error from
/// [`RequestBudget::yield_if_needed`](crate::pipeline::budget::RequestBudget::yield_if_needed).
pub(super) async fn page(
    request: &ListSecretsRequest,
    ctx: &RequestContext<'_>,
    lister: Lister,
) -> Result<(Vec<Arc<Secret>>, Option<String>), ApiError> {
    let listing = listing(request, ctx, lister);
    let page = walk(&listing, ctx).await?;
    Ok((page.secrets, page.ended_at.map(|position| listing.seal(ctx.barrier, &position))))
}

async fn walk(listing: &Listing<'_>, ctx: &RequestContext<'_>) -> Result<Page, ApiError> {
    let request = listing.request;
    let after = request.next_token.as_deref().map(|token| listing.open(ctx.barrier, token)).transpose()?;
    let Some(index) = ctx.state().namespace(&ctx.namespace) else {
        return Ok(Page { secrets: Vec::new(), ended_at: None });
    };
    let are_few = request.sort_by != SortBy::Name && are_few(index, request, ctx);
    let by_date = match date(request.sort_by) {
        Some(date) if !are_few && index.by_creation.len() > FULL_SCAN_MAX_SECRETS => {
            Some(ctx.extension::<DateOrders>().order(ctx, date).await?)
        }
        _ => None,
    };
    let left = ctx.work.steps.left();
    let enough = left - left / PAGE_BUDGET_DIVISOR;
    let mut scan = Scan { ctx, request, filters: Filters::new(&request.filters), looked_at: 0, enough };
    match (request.sort_by, &by_date) {
        (SortBy::Name, _) => scan.walk(by_name(index, request, after)).await,
        (SortBy::CreatedDate, _) if !are_few => scan.walk(by_creation(index, request, after)).await,
        (_, Some(order)) => scan.walk(in_order(order, request, after)).await,
        (_, None) => scan.select(index, after).await,
    }
}

/// One page of results, with its end position if more may follow.
struct Page {
    secrets: Vec<Arc<Secret>>,
    ended_at: Option<Position>,
}

type Candidates<'a> = Box<dyn Iterator<Item = SecretUid> + Send + 'a>;

struct Scan<'a> {
    ctx: &'a RequestContext<'a>,
    request: &'a ListSecretsRequest,
    filters: Filters<'a>,
    looked_at: usize,
    /// The page ends when the remaining step budget drops to this value.
    enough: u64,
}

impl<'a> Scan<'a> {
    /// Collects the first matches from candidates that are already in listing order.
    async fn walk(&mut self, candidates: Candidates<'_>) -> Result<Page, ApiError> {
        let mut page = Page { secrets: Vec::new(), ended_at: None };
        let mut last: Option<&Arc<Secret>> = None;
        for uid in candidates {
            // Always visit at least one secret, so that pagination terminates.
            if let Some(last) = last.filter(|_| self.is_page_budget_spent()) {
                page.ended_at = Some(Position::of(last, self.request.sort_by));
                break;
            }
            let Some(secret) = self.visit(uid).await? else { continue };
            if self.is_listed(secret).await? {
                if page.secrets.len() == self.request.max_results {
                    page.ended_at = page.secrets.last().map(|secret| Position::of(secret, self.request.sort_by));
                    break;
                }
                page.secrets.push(secret.clone());
            }
            last = Some(secret);
        }
        Ok(page)
    }

    /// Collects the first matches, in listing order, from unordered candidates.
    async fn select(&mut self, index: &NamespaceIndex, after: Option<Position>) -> Result<Page, ApiError> {
        let ListSecretsRequest { sort_by, descending, max_results, .. } = *self.request;
        let candidates: Candidates<'_> = match name_prefix(&self.request.filters) {
            Some(_) => by_name(index, self.request, None),
            None => Box::new(index.by_creation.iter().copied()),
        };
        // Keep one extra entry to detect whether there is another page.
        let mut first = BTreeMap::new();
        for uid in candidates {
            let Some(secret) = self.visit(uid).await? else { continue };
            let position = Position::of(secret, sort_by);
            let is_after =
                after.as_ref().is_none_or(|after| if descending { position < *after } else { position > *after });
            if !is_after || !self.is_listed(secret).await? {
                continue;
            }
            first.insert(position, secret.clone());
            if first.len() > max_results + 1 {
                if descending {
                    first.pop_first()
                } else {
                    first.pop_last()
                };
            }
        }
        let more = first.len() > max_results;
        let mut secrets: Vec<_> = first.into_values().collect();
        if descending {
            secrets.reverse();
        }
        secrets.truncate(max_results);
        let ended_at = secrets.last().filter(|_| more).map(|secret| Position::of(secret, sort_by));
        Ok(Page { secrets, ended_at })
    }

    fn is_page_budget_spent(&self) -> bool {
        self.looked_at >= limits::LIST_SCAN_ENTRIES || self.ctx.work.steps.left() <= self.enough
    }

    /// Looks up a secret, after charging for it and yielding to other requests if necessary.
    async fn visit(&mut self, uid: SecretUid) -> Result<Option<&'a Arc<Secret>>, ApiError> {
        self.looked_at += 1;
        self.ctx.work.steps.take(STEPS_PER_SECRET);
        self.ctx.work.yield_if_needed().await?;
        Ok(self.ctx.state().secret(uid))
    }

    async fn is_listed(&self, secret: &Secret) -> Result<bool, ApiError> {
        if secret.is_scheduled_for_deletion() && !self.request.include_planned_deletion {
            return Ok(false);
        }
        self.filters.match_secret(secret, self.ctx.state().primary_region(secret), &self.ctx.work).await
    }
}

/// Returns whether the filters' prefix matches so few names that scanning them all is cheaper than filling a page in
/// creation order.
fn are_few(index: &NamespaceIndex, request: &ListSecretsRequest, ctx: &RequestContext<'_>) -> bool {
    if name_prefix(&request.filters).is_none() {
        return false;
    }
    let few = index.by_name.len().saturating_mul(request.max_results).isqrt();
    ctx.work.steps.take(STEPS_PER_NAME * few as u64);
    by_name(index, request, None).nth(few).is_none()
}

/// Returns the date to sort by, if the state has no index for this sort order.
const fn date(sort_by: SortBy) -> Option<SecretDate> {
    match sort_by {
        SortBy::LastChangedDate => Some(SecretDate::Changed),
        SortBy::LastAccessedDate => Some(SecretDate::Accessed),
        SortBy::CreatedDate | SortBy::Name => None,
    }
}

fn in_order<'a>(order: &'a DateOrder, request: &ListSecretsRequest, after: Option<Position>) -> Candidates<'a> {
    let position = match after {
        Some(Position::Dated(date, uid)) => Some((date, uid)),
        _ => None,
    };
    order.secrets_from(position, request.descending)
}

fn by_creation<'a>(index: &'a NamespaceIndex, request: &ListSecretsRequest, after: Option<Position>) -> Candidates<'a> {
    let after = match after {
        Some(Position::Created(uid)) => Excluded(uid),
        _ => Unbounded,
    };
    if request.descending {
        Box::new(index.by_creation.range((Unbounded, after)).rev().copied())
    } else {
        Box::new(index.by_creation.range((after, Unbounded)).copied())
    }
}

fn by_name<'a>(index: &'a NamespaceIndex, request: &ListSecretsRequest, after: Option<Position>) -> Candidates<'a> {
    let Some((first, last)) = name_bounds(name_prefix(&request.filters)) else {
        return Box::new(std::iter::empty());
    };
    let after = match after {
        Some(Position::Name(name)) => Some(Excluded(name)),
        _ => None,
    };
    if request.descending {
        Box::new(index.by_name.range((first, after.unwrap_or(last))).rev().map(|(_, uid)| *uid))
    } else {
        Box::new(index.by_name.range((after.unwrap_or(first), last)).map(|(_, uid)| *uid))
    }
}

/// Returns the range of all names with the prefix, or `None` if no valid name can have it.
pub(crate) fn name_bounds(prefix: Option<&str>) -> Option<(Bound<SecretName>, Bound<SecretName>)> {
    let Some(prefix) = prefix.filter(|prefix| !prefix.is_empty()) else { return Some((Unbounded, Unbounded)) };
    let first = SecretName::parse(prefix).ok()?;
    // `z` is the greatest character allowed in a name.
    let last = SecretName::parse(&format!("{prefix:z<width$}", width = limits::SECRET_NAME_CHARS)).ok()?;
    Some((Included(first), Included(last)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_bounds_cover_exactly_the_prefix() {
        let name = |text: &str| SecretName::parse(text).unwrap();
        let Some((Included(first), Included(last))) = name_bounds(Some("prod/")) else { panic!("no bounds") };
        for inside in ["prod/", "prod/!", "prod/a", "prod/zzz", &format!("prod/{}", "z".repeat(507))] {
            assert!((&first..=&last).contains(&&name(inside)), "{inside}");
        }
        for outside in ["prod", "prod.", "prod0", "proe", "a", "z"] {
            assert!(!(&first..=&last).contains(&&name(outside)), "{outside}");
        }
        assert_eq!(name_bounds(Some("not a name")), None);
        assert_eq!(name_bounds(Some(&"x".repeat(513))), None);
        assert_eq!(name_bounds(Some("")), Some((Unbounded, Unbounded)));
    }
}
