//! Translates `audit lookup` options into a search. Each option accepts any form of a name that Conclave displays.

use client::audit::{LookupAttribute, SearchEventsRequest};
use policy::Action;
use proto::to_wire_time;
use types::Timestamp;

use super::args::EventArgs;

pub(super) fn search_request(args: &EventArgs, now: Timestamp) -> SearchEventsRequest {
    // Policies and denial messages prefix an operation with its service, so accept that form too.
    let action = args.event.as_deref().map(|event| event.split_once(':').unwrap_or(("", event)));
    let service = args.service.as_deref().or(action.map(|(service, _)| service).filter(|name| !name.is_empty()));
    let source = service.map(event_source);
    let user = args.user.as_deref();
    // ARNs and certificate URIs have a colon, which no secret's name has.
    let is_folder = args.resource.as_ref().is_some_and(|it| it.ends_with('/') && !it.contains(':'));
    let attributes = [
        ("EventName", action.map(|(_, name)| event_name(name))),
        (audit_event::caller_attribute_key(user.unwrap_or_default()), user),
        ("Subject", args.subject.as_deref()),
        ("IdentityProvider", args.provider.as_deref()),
        (if is_folder { "Folder" } else { "ResourceName" }, args.resource.as_deref()),
        ("Abandoned", args.abandoned.then_some("true")),
        ("AccessKeyId", args.access_key.as_deref()),
        ("EventSource", source.as_deref()),
    ];
    let attribute = |(key, value): (&str, Option<&str>)| {
        Some(LookupAttribute { attribute_key: key.to_owned(), attribute_value: value?.to_owned() })
    };
    SearchEventsRequest {
        lookup_attributes: attributes.into_iter().filter_map(attribute).collect(),
        start_time: args.since.map(|since| to_wire_time(since.start(now))),
        error_code: args.error.clone(),
        all_accounts: args.all_accounts,
        ..SearchEventsRequest::default()
    }
}

/// Accepts an operation in any letter case, and with hyphens as the AWS CLI spells it.
fn event_name(given: &str) -> &str {
    let letters = given.replace('-', "");
    let mut names = Action::ALL.iter().filter_map(|action| action.name().split(':').nth(1));
    names.find(|name| name.eq_ignore_ascii_case(&letters)).unwrap_or(given)
}

fn event_source(service: &str) -> String {
    match service.to_ascii_lowercase().trim_end_matches(".amazonaws.com") {
        "conclave" | "conclave.internal" => "conclave.internal".to_owned(),
        "cloudwatch" => "monitoring.amazonaws.com".to_owned(),
        service => format!("{service}.amazonaws.com"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operation_may_name_its_service() {
        let args = EventArgs { event: Some("cloudwatch:DescribeAlarms".to_owned()), ..EventArgs::default() };
        let attributes = search_request(&args, Timestamp::ZERO).lookup_attributes;
        let values: Vec<&str> = attributes.iter().map(|attribute| attribute.attribute_value.as_str()).collect();
        assert_eq!(values, ["DescribeAlarms", "monitoring.amazonaws.com"]);
        assert_eq!(event_source("conclave.internal"), "conclave.internal");
    }
}
