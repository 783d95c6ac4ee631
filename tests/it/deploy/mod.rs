//! Container deployments, without a container runtime. The checks in `tests/containers` run the image itself.

mod chart;
mod provision;
