//! Step budgets and fair shares.

mod inputs;
mod operations;
mod samples;
mod shares;
mod simulations;
