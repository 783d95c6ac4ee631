//! Collects a card's facts from every served region.

use std::any::Any;

use api::{OPERATIONS, RequestInput};
use service::{Action, Permissions, Request, Resource, UseCases};
use types::{ApiError, ErrorCode, Region};

use super::card::Row;
use super::missing_permission;
use crate::concurrent::try_all;
use crate::pages::operations::status::Status;
use crate::request::{Visit, caller, is_signed_out};
use crate::response_tree::Doc;

/// The user's session in one region.
pub(super) struct Regional<'a> {
    pub(super) visit: &'a Visit<'a>,
    pub(super) region: Region,
    permissions: Permissions,
}

impl<'a> Regional<'a> {
    pub(super) fn all(visit: &'a Visit<'a>) -> Result<Vec<Self>, ApiError> {
        let open = |region: Region| {
            let permissions = visit.service.permissions(caller(visit.head, region.clone()))?;
            Ok(Self { visit, region, permissions })
        };
        visit.regions().into_iter().map(open).collect()
    }

    pub(super) fn can(&self, action: Action, resource: Resource<'_>) -> bool {
        self.visit.is_allowed(self.permissions.check(action, resource))
    }

    /// Calls an operation, unless it would be denied. A denial that the user did not ask for would fire their alarms.
    pub(super) async fn call<I: RequestInput>(&self, input: I) -> Result<Doc, ApiError> {
        let mut request = Request::new(&OPERATIONS[I::OPERATION]);
        if !self.can(request.action(), Resource::Any) {
            return Err(missing_permission(request.action()));
        }
        *(request.input() as &mut dyn Any).downcast_mut().ok_or(ErrorCode::InternalService)? = input;
        let response =
            Box::pin(self.visit.service.call(&caller(self.visit.head, self.region.clone()), request)).await?;
        Ok(Doc::from_output(response.output.as_ref()))
    }

    pub(super) fn page_url(&self, page: &str, parameters: &[(&str, &str)]) -> String {
        self.visit.page_url_in(&self.region, page, parameters)
    }
}

/// What was found in each region.
pub(super) struct Survey<'a, T> {
    pub(super) found: Vec<(&'a Regional<'a>, T)>,
    /// One row for each region that could not be read.
    pub(super) unchecked: Vec<Row>,
}

impl<'a, T> Survey<'a, T> {
    /// Runs `calls`, which has one entry for each of `regions`. Fails if no region could be read.
    pub(super) async fn run(
        regions: &'a [Regional<'a>],
        calls: Vec<impl Future<Output = Result<T, ApiError>>>,
    ) -> Result<Self, ApiError> {
        let calls: Vec<_> = calls.into_iter().map(unless_signed_out).collect();
        let results = try_all(calls).await?;
        let mut survey = Self { found: Vec::new(), unchecked: Vec::new() };
        let mut last_error = None;
        for (regional, result) in regions.iter().zip(results) {
            match result {
                Ok(facts) => survey.found.push((regional, facts)),
                Err(error) => {
                    let text = format!("{} was not checked", regional.region);
                    survey.unchecked.push(Row::new(Status::Unknown, text, error.message.clone()));
                    last_error = Some(error);
                }
            }
        }
        last_error.filter(|_| survey.found.is_empty()).map_or(Ok(survey), Err)
    }

    /// Names the regions in which nothing was found, to complete "… in".
    pub(super) fn scope(&self) -> String {
        match &self.found[..] {
            [(only, _)] => only.region.to_string(),
            _ if self.unchecked.is_empty() => "any region".to_owned(),
            _ => "the regions that were checked".to_owned(),
        }
    }

    /// Lists the regions whose facts satisfy `condition`.
    pub(super) fn regions_where(&self, condition: impl Fn(&T) -> bool) -> String {
        let matching = self.found.iter().filter(|(_, facts)| condition(facts));
        matching.map(|(regional, _)| regional.region.as_str()).collect::<Vec<_>>().join(", ")
    }
}

/// Separates an ended session, which fails the page, from the errors that a card shows.
pub(super) async fn unless_signed_out<T>(
    call: impl Future<Output = Result<T, ApiError>>,
) -> Result<Result<T, ApiError>, ApiError> {
    match call.await {
        Err(error) if is_signed_out(&error) => Err(error),
        result => Ok(result),
    }
}
