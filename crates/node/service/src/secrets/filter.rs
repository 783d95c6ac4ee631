//! Filters for secret listings. A secret must match every filter. Within a filter, it must match at least one positive
//! value, if there are any, and no negated value.
//!
//! Filters are compiled once per request. A secret's attributes are tokenized once for all filters, and each word is
//! looked up in the sorted search terms. The cost per secret therefore grows with the size of the secret, but barely
//! depends on the size of the filters.

use state::Secret;
use types::{ApiError, Region, limits};

use super::validate::{Filter, FilterKey, FilterValue};
use crate::pipeline::budget::RequestBudget;

/// Cost in steps of comparing one attribute with one prefix.
const STEPS_PER_PREFIX: u64 = 4;
/// Cost in steps of tokenizing one byte of an attribute.
const STEPS_PER_BYTE: u64 = 8;
/// Cost in steps of comparing a word with a search term.
const STEPS_PER_COMPARISON: u64 = 6;

/// A listing's filters, compiled for matching against many secrets.
pub(super) struct Filters<'r>(Vec<CompiledFilter<'r>>);

struct CompiledFilter<'r> {
    key: FilterKey,
    /// Positive values. At least one must match, unless there are none.
    wanted: Vec<SearchValue<'r>>,
    /// Negated values. None may match.
    unwanted: Vec<SearchValue<'r>>,
}

struct SearchValue<'r> {
    text: &'r str,
    words: SearchTerms,
}

impl<'r> Filters<'r> {
    pub(super) fn new(filters: &'r [Filter]) -> Self {
        let mut prepared: Vec<_> = filters.iter().map(CompiledFilter::new).collect();
        // Run cheap filters first, so that the secrets they exclude are never tokenized.
        prepared.sort_by_key(|filter| filter.searches_words());
        Self(prepared)
    }

    /// Returns whether the secret matches every filter. `primary` is the secret's primary region, if it is replicated.
    ///
    /// # Errors
    /// Propagates errors from [`RequestBudget::yield_if_needed`].
    pub(super) async fn match_secret(
        &self,
        secret: &Secret,
        primary: Option<&Region>,
        work: &RequestBudget,
    ) -> Result<bool, ApiError> {
        let mut attributes = Attributes::of(secret);
        for filter in &self.0 {
            if !filter.matches(&mut attributes, primary, work).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

impl<'r> CompiledFilter<'r> {
    fn new(filter: &'r Filter) -> Self {
        let sought = |value: &'r FilterValue| {
            let words = if searches_words(filter.key) { SearchTerms::of(&value.text) } else { SearchTerms::default() };
            SearchValue { text: &value.text, words }
        };
        let (unwanted, wanted): (Vec<_>, Vec<_>) = filter.values.iter().partition(|value| value.negated);
        Self {
            key: filter.key,
            wanted: wanted.into_iter().map(sought).collect(),
            unwanted: unwanted.into_iter().map(sought).collect(),
        }
    }

    fn searches_words(&self) -> bool {
        searches_words(self.key)
    }

    async fn matches(
        &self,
        secret: &mut Attributes<'_>,
        primary: Option<&Region>,
        work: &RequestBudget,
    ) -> Result<bool, ApiError> {
        let mut has_wanted = self.wanted.is_empty();
        for sought in &self.wanted {
            if self.matches_value(sought, secret, primary, work).await? {
                has_wanted = true;
                break;
            }
        }
        if !has_wanted {
            return Ok(false);
        }
        for sought in &self.unwanted {
            if self.matches_value(sought, secret, primary, work).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Returns whether the filtered attribute matches one filter value.
    async fn matches_value(
        &self,
        sought: &SearchValue<'_>,
        attributes: &mut Attributes<'_>,
        primary: Option<&Region>,
        work: &RequestBudget,
    ) -> Result<bool, ApiError> {
        if self.searches_words() {
            return sought.words.match_any_attribute(attributes, self.key, work).await;
        }
        let secret = attributes.secret;
        let tags = || secret.tags.iter().flatten();
        work.steps.take(STEPS_PER_PREFIX * (1 + tags().count() as u64));
        Ok(match self.key {
            FilterKey::Name => secret.name.as_str().starts_with(sought.text),
            FilterKey::TagKey => tags().any(|tag| tag.key.starts_with(sought.text)),
            FilterKey::TagValue => tags().any(|tag| tag.value.starts_with(sought.text)),
            FilterKey::PrimaryRegion => primary.is_some_and(|region| region.as_str().starts_with(sought.text)),
            // No secret has an owning service.
            FilterKey::OwningService | FilterKey::Description | FilterKey::All => false,
        })
    }
}

/// A secret, with a cache of the attributes tokenized so far.
struct Attributes<'s> {
    secret: &'s Secret,
    words: Vec<Vec<&'s str>>,
}

impl<'s> Attributes<'s> {
    const fn of(secret: &'s Secret) -> Self {
        Self { secret, words: Vec::new() }
    }

    /// Returns the attribute at an index. The order is description, name, then each tag's key and value.
    fn text(&self, index: usize) -> Option<&'s str> {
        match index.checked_sub(2) {
            None if index == 0 => Some(self.secret.description.as_deref().unwrap_or_default()),
            None => Some(self.secret.name.as_str()),
            Some(index) => {
                let tag = self.secret.tags.as_ref()?.get(index / 2)?;
                Some(if index % 2 == 0 { &tag.key } else { &tag.value })
            }
        }
    }

    /// Returns the words of the attribute at an index, if there is one. Callers must visit indices in ascending order,
    /// without gaps.
    fn words(&mut self, index: usize, work: &RequestBudget) -> Option<&[&'s str]> {
        if index == self.words.len() {
            let text = self.text(index)?;
            work.steps.take(STEPS_PER_BYTE * (text.len() as u64 + 1));
            self.words.push(words(text).collect());
        }
        self.words.get(index).map(Vec::as_slice)
    }
}

const fn searches_words(key: FilterKey) -> bool {
    matches!(key, FilterKey::Description | FilterKey::All)
}

/// Returns the name prefix that all matches share, if the filters require one.
pub(super) fn name_prefix(filters: &[Filter]) -> Option<&str> {
    filters.iter().find_map(|filter| match (filter.key, filter.values.as_slice()) {
        (FilterKey::Name, [FilterValue { negated: false, text }]) => Some(text.as_str()),
        _ => None,
    })
}

/// Search terms, lowercased and sorted. No term is a prefix of another, because a text that matches the longer term
/// matches both.
#[derive(Default)]
struct SearchTerms(Vec<Vec<u8>>);

/// Bit set of matched search terms. A filter value cannot have more words than characters.
type MatchedTerms = [u64; limits::FILTER_VALUE_CHARS.div_ceil(64)];

impl SearchTerms {
    fn of(text: &str) -> Self {
        let mut words: Vec<_> = words(text).map(|word| word.as_bytes().to_ascii_lowercase()).collect();
        words.sort_unstable();
        let mut distinct: Vec<Vec<u8>> = Vec::with_capacity(words.len());
        for word in words {
            // After sorting, a prefix comes directly before a word that extends it.
            if distinct.last().is_some_and(|last| word.starts_with(last)) {
                distinct.pop();
            }
            distinct.push(word);
        }
        Self(distinct)
    }

    /// Returns whether any single attribute that the filter covers matches all search terms.
    async fn match_any_attribute(
        &self,
        attributes: &mut Attributes<'_>,
        key: FilterKey,
        work: &RequestBudget,
    ) -> Result<bool, ApiError> {
        let searched = if key == FilterKey::Description { 1 } else { usize::MAX };
        for index in 0..searched {
            let Some(words) = attributes.words(index, work) else { break };
            work.steps.take(self.steps(words.len()));
            work.yield_if_needed().await?;
            if self.match_words(words) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns the cost in steps of looking up `words` words.
    fn steps(&self, words: usize) -> u64 {
        let comparisons = 1 + u64::from((self.0.len() + 1).ilog2());
        STEPS_PER_COMPARISON * comparisons * (words as u64 + 1)
    }

    /// Returns whether every search term is a case-insensitive prefix of one of `words`. An empty set of terms matches
    /// nothing.
    fn match_words(&self, words: &[&str]) -> bool {
        let mut found = MatchedTerms::default();
        let mut missing = self.0.len();
        for position in words.iter().filter_map(|word| self.prefix_index(word)) {
            let Some(bits) = found.get_mut(position / 64) else { continue };
            let bit = 1 << (position % 64);
            if *bits & bit == 0 {
                *bits |= bit;
                missing -= 1;
            }
            if missing == 0 {
                return true;
            }
        }
        false
    }

    /// Returns the index of the search term that is a prefix of `word`. The only candidate is the last term that does
    /// not sort after `word`, because anything that sorts between a prefix and its extension has that prefix too.
    fn prefix_index(&self, word: &str) -> Option<usize> {
        let small = || word.bytes().map(|byte| byte.to_ascii_lowercase());
        let behind = self.0.partition_point(|sought| sought.iter().copied().le(small()));
        let position = behind.checked_sub(1)?;
        let sought = self.0.get(position)?;
        let begins = word.as_bytes().get(..sought.len()).is_some_and(|start| start.eq_ignore_ascii_case(sought));
        begins.then_some(position)
    }
}

/// Splits a text into words as AWS does: at whitespace, at special characters, and wherever [`begins_word`] finds a
/// boundary.
fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(is_separator).flat_map(split_camel_case).filter(|word| !word.is_empty())
}

fn is_separator(c: char) -> bool {
    c.is_whitespace() || "/-_+=.@".contains(c)
}

fn split_camel_case(word: &str) -> impl Iterator<Item = &str> {
    let mut rest = word;
    std::iter::from_fn(move || {
        if rest.is_empty() {
            return None;
        }
        let after = rest.chars().skip(2).map(Some).chain([None]);
        let mut places = rest.chars().zip(rest.char_indices().skip(1)).zip(after);
        let boundary = places.find_map(|((before, (at, c)), after)| begins_word(before, c, after).then_some(at));
        let (hump, tail) = rest.split_at(boundary.unwrap_or(rest.len()));
        rest = tail;
        Some(hump)
    })
}

/// Returns whether a word starts at `c`: an uppercase letter next to a lowercase one, or a digit after a letter.
/// `SecretFTag` splits into Secret, F and Tag, and `COMPANYthings` into COMPAN and Ythings.
fn begins_word(before: char, c: char, after: Option<char>) -> bool {
    let is_beside_small = before.is_lowercase() || after.is_some_and(char::is_lowercase);
    c.is_uppercase() && is_beside_small || c.is_ascii_digit() && before.is_alphabetic()
}

#[cfg(test)]
mod tests {
    use types::{Namespace, Region, SecretArn, SecretName, Tag, Timestamp, VersionId};

    use futures_util::FutureExt;
    use proptest::prelude::*;

    use super::*;

    /// Evaluates the filters within one time slice.
    fn matches_all(filters: &[Filter], secret: &Secret, primary: Option<&Region>) -> bool {
        let work = RequestBudget::until(std::time::Instant::now());
        let matched = Filters::new(filters).match_secret(secret, primary, &work).now_or_never();
        matched.expect("one turn").unwrap()
    }

    fn secret(name: &str, description: Option<&str>, tags: &[(&str, &str)]) -> Secret {
        let namespace =
            Namespace { account: "123456789012".parse().unwrap(), region: Region::parse("us-east-1").unwrap() };
        let name = SecretName::parse(name).unwrap();
        let details = state::SecretDetails {
            description: description.map(Into::into),
            tags: Some(tags.iter().map(|(k, v)| Tag { key: (*k).into(), value: (*v).into() }).collect()),
            ..state::SecretDetails::default()
        };
        Secret {
            uid: state::SecretUid(1),
            arn: SecretArn::new(&namespace, &name, "a1b2c3"),
            namespace,
            name,
            create_token: VersionId::parse(&"t".repeat(32)).unwrap(),
            details: details.into_shared(),
            created: Timestamp::ZERO,
            last_changed: Timestamp::ZERO,
            last_accessed: None,
            rotation: None,
            versions: state::Versions::default(),
            labels: state::Labels::default(),
            next_part: 0,
            changed_at: 0,
            value_changed_at: 0,
        }
    }

    fn filter(key: FilterKey, values: &[&str]) -> Filter {
        let parse = |text: &&str| match text.strip_prefix('!') {
            Some(rest) => FilterValue { negated: true, text: rest.to_owned() },
            None => FilterValue { negated: false, text: (*text).to_owned() },
        };
        Filter { key, values: values.iter().map(parse).collect() }
    }

    #[test]
    fn names_and_tags_match_case_sensitive_prefix() {
        use FilterKey::{Name, TagKey, TagValue};
        let secret = secret("/testing2", None, &[("Env", "prod"), ("team", "Core")]);
        let cases: &[(FilterKey, &[&str], bool)] = &[
            (Name, &["/"], true),
            (Name, &["/testing2"], true),
            (Name, &["/testing22"], false),
            (Name, &["/Testing"], false),
            (Name, &["testing"], false),
            (Name, &["testing1 one"], false),
            (Name, &[""], true),
            (Name, &["!/"], false),
            (Name, &["!a"], true),
            (Name, &["x", "!y"], false),
            (Name, &["/", "!y"], true),
            (Name, &["/", "!/t"], false),
            (Name, &["!x", "!/"], false),
            (TagKey, &["En"], true),
            (TagKey, &["en"], false),
            (TagValue, &["Co"], true),
            (TagValue, &["ore"], false),
            (TagKey, &["nope", "te"], true),
            (TagKey, &["!te"], false),
        ];
        for (key, values, expected) in cases {
            assert_eq!(matches_all(&[filter(*key, values)], &secret, None), *expected, "{key:?} {values:?}");
        }
    }

    #[test]
    fn key_and_value_may_match_different_tags() {
        let secret = secret("s", None, &[("a", "1"), ("b", "2")]);
        let both = |key, value| [filter(FilterKey::TagKey, &[key]), filter(FilterKey::TagValue, &[value])];
        assert!(matches_all(&both("a", "2"), &secret, None));
        assert!(!matches_all(&both("a", "3"), &secret, None));
    }

    #[test]
    fn descriptions_match_by_words() {
        let cases: &[(&str, &str, bool)] = &[
            ("a secret", "a", true),
            ("an secret", "a", true),
            ("asecret", "a", true),
            ("thesecret", "a", false),
            ("a secret", "a secret", true),
            ("an secret", "a secret", true),
            ("asecret", "a secret", false),
            ("one and two", "one two", true),
            ("one and two", "o t", true),
            ("one and two", "One TWO", true),
            ("one and two", "three", false),
            ("one", "", false),
            ("one", "!a", true),
            ("a", "!a", false),
        ];
        for (description, value, expected) in cases {
            let secret = secret("s", Some(description), &[]);
            let filters = [filter(FilterKey::Description, &[value])];
            assert_eq!(matches_all(&filters, &secret, None), *expected, "{description:?} {value:?}");
        }
    }

    #[test]
    fn all_filter_matches_within_one_attribute() {
        let cases: &[(&str, &str, bool)] = &[
            ("SecretOne", "sec", true),
            ("SecretOne", "one", true),
            ("SecretOne", "secret one", true),
            ("SecretOne", "ret", false),
            ("Thirdsecret", "Secret", false),
            ("AppBeta", "beta", true),
            ("prod-AppBeta/x", "beta", true),
            ("db2", "2", true),
            ("COMPANY", "comp", true),
            ("COMPANY", "pany", false),
            ("COMPANY", "N", false),
            ("uat/COMPANYthings", "Ythings", true),
            ("uat/COMPANYthings", "compan", true),
            ("uat/COMPANYthings", "company", false),
            ("uat/COMPANYthings", "things", false),
            ("uat/COMPANYthings", "N", false),
            ("SecretFTag8674b0", "t", true),
            ("SecretFTag8674b0", "f tag", true),
            ("SecretFTag8674b0", "8674b0", true),
            ("SecretFTag8674b0", "ftag8674b0", false),
            ("a/b", "/", false),
            ("first", "words", true),
            ("first", "first words", false),
            ("first", "key tag", true),
            ("first", "tag value", false),
        ];
        for (name, value, expected) in cases {
            let secret = secret(name, Some("some words"), &[("tagKey", "theValue")]);
            assert_eq!(
                matches_all(&[filter(FilterKey::All, &[value])], &secret, None),
                *expected,
                "{name:?} {value:?}"
            );
        }
    }

    #[test]
    fn missing_attribute_matches_only_negated_values() {
        let secret = secret("s", None, &[]);
        for key in [FilterKey::Description, FilterKey::TagKey, FilterKey::PrimaryRegion, FilterKey::OwningService] {
            assert!(!matches_all(&[filter(key, &["a"])], &secret, None), "{key:?}");
            assert!(matches_all(&[filter(key, &["!a"])], &secret, None), "{key:?}");
        }
    }

    #[test]
    fn primary_region_filter_requires_replication() {
        let secret = secret("s", None, &[]);
        let east = Region::parse("us-east-1").unwrap();
        for (value, primary, expected) in [
            ("us-", Some(&east), true),
            ("us-east-1", Some(&east), true),
            ("US", Some(&east), false),
            ("us-west", Some(&east), false),
            ("!us", Some(&east), false),
            ("us", None, false),
        ] {
            let filters = [filter(FilterKey::PrimaryRegion, &[value])];
            assert_eq!(matches_all(&filters, &secret, primary), expected, "{value}");
        }
    }

    #[test]
    fn name_prefix_requires_single_positive_value() {
        let name = |values| [filter(FilterKey::All, &["x"]), filter(FilterKey::Name, values)];
        assert_eq!(name_prefix(&name(&["a"])), Some("a"));
        assert_eq!(name_prefix(&name(&["!a"])), None);
        assert_eq!(name_prefix(&name(&["a", "b"])), None);
        assert_eq!(name_prefix(&[]), None);
    }

    proptest! {
        /// The reference implementation checks each search term against every word of the attribute.
        #[test]
        fn word_search_matches_naive_search(sought in "[aAbB1é /]{0,12}", attribute in "[aAbB1é /]{0,16}") {
            let begins = |begin: &str| {
                let starts = |word: &str| word.to_ascii_lowercase().starts_with(&begin.to_ascii_lowercase());
                words(&attribute).any(starts)
            };
            let expected = words(&sought).next().is_some() && words(&sought).all(begins);
            prop_assert_eq!(SearchTerms::of(&sought).match_words(&words(&attribute).collect::<Vec<_>>()), expected);
        }
    }

    #[test]
    fn secret_is_tokenized_once() {
        let words = "word ".repeat(limits::DESCRIPTION_CHARS / 5);
        let secret = secret("s", Some(&words), &[]);
        let steps = |values: &[&str]| {
            let work = RequestBudget::until(std::time::Instant::now() + std::time::Duration::from_secs(3600));
            let filters = [filter(FilterKey::Description, values)];
            let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
            assert!(!runtime.block_on(Filters::new(&filters).match_secret(&secret, None, &work)).unwrap());
            limits::REQUEST_STEPS - work.steps.left()
        };
        let one = steps(&["a"]);
        let ten = steps(&["a"; 10]);
        assert_eq!((ten - one) / 9 + STEPS_PER_BYTE * (words.len() as u64 + 1), one);
    }

    /// Searches maximum-length attributes for ten values, each with as many words as fit. The cost must be one pass
    /// over the secret per value, not one per word.
    #[test]
    fn cost_does_not_grow_with_search_terms() {
        let many_words = |chars: usize| "zz ".repeat(chars / 3);
        let key = many_words(limits::TAG_KEY_CHARS);
        let value = many_words(limits::TAG_VALUE_CHARS);
        let secret = secret(
            "s",
            Some(&many_words(limits::DESCRIPTION_CHARS)),
            &[(key.as_str(), value.as_str()); limits::TAGS_PER_SECRET],
        );
        let bytes = limits::DESCRIPTION_CHARS + limits::TAGS_PER_SECRET * (key.len() + value.len());

        let pairs = ('a'..='z').flat_map(|first| ('a'..='z').map(move |second| [first, second, ' ']));
        let distinct: String = pairs.take(limits::FILTER_VALUE_CHARS / 3).flatten().collect();
        let values = [distinct.as_str(); limits::FILTER_VALUES];
        let work = RequestBudget::until(std::time::Instant::now() + std::time::Duration::from_secs(3600));
        let filters = [filter(FilterKey::All, &values)];
        let filters = Filters::new(&filters);
        assert_eq!(filters.0[0].wanted[0].words.0.len(), limits::FILTER_VALUE_CHARS / 3);
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        assert!(!runtime.block_on(filters.match_secret(&secret, None, &work)).unwrap());
        let steps = limits::REQUEST_STEPS - work.steps.left();
        assert!(steps < 20 * (limits::FILTER_VALUES * bytes) as u64, "{steps} steps for {bytes} bytes");
    }
}
