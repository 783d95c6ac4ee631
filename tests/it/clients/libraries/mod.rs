//! The client libraries for Python, Go and Rust. Every scenario runs for all three, on one cluster.
//!
//! `rotation::applications` covers password rotation and certificate renewal, and `docs` runs the manual's programs.
//! The scenarios print the delays that they observe, but assert none.

mod access;
mod consumers;
mod driver;
mod faults;
mod python;
mod rotation;
mod scenarios;
