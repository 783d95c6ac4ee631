//! One step of a rotation: reads the values that the program needs, and stores what it has created.

use anyhow::{Context, bail, ensure};
use client::{
    ClaimedStep, Client, ErrorCode, GetSecretValue, PutSecretValue, SecretDescription, SecretValue,
    UpdateSecretVersionStage,
};
use inject::listing::predict_denial;
use tokio::time::Instant;
use types::RotationStep;

use super::program::{Input, Program};

const CURRENT: &str = "AWSCURRENT";
const PENDING: &str = "AWSPENDING";
const PREVIOUS: &str = "AWSPREVIOUS";

pub(super) async fn run(client: &Client, program: &Program, claimed: &ClaimedStep) -> anyhow::Result<()> {
    let deadline = Instant::now() + claimed.timeout;
    let secret = describe(client, claimed).await?;
    let step = Step { client, program, claimed, secret, deadline };
    match RotationStep::from_name(&claimed.step) {
        Some(RotationStep::CreateSecret) => step.create().await,
        Some(RotationStep::SetSecret) => step.use_pending("set").await,
        Some(RotationStep::TestSecret) => step.use_pending("test").await,
        Some(RotationStep::FinishSecret) => step.finish().await,
        Some(RotationStep::RetireSecret) => step.retire().await,
        None => bail!("the worker does not know the step {}; upgrade it", claimed.step),
    }
}

struct Step<'a> {
    client: &'a Client,
    program: &'a Program,
    claimed: &'a ClaimedStep,
    secret: SecretDescription,
    deadline: Instant,
}

impl Step<'_> {
    async fn create(&self) -> anyhow::Result<()> {
        let version_id = self.claimed.version_id.as_str();
        if self.read(Some(version_id)).await?.is_some() {
            return Ok(());
        }
        // Otherwise the program would create a credential that nobody ever revokes.
        if let Some(denial) = predict_denial(self.client, "secretsmanager:PutSecretValue", &self.secret.arn).await? {
            bail!("the worker may not store a value: {denial}");
        }
        let input = self.input(None, version_with(&self.secret, PREVIOUS)).await?;
        let value = self.program.create(&input, self.deadline).await?;
        let is_new = !is_same(input.current.as_ref(), Some(&value));
        ensure!(is_new, "the program printed the current value instead of a new one");

        // Storing the value would take the label from a rotation that has replaced this one in the meantime.
        let is_pending = version_with(&describe(self.client, self.claimed).await?, PENDING) == Some(version_id);
        ensure!(is_pending, "the rotation ended while the program was running, so its value was not stored");
        let request = PutSecretValue::new(&self.secret.arn, value).client_request_token(version_id);
        match self.client.put_secret_value(request.version_stage(PENDING)).await {
            // An earlier attempt has stored its value after all, and the next steps use that one.
            Err(error) if error.code() == Some(ErrorCode::ResourceExists) => Ok(()),
            stored => stored.map(drop).context("cannot store the new value"),
        }
    }

    async fn use_pending(&self, argument: &str) -> anyhow::Result<()> {
        let input = self.input(Some(&self.claimed.version_id), version_with(&self.secret, PREVIOUS)).await?;
        ensure!(input.pending.is_some(), "the version {} has no value", self.claimed.version_id);
        self.program.run(argument, &input, self.deadline).await
    }

    async fn finish(&self) -> anyhow::Result<()> {
        let version_id = self.claimed.version_id.as_str();
        let current = version_with(&self.secret, CURRENT);
        if current == Some(version_id) {
            return Ok(());
        }
        ensure!(version_with(&self.secret, PENDING) == Some(version_id), "the version is no longer AWSPENDING");
        ensure!(Instant::now() < self.deadline, "the step timed out");
        let mut request = UpdateSecretVersionStage::new(&self.secret.arn, CURRENT).move_to_version_id(version_id);
        if let Some(current) = current {
            request = request.remove_from_version_id(current);
        }
        self.client.update_secret_version_stage(request).await.context("cannot make the new value current")?;
        Ok(())
    }

    async fn retire(&self) -> anyhow::Result<()> {
        let retiring = self.claimed.retiring_version_id.as_deref().context("the step names no version to retire")?;
        ensure!(version_with(&self.secret, CURRENT) != Some(retiring), "the version to retire is current again");
        let input = self.input(None, Some(retiring)).await?;
        ensure!(input.previous.is_some(), "the version to retire, {retiring}, is no longer stored");
        // The value was stored again, so it belongs to the current version now, and the next rotation retires it.
        if is_same(input.previous.as_ref(), input.current.as_ref()) {
            return Ok(());
        }
        self.program.run("retire", &input, self.deadline).await
    }

    /// Reads the current value, and those of the given versions.
    async fn input(&self, pending: Option<&str>, previous: Option<&str>) -> anyhow::Result<Input<'_>> {
        let current = version_with(&self.secret, CURRENT);
        let (current, pending, previous) =
            tokio::try_join!(self.read(current), self.read(pending), self.read(previous))?;
        let previous = previous.filter(|value| !value.is_binary() || self.claimed.retiring_version_id.is_some());
        let is_text = [&current, &pending, &previous].into_iter().flatten().all(|value| !value.is_binary());
        ensure!(is_text, "the secret's value is binary, but a program can rotate only text");
        Ok(Input { name: &self.secret.name, version_id: &self.claimed.version_id, current, pending, previous })
    }

    /// Returns `None` if there is no such version, or if it has no value yet.
    async fn read(&self, version_id: Option<&str>) -> anyhow::Result<Option<SecretValue>> {
        let Some(version_id) = version_id else { return Ok(None) };
        let request = GetSecretValue::new(&self.secret.arn).version_id(version_id);
        match Box::pin(self.client.get_secret_value(request)).await {
            Ok(secret) => Ok(Some(secret.value)),
            Err(error) if error.code() == Some(ErrorCode::ResourceNotFound) => Ok(None),
            Err(error) => Err(error).context("the worker cannot read the secret"),
        }
    }
}

async fn describe(client: &Client, claimed: &ClaimedStep) -> anyhow::Result<SecretDescription> {
    client.describe_secret(claimed.secret_id.as_str()).await.context("the worker cannot describe the secret")
}

fn version_with<'a>(secret: &'a SecretDescription, label: &str) -> Option<&'a str> {
    let mut versions = secret.version_ids_to_stages.iter();
    versions.find(|(_, labels)| labels.iter().any(|known| known == label)).map(|(id, _)| id.as_str())
}

fn is_same(one: Option<&SecretValue>, other: Option<&SecretValue>) -> bool {
    one.map(SecretValue::expose_bytes) == other.map(SecretValue::expose_bytes)
}
