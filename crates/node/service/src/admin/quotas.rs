//! Cluster quota operations. Like all administration, they are `conclave:*` actions.

use api::cluster::{ListQuotasInput, SetQuotaInput};
use api::responses;
use consensus::StorageStatus;
use state::{Applied, Command, Quota};
use types::{ApiError, ErrorCode, Namespace};

use crate::pipeline::audit::administration;
use crate::pipeline::authorize::Authorized;
use crate::pipeline::macros::{no_resource, use_case};
use crate::pipeline::{Plan, Read, RequestContext, UseCase, Write};

/// A quota's current value, default and allowed range.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QuotaValue {
    /// The name, in kebab case.
    pub name: &'static str,
    /// What the quota counts, with its unit and AWS's value.
    pub description: &'static str,
    pub value: usize,
    pub default: usize,
    pub lowest: usize,
    pub highest: usize,
    /// The stored bytes of the cluster or of its largest account. `None` for the other quotas.
    pub used: Option<u64>,
}

impl QuotaValue {
    fn new(quota: Quota, value: usize, storage: &StorageStatus) -> Self {
        let (lowest, highest) = quota.bounds().into_inner();
        let bytes = |bytes: u64| usize::try_from(bytes).unwrap_or(usize::MAX);
        let (default, used) = match quota {
            Quota::StoredBytes => (bytes(storage.default_quota), Some(storage.bytes.total())),
            Quota::StoredBytesPerAccount => {
                (bytes(storage.quotas.cluster), Some(storage.bytes.largest_account().map_or(0, |(_, used)| used)))
            }
            _ => (quota.default_value(), None),
        };
        let value = if value == quota.default_value() { default } else { value };
        Self { name: quota.name(), description: quota.description(), value, default, lowest, highest, used }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListQuotasOutput {
    pub quotas: Vec<QuotaValue>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SetQuotaOutput {
    pub quota: QuotaValue,
}

responses! {
    ListQuotasOutput: |all| {
        "Quotas": all.quotas,
    }
    SetQuotaOutput: |set| {
        "Quota": set.quota,
    }
    QuotaValue: |quota| {
        "Name": quota.name,
        "Description": quota.description,
        "Value": quota.value,
        "DefaultValue": quota.default,
        "Lowest": quota.lowest,
        "Highest": quota.highest,
        "Used": quota.used,
    }
}

#[derive(Debug)]
pub(crate) struct ListQuotasRequest;

use_case! {
    ListQuotas(ListQuotasInput => ListQuotasRequest) -> ListQuotasOutput = |_, _| Ok(ListQuotasRequest);
}

impl Read for ListQuotas {
    async fn act(_: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let recent = ctx.members.storage();
        let state = ctx.state().clone();
        let storage = tasks::blocking(move || recent.advance(&state)).await.map_err(|_| ErrorCode::InternalService)?;
        let quotas = Quota::ALL.iter().map(|quota| QuotaValue::new(*quota, ctx.state().quota(*quota), &storage));
        Ok(ListQuotasOutput { quotas: quotas.collect() })
    }
}

#[derive(Debug)]
pub(crate) struct SetQuotaRequest {
    quota: Quota,
    value: usize,
}

no_resource!(ListQuotasRequest, SetQuotaRequest);

use_case! {
    /// Changes a quota. Existing resources are kept even if they exceed it. However, the next time a secret gets a new
    /// version, its unlabeled versions in excess of the quota are dropped.
    SetQuota(SetQuotaInput => SetQuotaRequest) -> SetQuotaOutput = parse_set_quota;
}

fn parse_set_quota(input: SetQuotaInput, _: &Namespace) -> Result<SetQuotaRequest, ApiError> {
    let quota = Quota::of_name(&input.name.unwrap_or_default());
    let quota = quota.ok_or(ApiError::UNKNOWN_QUOTA)?;
    // A number that does not fit in `usize` is out of range for every quota.
    let value = input.value.unwrap_or_default().cast_unsigned();
    Ok(SetQuotaRequest { quota, value: usize::try_from(value).unwrap_or(usize::MAX) })
}

impl Write for SetQuota {
    fn plan(request: &Authorized<'_, Self::Request>, _: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        let quota = request.quota;
        let value = request.value;
        Ok(Plan::Propose(Command::SetQuota(state::SetQuota { quota, value })))
    }

    fn output(applied: Applied, request: &Self::Request, ctx: &RequestContext<'_>) -> Option<Self::Output> {
        administration(Self::ACTION, ctx, &format!("{} = {}", request.quota.name(), request.value));
        let quota = QuotaValue::new(request.quota, request.value, &ctx.members.storage());
        (applied == Applied::QuotaSet).then_some(SetQuotaOutput { quota })
    }
}
