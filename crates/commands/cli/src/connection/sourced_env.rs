//! Reads the `env` file that this shell has sourced, which is next to the CA file.

use zeroize::Zeroizing;

use super::aws::ACCESS_KEY_ID;
use super::{CA, ENDPOINTS, Environment};
use crate::operator_dir::OperatorDir;

/// A copy of `CONCLAVE_ENDPOINTS` that `env` exports. The two differ once the user has chosen other endpoints.
pub const SOURCED_ENDPOINTS: &str = "_CONCLAVE_SOURCED_ENDPOINTS";

/// Returns `CONCLAVE_ENDPOINTS` or, if that came from `env`, the endpoints that the file lists now.
pub(super) fn endpoints(environment: Environment<'_>) -> Option<String> {
    let exported = environment.text(ENDPOINTS)?;
    if environment.text(SOURCED_ENDPOINTS).as_ref() != Some(&exported) {
        return Some(exported);
    }
    // Users do not edit the copy, so it contains no shell syntax.
    Some(read(SOURCED_ENDPOINTS, environment).unwrap_or(exported))
}

/// Returns whether the access key in the environment is the cluster's.
pub(crate) fn has_set_access_key(environment: Environment<'_>) -> bool {
    // Outside an operator directory, a file of that name may hold any key.
    OperatorDir::containing(environment.path(CA).as_deref()).is_some()
        && environment.text(ACCESS_KEY_ID).is_some_and(|id| read(ACCESS_KEY_ID, environment) == Some(id))
}

/// Returns the value of an exported variable. The value must not contain a quote.
pub fn value<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    let line = text.lines().find_map(|line| line.strip_prefix("export ")?.strip_prefix(name)?.strip_prefix('='))?;
    Some(line.trim().trim_matches(['\'', '"']))
}

/// Returns `None` if the file is unavailable, for example because the operator directory has been locked away.
fn read(name: &str, environment: Environment<'_>) -> Option<String> {
    let text = Zeroizing::new(files::read_text(&environment.path(CA)?.with_file_name("env")).ok()?);
    value(&text, name).map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::connection::aws::{CA_BUNDLE, S3Settings, SECRET_ACCESS_KEY};
    use crate::connection::tests::Home;

    fn after_sourcing<T>(variables: &[(&'static str, &str)], act: impl FnOnce(Environment<'_>) -> T) -> T {
        let operator = Home::new(&[]);
        operator.file("env", &format!("export {ACCESS_KEY_ID}=AKIAROOT\nexport {SOURCED_ENDPOINTS}=n2:1,n3:1\n"));
        operator.file("cluster.json", "");
        let ca = operator.dir.path().join("ca.pem").display().to_string();
        let sourced = [
            (CA, ca.as_str()),
            (CA_BUNDLE, &ca),
            (ENDPOINTS, "n1:1"),
            (SOURCED_ENDPOINTS, "n1:1"),
            (ACCESS_KEY_ID, "AKIAROOT"),
            (SECRET_ACCESS_KEY, "s"),
        ];
        Home::new(&[&sourced, variables].concat()).with(act)
    }

    #[test]
    fn endpoints_follow_the_file_unless_overridden() {
        assert_eq!(after_sourcing(&[], endpoints).unwrap(), "n2:1,n3:1");
        assert_eq!(after_sourcing(&[(ENDPOINTS, "drill:1")], endpoints).unwrap(), "drill:1");
        assert_eq!(after_sourcing(&[(CA, "/unmounted/ca.pem")], endpoints).unwrap(), "n1:1");
    }

    #[test]
    fn clusters_key_and_ca_are_not_used_for_s3() {
        let read = |environment: Environment<'_>| S3Settings::read(None, environment).unwrap();
        let store = after_sourcing(&[], read);
        assert!(store.access_key.is_none() && store.ca.is_none());
        assert_eq!(after_sourcing(&[(ACCESS_KEY_ID, "AKIASTORE")], read).access_key.unwrap().id, "AKIASTORE");
    }
}
