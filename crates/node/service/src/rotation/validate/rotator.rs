//! Parsing of the rotator configuration that an administrator supplies.

use std::time::Duration;

use rotators::{Config, Database, Kind, RotatorAllowlist};
use types::{ApiError, ErrorCode, GeneratedFormat, TlsMode, limits};

use crate::rotation::messages::{BuiltInInput, GeneratorInput, RotatorInput};

const NO_KIND: &str = "A rotator requires exactly one of built_in, lambda_url, grpc_url, generator and worker.";
const NO_TLS_MODE: &str = "A TLS mode applies only to built-in database rotators. For a function or service, the URL determines whether TLS is used.";

/// Parses a rotator's configuration. It does not check that the configuration is usable.
pub(crate) fn rotator(input: RotatorInput) -> Result<Config, ApiError> {
    let invalid = |message| Err(ApiError::new(ErrorCode::InvalidParameter, message));
    let tls_mode = input.tls_mode.as_deref().map(tls_mode).transpose()?;
    let kinds = [
        input.built_in.map(|input| built_in(input, tls_mode)).transpose()?,
        input.lambda_url.map(|url| Kind::Lambda { url }),
        input.grpc_url.map(|url| Kind::Grpc { url }),
        input.generator.map(generator).transpose()?,
        input.worker.map(|identity| Kind::Worker { identity }),
    ];
    let mut kinds = kinds.into_iter().flatten();
    let (Some(kind), None) = (kinds.next(), kinds.next()) else { return invalid(NO_KIND) };
    if tls_mode.is_some() && !matches!(kind, Kind::BuiltIn { .. }) {
        return invalid(NO_TLS_MODE);
    }
    let timeout = match input.timeout_ms.unwrap_or_default() {
        0 => limits::DEFAULT_ROTATION_STEP,
        milliseconds => Duration::from_millis(milliseconds.cast_unsigned()),
    };
    let at_once = match input.at_once.unwrap_or_default() {
        0 => default_concurrency(&kind),
        steps => u32::try_from(steps).unwrap_or(u32::MAX),
    };
    Ok(Config { kind, ca: input.ca, timeout, at_once })
}

fn built_in(input: BuiltInInput, tls_mode: Option<TlsMode>) -> Result<Kind, ApiError> {
    let database = match input.database.as_deref() {
        Some("postgres") => Database::Postgres,
        Some("mysql") => Database::MySql,
        Some("mongodb") => Database::MongoDb,
        Some("redis") => Database::Redis,
        _ => {
            return Err(ApiError::validation(
                "The database of a built-in rotator must be postgres, mysql, mongodb or redis.",
            ));
        }
    };
    let reach = RotatorAllowlist {
        hosts: input.allow_hosts.unwrap_or_default(),
        cidrs: input.allow_cidrs.unwrap_or_default(),
        users: input.allow_users.unwrap_or_default(),
        master_secrets: input.master_secrets.unwrap_or_default(),
    };
    Ok(Kind::BuiltIn { database, reach, tls_mode })
}

fn generator(input: GeneratorInput) -> Result<Kind, ApiError> {
    let format = input.format.as_deref().and_then(GeneratedFormat::from_name);
    let format = format.ok_or_else(|| ApiError::validation("The format must be password, hex, base64 or ed25519."))?;
    let length = input.length.map(|length| u32::try_from(length).unwrap_or(u32::MAX));
    Ok(Kind::Generator { format, length, key: input.key })
}

/// Returns the default concurrency. The Lambda runtime interface emulator handles only one invocation at a time.
const fn default_concurrency(kind: &Kind) -> u32 {
    match kind {
        Kind::Lambda { .. } => 1,
        _ => limits::DEFAULT_ROTATOR_CONCURRENCY,
    }
}

fn tls_mode(name: &str) -> Result<TlsMode, ApiError> {
    let unknown = || ApiError::validation("The TLS mode must be disable, prefer, require, verify-ca or verify-full.");
    TlsMode::from_name(name).ok_or_else(unknown)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(text: &str) -> Option<Vec<String>> {
        Some(vec![text.to_owned()])
    }

    fn postgres() -> RotatorInput {
        let built_in = BuiltInInput {
            database: Some("postgres".to_owned()),
            allow_hosts: texts("db"),
            allow_cidrs: texts("10.0.0.0/8"),
            allow_users: texts("app"),
            master_secrets: texts("arn:m"),
        };
        RotatorInput { built_in: Some(built_in), ..RotatorInput::default() }
    }

    #[test]
    fn rotator_config_preserves_allowlists() {
        let input = RotatorInput {
            ca: Some("PEM".to_owned()),
            timeout_ms: Some(9_000),
            at_once: Some(3),
            tls_mode: Some("verify-ca".to_owned()),
            ..postgres()
        };
        let one = |text: &str| vec![text.to_owned()];
        let reach = RotatorAllowlist {
            hosts: one("db"),
            cidrs: one("10.0.0.0/8"),
            users: one("app"),
            master_secrets: one("arn:m"),
        };
        let kind = Kind::BuiltIn { database: Database::Postgres, reach, tls_mode: Some(TlsMode::VerifyCa) };
        let config = Config { kind, ca: Some("PEM".to_owned()), timeout: Duration::from_secs(9), at_once: 3 };
        assert_eq!(rotator(input).unwrap(), config);
    }

    #[test]
    fn defaults_apply_and_kind_is_required() {
        let url = || Some("http://f:8080".to_owned());
        let lambda = || RotatorInput { lambda_url: url(), ..RotatorInput::default() };
        let kind = Kind::Lambda { url: "http://f:8080".to_owned() };
        let config = Config { kind, ca: None, timeout: limits::DEFAULT_ROTATION_STEP, at_once: 1 };
        assert_eq!(rotator(lambda()).unwrap(), config);
        let rejected = [
            RotatorInput::default(),
            RotatorInput { grpc_url: url(), ..lambda() },
            RotatorInput { lambda_url: url(), ..postgres() },
            RotatorInput { tls_mode: Some("require".to_owned()), ..lambda() },
        ];
        for input in rejected {
            assert_eq!(rotator(input).unwrap_err().code, ErrorCode::InvalidParameter);
        }
    }
}
