//! Ties a form on a row of a list to the user, group or role that the row showed, whose name may pass to another.

use std::sync::Arc;

use api::RequestInput;
use service::{Caller, Revision, Subject, Unchanged, UseCases};
use types::ApiError;

use super::kind::Kind;
use crate::request::{Visit, request_for};
use crate::response_tree::Doc;

impl Visit<'_> {
    /// Returns the `row` field for a listed identity, such as `user/anna`.
    pub(super) fn row_of(&self, identity: &str) -> u64 {
        let revision =
            subject(identity).and_then(|it| self.service.revision(&self.caller(), self.visitor.account, &it));
        revision.map_or(0, |revision| revision.identity)
    }

    /// Makes a write, provided that `identity` is still the one in the form's `row` field.
    pub(super) async fn call_on_row<I: RequestInput>(&self, identity: &str, input: I) -> Result<Doc, ApiError> {
        let (Some(subject), Ok(identity)) = (subject(identity), self.form.get("row").parse()) else {
            return self.call(input).await;
        };
        let current = self.service.revision(&self.caller(), self.visitor.account, &subject);
        let condition = Unchanged::new(subject, self.region.clone(), Revision { identity, version: None });
        // A request that finds nothing to change makes no write, and would succeed.
        condition.check(current)?;
        let caller = Caller { condition: Some(Arc::new(condition)), ..self.caller() };
        Ok(Doc::from_output(Box::pin(self.service.call(&caller, request_for(input)?)).await?.output.as_ref()))
    }
}

fn subject(identity: &str) -> Option<Subject> {
    let (kind, name) = identity.split_once('/')?;
    Some(Kind::parse(kind)?.subject(name))
}
