//! Derives environment variables from secrets.

use std::collections::HashMap;
use std::fmt;

use anyhow::{Context, anyhow, bail, ensure};
use client::SecretValue;
use env_file::name::{self, System};
use zeroize::Zeroizing;

use crate::fetch::relative_name;
use crate::json::{self, JsonObject};

/// An environment variable.
#[derive(Clone, PartialEq, Eq)]
pub struct Variable {
    /// The variable's name.
    pub name: String,
    /// The value, which contains no NUL character.
    pub value: Zeroizing<String>,
    /// Where the value comes from, for messages.
    pub origin: String,
}

impl Variable {
    /// Creates a variable with a name that the user chose, from a secret's whole value or one of its keys.
    pub fn named(name: &str, secret: &str, value: &SecretValue, key: Option<&str>) -> anyhow::Result<Self> {
        let text = text(secret, value)?;
        match key {
            Some(key) => Self::from_field(name.to_owned(), secret, key, json::field(secret, text, key)?),
            None => Self::new(name.to_owned(), Zeroizing::new(text.to_owned()), secret.to_owned()),
        }
    }

    fn from_field(name: String, secret: &str, key: &str, field: json::Field<'_>) -> anyhow::Result<Self> {
        let origin = format!("{secret}#{}", key.escape_debug());
        Self::new(name, field.text().with_context(|| format!("cannot read {origin}"))?, origin)
    }

    fn new(name: String, value: Zeroizing<String>, origin: String) -> anyhow::Result<Self> {
        ensure!(!value.contains('\0'), "{origin} contains a NUL character, which an environment variable cannot hold");
        Ok(Self { name, value, origin })
    }
}

impl fmt::Debug for Variable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Variable").field("name", &self.name).finish_non_exhaustive()
    }
}

/// How variable names are derived from the names and keys of secrets. Check the results with [`Naming::check`].
#[derive(Clone, Debug, Default)]
pub struct Naming {
    /// Text to put before each name.
    pub prefix: String,
    /// Whether to normalize keys that would otherwise be used as they are.
    pub upper: bool,
    /// Names that may be derived although they control which code a program runs.
    pub allowed: Vec<String>,
    /// The system that will use the variables.
    pub system: System,
}

impl Naming {
    /// Returns one variable per key of a JSON object. Any other value is named after the last segment of the secret's
    /// name.
    pub fn of_secret(&self, secret: &str, value: &SecretValue) -> anyhow::Result<Vec<Variable>> {
        self.derive(secret, "", value)
    }

    /// Returns the variables for all secrets in a path. They start with the secret's name below the path: in `prod/`,
    /// the key `host` of `prod/db` becomes `DB_HOST`.
    pub fn of_path<'s>(
        &self,
        path: &str,
        secrets: impl IntoIterator<Item = (&'s str, &'s SecretValue)>,
    ) -> anyhow::Result<Vec<Variable>> {
        let mut variables = Vec::new();
        for (secret, value) in secrets {
            variables.extend(self.derive(secret, relative_name(path, secret).unwrap_or(secret), value)?);
        }
        Ok(variables)
    }

    fn derive(&self, secret: &str, stem: &str, value: &SecretValue) -> anyhow::Result<Vec<Variable>> {
        let object = JsonObject::detect(text(secret, value)?).map_err(|error| {
            anyhow!(
                "cannot read {secret}: {error}. If it is plain text, pass it with `conclave run --env VAR={secret}`"
            )
        })?;
        let Some(object) = object else {
            let stem = if stem.is_empty() { secret.rsplit('/').next().unwrap_or(secret) } else { stem };
            let name = format!("{}{}", self.prefix, name::normalize(stem));
            return Ok(vec![Variable::named(&name, secret, value, None)?]);
        };
        let name = |key: &str| match (stem, self.upper) {
            ("", false) => format!("{}{key}", self.prefix),
            ("", true) => format!("{}{}", self.prefix, name::normalize(key)),
            _ => format!("{}{}_{}", self.prefix, name::normalize(stem), name::normalize(key)),
        };
        object.fields().map(|(key, field)| Variable::from_field(name(key), secret, key, field)).collect()
    }

    /// Checks variables whose names were chosen by whoever wrote the secrets.
    ///
    /// # Errors
    /// Fails if a name is dangerous, invalid or repeated.
    pub fn check(&self, variables: &[Variable]) -> anyhow::Result<()> {
        let dangerous =
            variables.iter().filter(|it| name::is_dangerous(&it.name, self.system) && !self.allows(&it.name));
        let dangerous: Vec<String> =
            dangerous.map(|it| format!("{} (from {})", it.name.escape_debug(), it.origin)).collect();
        ensure!(
            dangerous.is_empty(),
            "refusing to set {}: such variables can control which code a program runs. If you trust everyone who can \
             write the secret, pass --allow-variable NAME for each; otherwise rename all variables with --env-prefix",
            dangerous.join(", ")
        );
        let mut origins = HashMap::new();
        for Variable { name, origin, .. } in variables {
            ensure!(
                name::is_valid(name),
                "{name:?} (from {origin}) is not a valid variable name: --upper replaces punctuation, and --env-prefix \
                 avoids a leading digit"
            );
            if let Some(earlier) = origins.insert(self.system.variable_key(name), origin) {
                bail!("both {earlier} and {origin} would set the variable {name}");
            }
        }
        Ok(())
    }

    /// Returns whether the user lets secrets set the variable.
    pub fn allows(&self, name: &str) -> bool {
        self.allowed.iter().any(|allowed| self.system.is_same_variable(allowed, name))
    }
}

/// Returns a warning for each derived variable that lets the secret's writers redirect a program's connections.
pub fn traffic_warnings<'a>(variables: impl IntoIterator<Item = &'a Variable>, system: System) -> Vec<String> {
    let warning = |Variable { name, origin, .. }: &Variable| {
        format!(
            "{name} is set from {origin}, so anyone who can write that secret can redirect or intercept connections"
        )
    };
    variables.into_iter().filter(|variable| name::redirects_traffic(&variable.name, system)).map(warning).collect()
}

/// Returns a warning if a secret holds a dotenv file as text, whose lines do not become variables.
pub fn dotenv_warning(secret: &str, value: &SecretValue) -> Option<String> {
    value.expose_str().is_some_and(env_file::looks_like_dotenv).then(|| {
        let quoted = types::shell::quoted(secret);
        format!(
            "the value of {secret} looks like a dotenv file, but a program gets all of it as one variable. To convert it: \
             conclave secret get {quoted} | conclave import env - --to {quoted} --on-conflict update"
        )
    })
}

/// Returns the text of a secret, or an error if it is binary.
pub fn text<'v>(secret: &str, value: &'v SecretValue) -> anyhow::Result<&'v str> {
    value.expose_str().with_context(|| {
        let quoted = types::shell::quoted(secret);
        format!("{secret} is binary: write it to a file with `conclave secret get {quoted} > FILE`")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn derive(naming: &Naming, path: &str, secrets: &[(&str, &str)]) -> Result<Vec<String>, String> {
        let values: Vec<SecretValue> = secrets.iter().map(|(_, value)| SecretValue::string(*value)).collect();
        let variables = naming.of_path(path, secrets.iter().map(|(name, _)| *name).zip(&values));
        let variables = variables.and_then(|variables| naming.check(&variables).map(|()| variables));
        let variables = variables.map_err(|error| format!("{error:#}"))?;
        Ok(variables.iter().map(|variable| format!("{}={}", variable.name, *variable.value)).collect())
    }

    #[test]
    fn names_come_from_paths_and_keys() {
        let secrets = [("p/api-key", "k"), ("p/db", r#"{"host":"h","rate":1.10,"tls":{"a":true}}"#)];
        let expected = ["API_KEY=k", "DB_HOST=h", "DB_RATE=1.10", r#"DB_TLS={"a":true}"#];
        assert_eq!(derive(&Naming::default(), "p/", &secrets).unwrap(), expected);
        assert_eq!(derive(&Naming::default(), "p/db", &secrets[1..]).unwrap()[0], "host=h");
        assert_eq!(derive(&Naming::default(), "p/api-key", &secrets[..1]).unwrap(), ["API_KEY=k"]);
        let naming = Naming { prefix: "X_".to_owned(), upper: true, ..Naming::default() };
        assert_eq!(derive(&naming, "s", &[("s", r#"{"path":"p","a-b":""}"#)]).unwrap(), ["X_PATH=p", "X_A_B="]);
    }

    #[test]
    fn only_the_allowed_dangerous_names_are_accepted() {
        let naming = Naming { allowed: vec!["GIT_TOKEN".to_owned()], ..Naming::default() };
        assert_eq!(derive(&naming, "s", &[("s", r#"{"GIT_TOKEN":"t"}"#)]).unwrap(), ["GIT_TOKEN=t"]);
        assert!(derive(&naming, "s", &[("s", r#"{"GIT_SSH":"t"}"#)]).unwrap_err().contains("--allow-variable"));
    }

    #[test]
    fn windows_compares_names_without_case() {
        let naming = Naming { allowed: vec!["GIT_TOKEN".to_owned()], system: System::Windows, ..Naming::default() };
        let result = |json| derive(&naming, "s", &[("s", json)]);
        assert_eq!(result(r#"{"git_token":"t"}"#).unwrap(), ["git_token=t"]);
        assert!(result(r#"{"Path":"t"}"#).unwrap_err().contains("refusing to set Path"));
        assert!(result(r#"{"key":"1","KEY":"2"}"#).unwrap_err().contains("would set the variable"));
    }

    #[test]
    fn unusable_secrets_are_errors_without_the_value() {
        for (secrets, message) in [
            (&[("p/ld", r#"{"preload":"hunter2"}"#)][..], "refusing to set LD_PRELOAD"),
            (&[("p/path", "hunter2")], "refusing to set PATH"),
            (&[("p/a-b", "hunter2"), ("p/a", r#"{"b":1}"#)], "both p/a-b and p/a#b"),
            (&[("p", r#"{"a=b":"hunter2"}"#)], "not a valid variable name"),
            (&[("p", r#"{"a":"hunter2\u0000"}"#)], "NUL"),
            (&[("p", r#"{"a":"hunter2",}"#)], "invalid JSON on line 1"),
        ] {
            let error = derive(&Naming::default(), "p", secrets).unwrap_err();
            assert!(error.contains(message) && !error.contains("hunter2"), "{error}");
        }
        assert!(Naming::default().of_secret("p", &SecretValue::binary(*b"a")).is_err());
    }
}
