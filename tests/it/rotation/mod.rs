//! Secret rotation, from the scheduler to real databases and the applications that use them.

mod applications;
mod rotators;
mod scheduler;
mod under_chaos;
mod unknown_function;
