//! Short caller names for display in the CLI and the console.

use serde_json::Value;

/// Returns the name of a CloudTrail event's caller, in a form that no other kind of caller can imitate: only root and
/// IAM users have names without a slash.
pub fn caller_name(event: &Value) -> String {
    let identity = &event["userIdentity"];
    let text = |field: &str| identity[field].as_str().unwrap_or("-");
    match identity["type"].as_str() {
        Some("Root") => "root".to_owned(),
        Some("IAMUser") if text("userName").eq_ignore_ascii_case("root") => format!("user/{}", text("userName")),
        Some("IAMUser") => text("userName").to_owned(),
        Some("AssumedRole") => format!("role/{}", text("arn").split_once('/').map_or("-", |(_, session)| session)),
        Some("WebIdentityUser") => format!("web-identity/{}", text("principalId")),
        Some("AWSAccount") => format!("account/{}/{}", text("accountId"), text("principalId")),
        None => match event["additionalEventData"]["usedBy"].as_str().and_then(|arn| arn.rsplit_once(':')) {
            Some((prefix, name)) if prefix.ends_with(":function") => format!("service/rotator/{name}"),
            Some((_, name)) => format!("service/{name}"),
            None => format!("service/{}", text("invokedBy")),
        },
        Some(_) => {
            let claims =
                [&identity["accessKeyId"], &event["additionalEventData"]["certificate"], &event["sourceIPAddress"]];
            format!("unauthenticated/{}", claims.into_iter().find_map(Value::as_str).unwrap_or("-"))
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_root_is_shown_as_root() {
        for (identity, expected) in [
            (json!({"type": "Root"}), "root"),
            (json!({"type": "IAMUser", "userName": "anna"}), "anna"),
            (json!({"type": "IAMUser", "userName": "root"}), "user/root"),
            (json!({"type": "AssumedRole", "arn": "arn:aws:sts::1:assumed-role/ci/root"}), "role/ci/root"),
            (
                json!({"type": "WebIdentityUser", "userName": "root", "principalId": "i:a:root"}),
                "web-identity/i:a:root",
            ),
            (json!({"type": "AWSAccount", "accountId": "2", "principalId": "2"}), "account/2/2"),
            (json!({"type": "Unknown", "accessKeyId": "root"}), "unauthenticated/root"),
            (json!({"invokedBy": "conclave.internal"}), "service/conclave.internal"),
        ] {
            assert_eq!(caller_name(&json!({ "userIdentity": identity })), expected);
        }
    }
}
