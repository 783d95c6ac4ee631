//! The words in a user agent by which a client describes itself as a consumer of secrets.
//!
//! The client chooses them, so they only ever describe requests of its own principal.

/// Precedes an [`Instance`].
pub const INSTANCE_PREFIX: &str = "instance/";
/// Marks a read of a secret that the client also watches. The watch reports which version it holds.
pub const WATCHING: &str = "watching";
/// Marks the requests of a rotator's worker, which reads values only to replace them.
pub const ROTATING: &str = "rotating";
/// The longest host name that DNS allows.
pub const HOST_CHARS: usize = 253;
const RANDOM_CHARS: usize = 32;

/// One client in one process, written as `HOST:PID:RANDOM`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Instance<'a> {
    pub id: &'a str,
    pub host: &'a str,
    pub pid: u32,
}

impl<'a> Instance<'a> {
    /// Returns the instance that a user agent names, if it is well-formed.
    pub fn in_user_agent(user_agent: &'a str) -> Option<Self> {
        user_agent.split_ascii_whitespace().find_map(|word| Self::parse(word.strip_prefix(INSTANCE_PREFIX)?))
    }

    pub fn parse(id: &'a str) -> Option<Self> {
        let (host, rest) = id.split_once(':')?;
        let (pid, random) = rest.split_once(':')?;
        let is_valid = |text: &str, max: usize| (1..=max).contains(&text.len()) && text.chars().all(is_host_char);
        let is_pid = pid.len() <= 10;
        (is_valid(host, HOST_CHARS) && is_pid && is_valid(random, RANDOM_CHARS)).then_some(Self {
            id,
            host,
            pid: pid.parse().ok()?,
        })
    }
}

/// Returns whether a character may appear in an instance's host name. A client replaces any other.
pub const fn is_host_char(character: char) -> bool {
    character.is_ascii_alphanumeric() || matches!(character, '.' | '-' | '_')
}

pub fn has_word(user_agent: &str, word: &str) -> bool {
    user_agent.split_ascii_whitespace().any(|found| found == word)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn instance_is_found_among_other_words() {
        let user_agent = "conclave-go/0.8.0 instance/pod-7.shop:41:a1b2 watching grpc-go/1.80";
        let expected = Instance { id: "pod-7.shop:41:a1b2", host: "pod-7.shop", pid: 41 };
        assert_eq!(Instance::in_user_agent(user_agent), Some(expected));
        assert!(has_word(user_agent, WATCHING));
        assert!(!has_word("birdwatching/1.0", WATCHING));
    }

    #[test]
    fn malformed_instance_is_ignored() {
        let long_host = format!("{}:1:a", "h".repeat(HOST_CHARS + 1));
        for id in ["", "host", "host:1", ":1:a", "host:x:a", "host:1:", "host:1:a:b", "=cmd():1:a", &long_host] {
            assert_eq!(Instance::parse(id), None, "{id}");
        }
    }
}
