//! `conclave chaos verify`: tests an existing cluster while the user injects the faults.

use std::num::NonZeroU32;
use std::process::ExitCode;

use chaos::guarantees::Check;
use chaos::session::verify::{DEFAULT_RATE, Options, verify};
use cli::output::Output;

use super::{runner, summary};
use crate::chaos::args::VerifyArgs;

pub(super) fn run(args: &VerifyArgs, output: Output) -> anyhow::Result<ExitCode> {
    let skip_reason = |check: Check| match check {
        Check::DisabledKey if !args.with_key => Some("needs --with-key, which leaves a key pending deletion"),
        _ => args.skip.iter().any(|name| name == check.name()).then_some("omitted by --skip"),
    };
    let rate = args.rate.and_then(NonZeroU32::new).unwrap_or(DEFAULT_RATE);
    runner::validate(args.duration, rate, args.report.as_deref())?;
    let outcome = runner::block_on(false, async |progress, interrupts| {
        let (endpoints, ca) = args.endpoints_and_ca()?;
        let options = Options {
            endpoints,
            ca,
            duration: args.duration,
            rate,
            checks: Check::for_existing_cluster().filter(|check| skip_reason(*check).is_none()).collect(),
            report: args.report.clone(),
            version: version::VERSION.to_owned(),
        };
        verify(&options, &|address| args.connect_to(address), progress, interrupts).await
    })?;
    let skipped: Vec<_> =
        Check::for_existing_cluster().filter_map(|check| Some((check, skip_reason(check)?))).collect();
    summary::conclude(outcome, &skipped, output)
}
