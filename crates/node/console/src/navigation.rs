//! The console's sections: their names, URLs and the permissions that they need.

use service::{Action, Permission, Resource, UseCases};
use types::Region;

use crate::form::query;
use crate::request::Visit;

struct Section {
    name: &'static str,
    label: &'static str,
    /// The section is useful if any of these actions is allowed.
    actions: &'static [Action],
    /// The other pages that belong to the section.
    pages: &'static [&'static str],
    /// An SVG path on a 16 by 16 grid.
    icon: &'static str,
}

/// The group that only the cluster's initial account sees.
const ADMINISTRATION: &str = "Administration";

const GROUPS: [(&str, &[Section]); 4] = [
    (
        "Secrets Manager",
        &[
            Section {
                name: "secrets",
                label: "Secrets",
                actions: &[],
                pages: &["secret", "store", "import", "compare", "home"],
                icon: "M3 7h10v7H3zM5 7V5a3 3 0 0 1 6 0v2M8 9.5v2",
            },
            Section {
                name: "rotators",
                label: "Rotators",
                actions: &[Action::ListRotators, Action::CreateRotator],
                pages: &[],
                icon: "M13.5 6.5A5.7 5.7 0 0 0 3 5.2M2.5 9.5A5.7 5.7 0 0 0 13 10.8M3 2v3.2h3.2M13 14v-3.2H9.8",
            },
            Section {
                name: "keys",
                label: "KMS keys",
                actions: &[Action::ListKeys, Action::DescribeKey, Action::CreateKey],
                pages: &["key"],
                icon: "M8 11a3 3 0 1 1-6 0 3 3 0 0 1 6 0M7.2 8.8 13.5 2.5M11.5 4.5l2 2",
            },
        ],
    ),
    (
        "Access management",
        &[
            Section {
                name: "access",
                label: "Grants",
                actions: &[Action::ListPolicies],
                pages: &["grant", "add-person", "add-service"],
                icon: "M1.5 3h5L8 5h6.5v8h-13zM5.8 9l1.6 1.6 2.9-3",
            },
            Section {
                name: "people",
                label: "Users",
                actions: &[Action::ListUsers],
                pages: &[],
                icon: "M10.5 5a2.5 2.5 0 1 1-5 0 2.5 2.5 0 0 1 5 0M3 14c0-5.3 10-5.3 10 0",
            },
            Section {
                name: "groups",
                label: "Groups",
                actions: &[Action::ListGroups],
                pages: &[],
                icon: "M8 5.5a2 2 0 1 1-4 0 2 2 0 0 1 4 0M1.5 13.5c0-5 9-5 9 0M10.5 3.5a2 2 0 0 1 0 4M12 10c1.5.5 2.5 1.5 2.5 3.5",
            },
            Section {
                name: "roles",
                label: "Roles",
                actions: &[Action::ListRoles],
                pages: &[],
                icon: "M2 5h12v8.5H2zM5.5 5V2.5h5V5M2 9h12",
            },
            Section {
                name: "policies",
                label: "Policies",
                actions: &[Action::ListPolicies],
                pages: &[],
                icon: "M8 1.8 13.5 4v4c0 3-2.3 5.2-5.5 6.3C4.8 13.2 2.5 11 2.5 8V4zM5.8 8l1.6 1.6 2.9-3",
            },
            Section {
                name: "certificates",
                label: "Client certificates",
                actions: &[Action::ListCertificateBindings],
                pages: &[],
                icon: "M11.5 6a3.5 3.5 0 1 1-7 0 3.5 3.5 0 0 1 7 0M6 9l-1 5 3-1.5 3 1.5-1-5",
            },
        ],
    ),
    (
        "Monitoring",
        &[
            Section {
                name: "overview",
                label: "Overview",
                actions: &[
                    Action::DescribeCluster,
                    Action::DescribeAlarms,
                    Action::ListSecrets,
                    Action::DescribeBackups,
                ],
                pages: &["health"],
                icon: "M1.5 8h3l2-5 3 10 2-5h3",
            },
            Section {
                name: "alarms",
                label: "Alarms",
                actions: &[Action::DescribeAlarms],
                pages: &["alarm", "new-alarm", "edit-alarm", "subscriptions"],
                icon: "M2.5 11.5 4 9V6a4 4 0 0 1 8 0v3l1.5 2.5zM6.5 14h3",
            },
            Section {
                name: "audit",
                label: "Audit trail",
                actions: &[Action::LookupEvents],
                pages: &["event"],
                icon: "M3 2h10v12H3zM5.5 5h5M5.5 8h5M5.5 11h3",
            },
            Section {
                name: "usage",
                label: "Usage",
                actions: &[Action::DescribeUsage],
                pages: &[],
                icon: "M2 14h12M4 11.5V8M8 11.5v-9M12 11.5v-6",
            },
        ],
    ),
    (
        ADMINISTRATION,
        &[
            Section {
                name: "cluster",
                label: "Cluster",
                actions: &[Action::DescribeCluster],
                pages: &[],
                icon: "M2 2.5h12V7H2zM2 9h12v4.5H2zM4.5 4.75h.5M4.5 11.25h.5",
            },
            Section {
                name: "accounts",
                label: "Accounts",
                actions: &[Action::ListAccounts],
                pages: &[],
                icon: "M3 14V2h7v12M10 6h3v8M1.5 14h13M5.5 5h2M5.5 8h2M5.5 11h2",
            },
        ],
    ),
];

/// An entry in the navigation.
pub(crate) struct NavItem {
    pub(crate) label: &'static str,
    pub(crate) icon: &'static str,
    pub(crate) url: String,
    /// Whether the link leads to the MFA prompt first.
    pub(crate) needs_mfa: bool,
    pub(crate) is_current: bool,
}

fn sections() -> impl Iterator<Item = &'static Section> {
    GROUPS.into_iter().flat_map(|(_, sections)| sections)
}

/// Returns false if there is at most one entry, which then goes into the header.
pub(crate) fn needs_sidebar(groups: &[(&str, Vec<NavItem>)]) -> bool {
    groups.iter().map(|(_, items)| items.len()).sum::<usize>() > 1
}

/// Returns the URL of the MFA prompt, which continues to `next`.
pub(crate) fn mfa_url(next: &str) -> String {
    format!("/mfa?{}", query([("next", next)]))
}

impl Visit<'_> {
    /// Returns the sections that the user can open, in groups with their headings.
    pub(crate) fn navigation(&self) -> Vec<(&'static str, Vec<NavItem>)> {
        let is_shown = |heading: &str| heading != ADMINISTRATION || self.visitor.account_name.is_none();
        let groups = GROUPS.into_iter().filter(|(heading, _)| is_shown(heading));
        let items = |sections: &[Section]| sections.iter().filter_map(|one| self.nav_item(one)).collect::<Vec<_>>();
        groups.map(|(heading, sections)| (heading, items(sections))).filter(|(_, items)| !items.is_empty()).collect()
    }

    fn nav_item(&self, section: &Section) -> Option<NavItem> {
        let permission = self.section_permission(section.name);
        let url = match permission {
            Permission::Allowed => self.section_url(section.name),
            Permission::NeedsMfa if self.can_use_mfa() => mfa_url(&self.section_url(section.name)),
            Permission::NeedsMfa | Permission::Denied => return None,
        };
        Some(NavItem {
            label: section.label,
            icon: section.icon,
            url,
            needs_mfa: permission == Permission::NeedsMfa,
            is_current: self.current_section() == Some(section.name),
        })
    }

    /// Returns whether the user can use a section, or the wizard (`store`).
    pub(crate) fn can_open(&self, section: &str) -> bool {
        self.is_allowed(self.section_permission(section))
    }

    fn section_permission(&self, name: &str) -> Permission {
        match sections().find(|section| section.name == name).map(|section| section.actions) {
            _ if name == "secrets" => self.permissions.check_accessible_search(),
            _ if name == "access" => [Action::ListPolicies, Action::GetPolicyVersion, Action::ListEntitiesForPolicy]
                .into_iter()
                .fold(Permission::Allowed, |worst, action| worst.min(self.permissions.check(action, Resource::Any))),
            Some(actions) => self.best_permission(actions, Resource::Any),
            None if name == "store" => self.permissions.check(Action::CreateSecret, Resource::Any),
            None => Permission::Denied,
        }
    }

    /// Returns the last segment of the URL's path.
    pub(crate) fn page(&self) -> &str {
        self.head.uri.path().rsplit('/').next().unwrap_or_default()
    }

    fn current_section(&self) -> Option<&'static str> {
        match (self.page(), self.query.get("kind")) {
            ("people" | "person", "group") => Some("groups"),
            ("people" | "person", "role") => Some("roles"),
            ("people" | "person", "policy") => Some("policies"),
            ("people", "certificate") => Some("certificates"),
            ("people" | "person", _) => Some("people"),
            (page, _) => sections().find(|one| one.name == page || one.pages.contains(&page)).map(|one| one.name),
        }
    }

    /// Returns the URL of a section in the current region.
    pub(crate) fn section_url(&self, section: &str) -> String {
        self.url_in(&self.region, section)
    }

    /// Returns the URL of the user's first page: the secrets list or, if that is denied, the form that opens one by name.
    pub(crate) fn start_url(&self) -> String {
        let may_list = self.section_permission("secrets") == Permission::Allowed;
        self.section_url(if may_list { "secrets" } else { "home" })
    }

    /// Returns the URL of the list of secrets whose names start with `prefix`.
    pub(crate) fn prefix_url(&self, prefix: &str) -> String {
        self.regional_url("secrets", &[("prefix", prefix)])
    }

    /// Returns the URL of a page that has the region in its path. Empty parameters are omitted.
    pub(crate) fn regional_url(&self, page: &str, parameters: &[(&str, &str)]) -> String {
        let query = query(parameters.iter().copied().filter(|(_, value)| !value.is_empty()));
        format!("/{}/{page}?{query}", self.region).trim_end_matches('?').to_owned()
    }

    /// Returns the label of the section that this page belongs to.
    pub(crate) fn section_label(&self) -> Option<&'static str> {
        let name = self.current_section()?;
        sections().find(|section| section.name == name).map(|section| section.label)
    }

    /// Returns the URL of a section. Global sections carry the region in the query, so that it stays selected when the
    /// user navigates to another page.
    pub(crate) fn url_in(&self, region: &Region, section: &str) -> String {
        let url = match section {
            "secrets" | "keys" | "rotators" | "store" | "access" => return format!("/{region}/{section}"),
            "groups" => "/people?kind=group".to_owned(),
            "roles" => "/people?kind=role".to_owned(),
            "policies" => "/people?kind=policy".to_owned(),
            "certificates" => "/people?kind=certificate".to_owned(),
            _ => format!("/{section}"),
        };
        let separator = if url.contains('?') { '&' } else { '?' };
        if self.regions().first() == Some(region) { url } else { format!("{url}{separator}region={region}") }
    }

    /// Returns the URL of the current section in another region, or of the start page if the user cannot open it.
    pub(crate) fn list_in(&self, region: &Region) -> String {
        let section = self.current_section().filter(|name| self.section_permission(name) == Permission::Allowed);
        section.map_or_else(|| format!("/{region}/"), |section| self.url_in(region, section))
    }

    pub(crate) fn regions(&self) -> Vec<Region> {
        self.service.regions().to_vec()
    }
}
