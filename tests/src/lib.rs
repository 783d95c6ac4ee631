//! An empty library. The cluster tests are in `it/`, and their harness is the `testkit` crate.
