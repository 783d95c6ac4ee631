//! Tests of authentication, authorization, throttling and auditing.

mod audit;
mod audit_resources;
mod authorize;
mod budgets;
mod condition_keys;
mod consistency;
mod cross_account;
mod privileges;
mod requests;
mod resource_types;
mod statement_ids;
mod throttle;
