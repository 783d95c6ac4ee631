//! Policies that fill their quotas. No request has the condition keys that they test, so their Deny statements never apply.

use types::limits;

/// The account that the resource and trust policies allow.
pub const ACCOUNT: &str = "123456789012";

/// The policies of a group.
#[derive(Debug)]
pub struct Group {
    pub name: String,
    pub inline: String,
    /// The name and document of each attached policy.
    pub managed: Vec<(String, String)>,
}

/// Returns as many groups as a user can belong to, each with as many policies as it can have.
pub fn groups() -> impl Iterator<Item = Group> {
    (0..limits::GROUPS_PER_USER).map(|group| {
        let numbers = (group * limits::ATTACHED_POLICIES..).take(limits::ATTACHED_POLICIES);
        let managed = numbers.map(|number| (format!("full{number}"), identity(number, limits::MANAGED_POLICY_CHARS)));
        Group {
            name: format!("full{group}"),
            inline: identity(group, limits::GROUP_INLINE_CHARS),
            managed: managed.collect(),
        }
    })
}

/// Returns an identity policy that allows nothing. The last digit of `number` selects what it has many of: actions (0),
/// resources (1), conditions (2) or statements.
pub fn identity(number: usize, chars: usize) -> String {
    match number % 10 {
        0 => fill(chars, r#"{"Effect":"Allow","Resource":"*","Action":[@]}"#, |at| format!(r#""kms:{number}x{at}*""#)),
        1 => fill(chars, r#"{"Effect":"Allow","Action":"*","Resource":[@]}"#, |at| {
            format!(r#""arn:aws:*:::{number}x{at}""#)
        }),
        2 => {
            let statement = r#"{"Effect":"Allow","Action":"*","Resource":"*","Condition":{"StringLike":{@}}}"#;
            fill(chars, statement, |at| format!(r#""iam:{number}x{at}":"""#))
        }
        _ => fill(chars, "@", |at| conditional("", number * 1_000 + at)),
    }
}

/// Returns a policy for a secret or key that allows [`ACCOUNT`] everything.
pub fn resource(chars: usize) -> String {
    let principal = format!(r#""Principal":{{"AWS":"{ACCOUNT}"}},"#);
    let statements = format!(r#"@,{{"Effect":"Allow",{principal}"Action":"*","Resource":"*"}}"#);
    fill(chars, &statements, |at| conditional(&principal, at))
}

/// Returns a trust policy that consists half of identity providers and half of conditions.
pub fn trust(chars: usize) -> String {
    let providers = vec![r#""a""#; chars / 8].join(",");
    let statement = format!(
        r#"{{"Effect":"Allow","Action":"sts:*","Principal":{{"Federated":[{providers}]}},"Condition":{{"StringLike":{{@}}}}}}"#
    );
    fill(chars, &statement, |at| format!(r#""b:{at}":"*""#))
}

fn conditional(principal: &str, number: usize) -> String {
    let effect = ["Allow", "Deny"][number % 2];
    let condition = format!(r#"{{"StringLike":{{"iam:a":"{number}"}}}}"#);
    format!(r#"{{"Effect":"{effect}",{principal}"Action":"*","Resource":"*","Condition":{condition}}}"#)
}

/// Builds a document from `statements`, in which `@` stands for as many items as fit.
fn fill(chars: usize, statements: &str, item: impl Fn(usize) -> String) -> String {
    let document = format!(r#"{{"Version":"2012-10-17","Statement":[{statements}]}}"#);
    let mut length = document.len();
    let items = (0..).map(item).take_while(|item| {
        length += item.len() + 1;
        length <= chars
    });
    document.replace('@', &items.collect::<Vec<_>>().join(","))
}
