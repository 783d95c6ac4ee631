//! The overview: one card for each thing that may need attention, in any region.
//!
//! Each card needs only its own permission. A card whose data cannot be read has the status "Unknown", never "OK".

mod alarms;
mod card;
mod cluster;
mod regions;
mod rotations;

use api::health::CheckHealthInput;
use askama::Template;
use axum::response::Response;
use service::{Action, UseCases};
use types::{ApiError, ErrorCode};

use self::card::{Card, Summary};
use self::regions::Regional;
use super::status::Status;
use crate::request::{Visit, call, is_signed_out};
use crate::response_tree::format_timestamp;

#[derive(Template)]
#[template(path = "overview.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
    cards: Vec<Card>,
}

impl Page<'_> {
    fn checked_at(&self) -> String {
        format_timestamp(self.visit.service.now(), "%Y-%m-%d %H:%M:%S UTC")
    }

    fn verdict(&self) -> (Status, String) {
        let titles = |statuses: &[Status]| {
            let cards = self.cards.iter().filter(|card| statuses.contains(&card.summary.status));
            cards.map(|card| card.title.to_lowercase()).collect::<Vec<_>>().join(", ")
        };
        let groups = [
            ("Needs attention", titles(&[Status::Problem, Status::Warning])),
            ("Could not be checked", titles(&[Status::Unknown])),
        ];
        let groups = groups.iter().filter(|(_, titles)| !titles.is_empty());
        let sentences: Vec<_> = groups.map(|(label, titles)| format!("{label}: {titles}.")).collect();
        match self.cards.iter().map(|card| card.summary.status).max().unwrap_or(Status::Unknown) {
            Status::Ok => (Status::Ok, "Nothing needs attention.".to_owned()),
            worst => (worst, sentences.join(" ")),
        }
    }
}

pub(super) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    // Only the first account administers the cluster.
    let shows_cluster = visit.visitor.account_name.is_none();
    let health = match shows_cluster && visit.can(Action::DescribeCluster) {
        true => call!(visit, CheckHealthInput {}),
        false => Err(missing_permission(Action::DescribeCluster)),
    };
    // Without a quorum, every other call would wait for its timeout.
    let has_quorum = health.as_ref().map_or(true, |health| health["Quorum"].is_present());
    let quorum = || match has_quorum {
        true => Ok(()),
        false => Err(ApiError::new(ErrorCode::ServiceUnavailable, "The cluster has no quorum.")),
    };
    let check = |action| if visit.can(action) { quorum() } else { Err(missing_permission(action)) };
    let regions = Regional::all(visit)?;
    let (alarms, rotations) = tokio::join!(
        load("Alarms", quorum(), Box::pin(alarms::summary(visit, &regions))),
        load("Rotations", quorum(), Box::pin(rotations::summary(visit, &regions))),
    );
    let mut cards = vec![alarms?, rotations?];
    if shows_cluster {
        let (backups, certificates) = tokio::join!(
            load("Backups", check(Action::DescribeBackups), Box::pin(cluster::backups(visit, &health))),
            load("Certificates", check(Action::DescribeCluster), Box::pin(cluster::certificates(visit, &health))),
        );
        cards.insert(0, card("Cluster health", health.map(|health| cluster::health(visit, &health)))?);
        cards.extend([backups?, certificates?]);
    }
    visit.show(&Page { visit, cards })
}

fn missing_permission(action: Action) -> ApiError {
    ApiError::new(ErrorCode::AccessDenied, format!("You need the permission {}.", action.name()))
}

/// Builds a card. `summary` is not polled if `precondition` is an error, so no call is made that is known to fail.
async fn load(
    title: &'static str,
    precondition: Result<(), ApiError>,
    summary: impl Future<Output = Result<Summary, ApiError>>,
) -> Result<Card, ApiError> {
    match precondition {
        Ok(()) => card(title, summary.await),
        Err(error) => card(title, Err(error)),
    }
}

fn card(title: &'static str, summary: Result<Summary, ApiError>) -> Result<Card, ApiError> {
    let summary = match summary {
        Ok(summary) => summary,
        Err(error) if is_signed_out(&error) => return Err(error),
        Err(error) => Summary::new(Status::Unknown, "Not checked.").detail(error.message),
    };
    Ok(Card { title, summary })
}
