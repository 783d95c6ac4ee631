//! Maps each item of the conformance checklist to the traces that cover it.

/// Checklist item numbers, and the names of the traces that cover them.
pub(super) const CHECKLIST: &[(u32, &[&str])] = &[
    (1, &["a token is required before the secret is looked for"]),
    (2, &["a bad name is refused by every operation"]),
    (
        3,
        &[
            "an arn may be partial",
            "four letters at the end of a name are no suffix",
            "six letters at the end of a name are taken for the suffix",
            "a hyphen at the end of a name is no suffix",
        ],
    ),
    (
        4,
        &[
            "three puts",
            "pending survives the move of current",
            "a second rotation takes pending along",
            "custom labels move one by one",
            "custom labels stay when current moves",
            "removing a label leaves previous alone",
            "labels are taken to the letter",
        ],
    ),
    (5, &["the first version is current whatever it asks for"]),
    (6, &["a token is for one content", "tokens are taken to the letter"]),
    (7, &["deletion has its window or is forced"]),
    (8, &["a scheduled secret is there for a few operations only"]),
    (9, &["filters"]),
    (10, &["tags are omitted or empty"]),
    (11, &["bytes and texts take turns", "clients::interop"]),
    (12, &["a read leaves its day"]),
    (13, &["rotation in process, as no function can be registered yet"]),
    (14, &["rotation::unknown_function", "rotation in process, as no function can be registered yet"]),
    (15, &["aws::secrets"]),
    (16, &["consistency::concurrent_writes"]),
    (17, &["clients::interop"]),
    (18, &["clients::interop"]),
    (19, &["a plan is applied and destroyed twice", "clients::terraform"]),
];

/// Entries that refer to other tests, or to items that are not covered yet.
pub(super) const ELSEWHERE: &[&str] = &[
    "aws::secrets",
    "clients::interop",
    "filters",
    "consistency::concurrent_writes",
    "rotation::unknown_function",
    "rotation in process, as no function can be registered yet",
    "clients::terraform",
];
