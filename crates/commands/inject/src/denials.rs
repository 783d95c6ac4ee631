//! Predicts the denials for many secrets with few requests.

use std::collections::HashMap;

use client::console::{BatchExplainOwnAccessRequest, PredictedDenial};
use client::{Client, Error, ErrorCode};
use tokio::sync::OnceCell;
use types::limits::EXPLAINED_SECRETS;

use crate::listing::predict_denial;

/// Does the work of [`predict_denial`] for a list of secrets. The first question about one of them also asks the
/// cluster about its neighbors, so list them in the order of their use.
#[derive(Debug)]
pub struct Denials {
    client: Client,
    actions: &'static [&'static str],
    secret_ids: Vec<String>,
    /// The index in `batches` of each secret.
    positions: HashMap<String, usize>,
    /// `None` if the cluster has refused the batch.
    batches: Vec<OnceCell<Option<Vec<PredictedDenial>>>>,
}

impl Denials {
    /// Prepares for questions about up to four actions. Sends nothing.
    pub fn new(client: &Client, actions: &'static [&'static str], secret_ids: Vec<String>) -> Self {
        let positions = secret_ids.iter().enumerate().map(|(at, id)| (id.clone(), at / EXPLAINED_SECRETS)).collect();
        let batches = secret_ids.chunks(EXPLAINED_SECRETS).map(|_| OnceCell::new()).collect();
        Self { client: client.clone(), actions, secret_ids, positions, batches }
    }

    /// Returns the message with which the cluster would deny an action. `None` means that the request is worth sending.
    pub async fn predict(&self, action: &str, secret_id: &str) -> Result<Option<String>, Error> {
        if let Some(&batch) = self.positions.get(secret_id).filter(|_| self.actions.contains(&action))
            && let Some(denials) = self.batches[batch].get_or_try_init(|| Box::pin(self.fetch(batch))).await?
        {
            let denial = denials.iter().find(|denial| denial.secret_id == secret_id && denial.action_name == action);
            return Ok(denial.map(|denial| denial.message.clone()));
        }
        predict_denial(&self.client, action, secret_id).await
    }

    async fn fetch(&self, batch: usize) -> Result<Option<Vec<PredictedDenial>>, Error> {
        let request = BatchExplainOwnAccessRequest {
            secret_id_list: self.secret_ids.chunks(EXPLAINED_SECRETS).nth(batch).unwrap_or_default().to_vec(),
            action_names: self.actions.iter().copied().map(str::to_owned).collect(),
        };
        match self.client.console().batch_explain_own_access(request).await {
            Ok(response) => Ok(Some(response.denials)),
            // One name may be invalid, the policies too large for one request, or the node not yet upgraded. Each
            // secret then gets its own answer, because a missing one must not pass for a permission.
            Err(Error::Refused(refusal)) if refusal.code != Some(ErrorCode::Throttling) => Ok(None),
            Err(error) => Err(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use client::testing::TestCluster;

    use super::*;

    const READ: &str = "secretsmanager:GetSecretValue";

    #[tokio::test]
    async fn node_without_batches_is_asked_about_each_secret() {
        let cluster = TestCluster::default();
        let denials = Denials::new(&cluster.client(), &[READ], vec!["a".to_owned(), "b".to_owned()]);
        assert_eq!(denials.predict(READ, "a").await.unwrap(), None);

        cluster.fail(Some(ErrorCode::Validation));
        assert_eq!(denials.predict(READ, "b").await.unwrap_err().code(), Some(ErrorCode::Validation));
    }
}
