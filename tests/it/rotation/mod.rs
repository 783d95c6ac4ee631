//! Secret rotation, from the scheduler to real databases and the applications that use them.

mod applications;
pub(crate) mod rotators;
mod scheduler;
mod scripts;
mod under_chaos;
mod unknown_function;
