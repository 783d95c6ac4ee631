//! ListSecretReaders: counts the reads of a secret on the node, so that a report need not transfer each of them.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use api::audit::ListSecretReadersInput;
use api::responses;
use audit::{Attribute, Record, Search};
use types::{ApiError, ErrorCode, Namespace, Timestamp};

use super::events::TrailGap;
use super::lookup::{by_deadline, search_trail};
use super::token::{binding, decode_token, encode_token};
use crate::pipeline::authorize::Authorized;
use crate::pipeline::macros::{no_resource, use_case};
use crate::pipeline::resource_id::{SecretTarget, secret_target};
use crate::pipeline::{Read, RequestContext};

const BATCH_RECORDS: usize = 1_000;
/// A page ends with the batch that reaches either limit.
const PAGE_READERS: usize = 3_000;
const PAGE_TIME: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(crate) struct ReadersRequest {
    secret: SecretTarget,
    from: Option<Timestamp>,
    next_token: Option<String>,
}

no_resource!(ReadersRequest);

pub(crate) struct Readers {
    callers: Vec<Reader>,
    next_token: Option<String>,
    reached: Option<Timestamp>,
    covered_days: u64,
    gaps: Vec<TrailGap>,
}

struct Reader {
    principal: String,
    name: String,
    reads: u64,
    last_read: Timestamp,
    version_id: Option<String>,
}

responses! {
    Readers: |page| {
        "Readers": page.callers,
        "NextToken": page.next_token,
        "ReachedTime": page.reached,
        "CoveredDays": page.covered_days,
        "Gaps": page.gaps,
    }
    Reader: |reader| {
        "Principal": reader.principal,
        "Name": reader.name,
        "Reads": reader.reads,
        "LastReadTime": reader.last_read,
        "VersionId": reader.version_id,
    }
}

use_case! {
    /// Counts each caller's reads of a secret in the trail of the caller's account.
    ListSecretReaders(ListSecretReadersInput => ReadersRequest) -> Readers = parse, action = LookupEvents;
}

fn parse(input: ListSecretReadersInput, namespace: &Namespace) -> Result<ReadersRequest, ApiError> {
    let secret = secret_target(input.secret_id, namespace)?;
    Ok(ReadersRequest { secret, from: input.start_time, next_token: input.next_token })
}

impl Read for ListSecretReaders {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Readers, ApiError> {
        let own = ctx.state().find(&ctx.namespace, &request.secret.id).filter(|it| it.namespace == ctx.namespace);
        let arn = own.map_or(request.secret.given.as_str(), |secret| secret.arn.as_str());
        let (_, name) = stem(arn).and_then(|stem| stem.split_once(":secret:")).ok_or(ErrorCode::ResourceNotFound)?;
        let binding = binding(ctx, [true, false], [request.from, None], &[("ReadersOf".to_owned(), arn.to_owned())]);
        let mut search = Search {
            account: Some(ctx.namespace.account),
            region: None,
            // A secret has the same name in every region.
            attributes: vec![Attribute::ResourceName(name.to_owned()), Attribute::ReadAttempt],
            from: request.from.unwrap_or_default(),
            until: Timestamp::from_millis(u64::MAX),
            before: request.next_token.as_deref().map(|token| decode_token(ctx, &binding, token)).transpose()?,
            limit: BATCH_RECORDS,
        };
        let began = Instant::now();
        let mut readers = BTreeMap::new();
        let (mut batch, mut gaps) = search_trail(&search, ctx).await?;
        loop {
            for located in batch.records.into_iter().filter(|located| is_read(&located.record, arn)) {
                count(&mut readers, located.record);
            }
            search.before = batch.next;
            if batch.next.is_none() || readers.len() >= PAGE_READERS || began.elapsed() >= PAGE_TIME {
                break;
            }
            batch = by_deadline(ctx.recording.trail.find(&search), ctx).await?;
            gaps.append(&mut batch.skipped);
        }
        Ok(Readers {
            callers: readers.into_values().collect(),
            next_token: search.before.map(|position| encode_token(ctx, &binding, position)),
            reached: search.before.map(|position| position.time),
            covered_days: ctx.recording.trail.covered_days(),
            gaps: TrailGap::list(gaps),
        })
    }
}

/// Returns an ARN without its suffix.
fn stem(arn: &str) -> Option<&str> {
    arn.rsplit_once('-').map(|(stem, _)| stem)
}

/// The recovery of a deleted secret of the same name also counts, because this secret may be its result.
fn is_read(record: &Record, arn: &str) -> bool {
    let source = record.resources.first().filter(|it| record.name() == "RecoverSecret" && stem(&it.arn) == stem(arn));
    record.is_read_of(arn) || source.is_some_and(|source| record.is_read_of(&source.arn))
}

/// Records must arrive newest first.
fn count(readers: &mut BTreeMap<String, Reader>, record: Record) {
    let name = record.caller_name();
    let principal = record.actor.arn.or(record.actor.id).unwrap_or_else(|| name.clone());
    let reader = readers.entry(principal).or_insert_with_key(|principal| Reader {
        principal: principal.clone(),
        name,
        reads: 0,
        last_read: record.time,
        version_id: record.version_id,
    });
    reader.reads += record.count;
}
