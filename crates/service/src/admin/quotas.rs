//! Cluster quota operations. Like all administration, they are `conclave:*` actions.

use api::cluster::{ListQuotasInput, SetQuotaInput};
use api::responses;
use state::{Applied, Command, Quota};
use types::{ApiError, Namespace};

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
}

impl QuotaValue {
    fn new(quota: Quota, value: usize) -> Self {
        let (lowest, highest) = quota.bounds().into_inner();
        let default = quota.default_value();
        Self { name: quota.name(), description: quota.description(), value, default, lowest, highest }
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
    }
}

#[derive(Debug)]
pub(crate) struct ListQuotasRequest;

use_case! {
    ListQuotas(ListQuotasInput => ListQuotasRequest) -> ListQuotasOutput = |_, _| Ok(ListQuotasRequest);
}

impl Read for ListQuotas {
    async fn act(_: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let quotas = Quota::ALL.iter().map(|quota| QuotaValue::new(*quota, ctx.state().quota(*quota)));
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
    let quota = quota.ok_or_else(|| ApiError::validation("No quota has that name."))?;
    // A number that does not fit in `usize` is out of range for every quota.
    let value = input.value.unwrap_or_default().cast_unsigned();
    Ok(SetQuotaRequest { quota, value: usize::try_from(value).unwrap_or(usize::MAX) })
}

impl Write for SetQuota {
    fn plan(request: &Authorized<'_, Self::Request>, _: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        let (quota, value) = (request.quota, request.value);
        Ok(Plan::Propose(Command::SetQuota(state::SetQuota { quota, value })))
    }

    fn output(applied: Applied, request: &Self::Request, ctx: &RequestContext<'_>) -> Option<Self::Output> {
        administration(Self::ACTION, ctx, &format!("{} = {}", request.quota.name(), request.value));
        let quota = QuotaValue::new(request.quota, request.value);
        (applied == Applied::QuotaSet).then_some(SetQuotaOutput { quota })
    }
}
