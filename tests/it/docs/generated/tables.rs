//! The pages that list the variants of an enum, or the rows of a table in the code.

use std::collections::BTreeMap;

use api::{ABSENT, OPERATIONS, Operation};
use audit::SystemEvent;
use chaos::nemesis::FaultKind;
use types::ErrorCode;

use super::{Page, code, source, table};

pub(super) fn health_checks() -> Page {
    let items = source::items("features/health/src/finding.rs");
    let rows = health::Check::ALL.iter().map(|check| {
        let description = source::variant(&items, "checks!", check);
        let cell = |label| description.lines().find_map(|line| line.strip_prefix(label)).unwrap_or_default();
        let [problem, warning, see] =
            ["Problem: ", "Warning: ", "See: "].map(|label| cell(label).trim_end_matches('.'));
        [code(check.name()), problem.to_owned(), warning.to_owned(), see.to_owned()]
    });
    let table = table(["Check", "Problem", "Warning", "See"], rows);
    (
        "List of health checks",
        format!("[`conclave cluster health`](../../operations/health.md) prints the fix for each finding.\n\n{table}"),
    )
}

pub(super) fn chaos() -> Page {
    let kinds = source::items("commands/chaos/src/fault_kind.rs");
    let faults = FaultKind::ALL.map(|kind| {
        let injected = match kind {
            _ if FaultKind::defaults(0).contains(&kind) => "By default",
            _ if FaultKind::defaults(1).contains(&kind) => "With `--standbys`",
            _ => "With `--faults all`",
        };
        [code(kind.name()), injected.to_owned(), source::variant(&kinds, "enum FaultKind", kind)]
    });
    let guarantees = source::items("commands/chaos/src/guarantees/mod.rs");
    let checks = chaos::guarantees::Check::ALL.map(|check| {
        let is_verified = chaos::guarantees::Check::for_existing_cluster().any(|other| other == check);
        let commands = if is_verified { "`run`, `verify`" } else { "`run`" };
        [code(check.name()), commands.to_owned(), source::variant(&guarantees, "enum Check", check)]
    });
    let text = format!(
        "See [Fault tests](../chaos.md) for the rules.\n\n## Faults\n\n{}\n## Checks\n\n{}",
        table(["Name", "Injected", "Fault"], faults),
        table(["Name", "Commands", "What is checked"], checks)
    );
    ("Faults and checks", text)
}

pub(super) fn system_events() -> Page {
    let items = source::items("features/audit/src/system_event.rs");
    let rows =
        SystemEvent::ALL.iter().map(|event| [code(event.name()), source::variant(&items, "system_events!", event)]);
    let table = table(["Event", "Recorded when"], rows);
    ("System events", format!("The cluster adds these [audit records](../audit-format.md) by itself.\n\n{table}"))
}

pub(super) fn exit_codes() -> Page {
    let items = source::items("commands/cli/src/exit_code.rs");
    let failures = items.iter().filter_map(|item| {
        let (_, number) = item.line.split_once(" = ")?;
        Some([number.trim_end_matches(';').to_owned(), item.description()])
    });
    let table = table(["Code", "Meaning"], [["0", "Success"].map(str::to_owned)].into_iter().chain(failures));
    ("List of exit codes", format!("See [Exit codes](../exit-codes.md) for the exceptions.\n\n{table}"))
}

pub(super) fn errors() -> Page {
    let mut reasons = BTreeMap::<_, Vec<_>>::new();
    for error in ErrorCode::ALL {
        let status = error.grpc_status();
        reasons
            .entry((status as i32, upper_snake_case(&format!("{status:?}"))))
            .or_default()
            .push(code(error.aws_name()));
    }
    let rows = reasons.into_iter().map(|((_, status), names)| [code(status), names.join(", ")]);
    let table = table(["gRPC status", "AWS error codes"], rows);
    ("Errors", format!("A [gRPC error](../grpc.md#handle-errors) has the AWS error code as its `reason`.\n\n{table}"))
}

pub(super) fn operations() -> Page {
    let text = format!(
        "See [AWS compatibility](../aws-compatibility.md) for what they leave out.\n\n{}\n\
         ## Operations without resources\n\n\
         These return an empty list or an error, because Conclave has no such resources, or cannot change them.\n\n{}",
        by_service(OPERATIONS),
        by_service(ABSENT)
    );
    ("AWS operations", text)
}

fn by_service(operations: &[Operation]) -> String {
    let mut names = BTreeMap::<_, Vec<_>>::new();
    for operation in operations {
        if let Some(service) = operation.aws_service {
            names.entry(service).or_default().push(code(operation.name));
        }
    }
    let rows = names.into_iter().map(|(service, names)| [code(service), names.len().to_string(), names.join(", ")]);
    table(["Service", "Count", "Operations"], rows)
}

fn upper_snake_case(name: &str) -> String {
    regex::Regex::new(r"\B[A-Z]").unwrap().replace_all(name, "_$0").to_uppercase()
}
