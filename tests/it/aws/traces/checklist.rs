//! Maps each item of the conformance checklist to the traces that cover it.

/// Checklist item numbers, and the names of the traces that cover them.
pub(super) const CHECKLIST: &[(u32, &[&str])] = &[
    (1, &["the token is validated before the secret is looked up"]),
    (2, &["every operation rejects an invalid name"]),
    (
        3,
        &[
            "a partial ARN is accepted",
            "four trailing letters are not an ARN suffix",
            "six trailing letters are treated as the ARN suffix",
            "a trailing hyphen is not an ARN suffix",
        ],
    ),
    (
        4,
        &[
            "three puts",
            "AWSPENDING survives moving AWSCURRENT",
            "a second rotation moves AWSPENDING",
            "custom labels move one by one",
            "custom labels stay when AWSCURRENT moves",
            "removing a label does not affect AWSPREVIOUS",
            "labels are compared exactly",
        ],
    ),
    (5, &["the first version always gets AWSCURRENT"]),
    (6, &["a token cannot be reused for another value", "tokens are compared exactly"]),
    (7, &["deletion uses a recovery window or is forced"]),
    (8, &["a secret pending deletion allows only some operations"]),
    (9, &["filters"]),
    (10, &["tags are omitted or empty"]),
    (11, &["binary and string values can alternate", "clients::interop"]),
    (12, &["a read sets the last accessed date"]),
    (13, &["rotation in process, as no function can be registered yet"]),
    (14, &["rotation::unknown_function", "rotation in process, as no function can be registered yet"]),
    (15, &["aws::secrets"]),
    (16, &["consistency::concurrent_writes"]),
    (17, &["clients::interop"]),
    (18, &["clients::interop"]),
    (19, &["a plan is applied and destroyed twice", "clients::terraform"]),
];

/// Entries that refer to other tests, or to checklist items that are not covered yet.
pub(super) const ELSEWHERE: &[&str] = &[
    "aws::secrets",
    "clients::interop",
    "filters",
    "consistency::concurrent_writes",
    "rotation::unknown_function",
    "rotation in process, as no function can be registered yet",
    "clients::terraform",
];
