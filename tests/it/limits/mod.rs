//! Resource limits and quotas: no client can exhaust a node.

pub(crate) mod connections;
mod quotas;
mod requests;
mod work_budgets;
