use std::fs;
use std::os::unix::fs::PermissionsExt;

use sha2::{Digest, Sha256};

use super::format::CHECKSUM_BYTES;
use super::*;
use crate::SealedKind;
use crate::golden::{self, Golden};
use crate::keyfile::Keyfile;
use crate::provider::ProviderKind;
use crate::shamir::{Shamir, Share, ShareError};

fn golden_file() -> Golden {
    Golden::parse(include_str!("../../../../../tests/golden/key-service/keyring-2.txt"))
}

const NOW: Timestamp = Timestamp::from_millis(1_700_000_000_000);

fn create(provider: &dyn RootKeyProvider) -> (Keyring, Unsealed) {
    Keyring::create(golden::CLUSTER, &[provider], NOW).unwrap()
}

fn keyfile_of(dir: &Path, key: &[u8]) -> Keyfile {
    let path = dir.join("golden-keyfile");
    fs::write(&path, key).unwrap();
    fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).unwrap();
    Keyfile::open(path).unwrap()
}

fn with_checksum(mut body: Vec<u8>) -> Vec<u8> {
    let checksum = Sha256::digest(&body);
    body.extend_from_slice(&checksum);
    body
}

/// The version 1 and version 2 golden files hold the same terms and wrapped root keys. Version 1 lacks the terms'
/// creation times.
#[test]
fn golden_v1_and_v2_files_unseal() {
    let dir = tempfile::tempdir().unwrap();
    let second = golden_file();
    let first = Golden::parse(include_str!("../../../../../tests/golden/key-service/keyring.txt"));
    let keyfile = keyfile_of(dir.path(), first.bytes("keyfile"));
    for (golden, created) in [(&first, None), (&second, Some(NOW))] {
        let keyring = Keyring::decode(golden.bytes("file")).unwrap();
        assert_eq!(keyring.cluster(), golden::CLUSTER);
        assert_eq!((keyring.term_created(1), keyring.term_created(2)), (None, created));
        let barrier = keyring.unseal(&[&keyfile]).unwrap().barrier;
        for (entry, plaintext) in [("record-of-term-1", b"one"), ("record-of-term-2", b"two")] {
            let opened = barrier.open(SealedKind::LogPayload, b"k", first.bytes(entry)).unwrap();
            assert_eq!(opened.as_slice(), plaintext);
        }
    }
    second.check("file", &Keyring::decode(second.bytes("file")).unwrap().encode());
}

/// A wrapped root key authenticates the date when its provider was added.
#[test]
fn golden_v3_file_unseals() {
    let dir = tempfile::tempdir().unwrap();
    let third = Golden::parse(include_str!("../../../../../tests/golden/key-service/keyring-3.txt"));
    let keyfile = keyfile_of(dir.path(), third.bytes("keyfile"));
    let keyring = Keyring::decode(third.bytes("file")).unwrap();
    let opened = keyring.unseal(&[&keyfile]).unwrap();
    assert_eq!(keyring.provider_added(&opened.opened_by), Some(NOW));
    third.check("file", &keyring.encode());
}

/// A version 1 keyring is rewritten as version 2 and keeps its terms.
#[test]
fn v1_keyring_accepts_new_terms() {
    let dir = tempfile::tempdir().unwrap();
    let first = Golden::parse(include_str!("../../../../../tests/golden/key-service/keyring.txt"));
    let keyfile = keyfile_of(dir.path(), first.bytes("keyfile"));
    let mut keyring = Keyring::decode(first.bytes("file")).unwrap();
    let root = keyring.unseal(&[&keyfile]).unwrap().root;
    keyring.add_term(&root, NOW).unwrap();
    let written = Keyring::decode(&keyring.encode()).unwrap();
    assert!(written == keyring);
    let barrier = written.unseal(&[&keyfile]).unwrap().barrier;
    assert_eq!(barrier.open(SealedKind::LogPayload, b"k", first.bytes("record-of-term-1")).unwrap().as_slice(), b"one");
    assert_eq!((written.term_created(2), written.term_created(3)), (None, Some(NOW)));
}

#[test]
fn every_bit_flip_is_rejected() {
    let golden = golden_file();
    let file = golden.bytes("file");
    for bit in 0..file.len() * 8 {
        let mut changed = file.to_vec();
        changed[bit / 8] ^= 1 << (bit % 8);
        assert!(Keyring::decode(&changed).is_err(), "bit {bit}");
    }
    for length in 0..file.len() {
        assert!(Keyring::decode(&file[..length]).is_err(), "{length} bytes");
    }
}

#[test]
fn tampering_is_detected_despite_valid_checksum() {
    let dir = tempfile::tempdir().unwrap();
    let golden = golden_file();
    let keyfile = keyfile_of(dir.path(), golden.bytes("keyfile"));
    let body = &golden.bytes("file")[..golden.bytes("file").len() - CHECKSUM_BYTES];
    for bit in 0..body.len() * 8 {
        let mut changed = body.to_vec();
        changed[bit / 8] ^= 1 << (bit % 8);
        // The term count must match the file's length, so lowering it fails too.
        let unsealed = Keyring::decode(&with_checksum(changed)).map(|keyring| keyring.unseal(&[&keyfile]).is_ok());
        assert_ne!(unsealed, Ok(true), "bit {bit}");
    }
    let mut longer = body.to_vec();
    longer.push(0);
    let rejected = Keyring::decode(&with_checksum(longer)).unwrap_err();
    assert_eq!(rejected, KeyringFormatError::Rule("it has trailing bytes"));
}

#[test]
fn stored_keyring_is_private_and_round_trips() {
    let dir = tempfile::tempdir().unwrap();
    let keyfile = Keyfile::create(dir.path().join("root.key")).unwrap();
    let (keyring, Unsealed { barrier, .. }) = create(&keyfile);
    let sealed = barrier.seal(SealedKind::StateRecord, b"key", b"plaintext");

    let path = dir.path().join("keyring");
    // A file left over from an interrupted write does not interfere.
    fs::write(dir.path().join("keyring.tmp"), b"half").unwrap();
    keyring.store(&path).unwrap();
    keyring.store(&path).unwrap();
    assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o7777, 0o600);
    assert!(!dir.path().join("keyring.tmp").exists());

    let loaded = Keyring::load(&path).unwrap();
    assert!(loaded == keyring);
    let unsealed = loaded.unseal(&[&keyfile]).unwrap().barrier;
    assert_eq!(unsealed.open(SealedKind::StateRecord, b"key", &sealed).unwrap().as_slice(), b"plaintext");
}

#[test]
fn missing_and_corrupt_keyrings_are_distinguished() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("keyring");
    let missing = Keyring::load(&path).unwrap_err();
    assert!(matches!(missing, KeyringError::Io { source, .. } if source.kind() == io::ErrorKind::NotFound));
    for content in [Vec::new(), vec![0; 100], vec![0; 2 << 20]] {
        fs::write(&path, content).unwrap();
        assert!(matches!(Keyring::load(&path), Err(KeyringError::Corrupt { source: KeyringFormatError::Magic, .. })));
    }
    let mut future = golden_file().bytes("file").to_vec();
    future[8] = 4;
    fs::write(&path, future).unwrap();
    let rejected = Keyring::load(&path).unwrap_err();
    assert!(matches!(rejected, KeyringError::Corrupt { source: KeyringFormatError::Version(4), .. }));
}

#[test]
fn new_term_encrypts_and_old_terms_decrypt() {
    let dir = tempfile::tempdir().unwrap();
    let keyfile = Keyfile::create(dir.path().join("root.key")).unwrap();
    let (mut keyring, first) = create(&keyfile);
    let old = first.barrier.seal(SealedKind::LogPayload, b"", b"old");
    let later = Timestamp::from_millis(NOW.as_millis() + 1);
    let second = keyring.add_term(&first.root, later).unwrap();
    assert_eq!((second.active_term(), keyring.newest_term()), (2, 2));
    assert_eq!((keyring.term_created(1), keyring.term_created(2)), (Some(NOW), Some(later)));
    let new = second.seal(SealedKind::LogPayload, b"", b"new");

    let unsealed = Keyring::decode(&keyring.encode()).unwrap().unseal(&[&keyfile]).unwrap().barrier;
    for barrier in [second, unsealed] {
        assert_eq!(barrier.open(SealedKind::LogPayload, b"", &old).unwrap().as_slice(), b"old");
        assert_eq!(barrier.open(SealedKind::LogPayload, b"", &new).unwrap().as_slice(), b"new");
    }
}

#[test]
fn provider_dates_and_shares_are_reported() {
    let dir = tempfile::tempdir().unwrap();
    let keyfile = Keyfile::create(dir.path().join("root.key")).unwrap();
    let (shamir, _) = Shamir::generate(3, 5).unwrap();
    let (mut keyring, Unsealed { root, .. }) = create(&keyfile);
    let later = Timestamp::from_millis(NOW.as_millis() + 1);
    keyring.add_provider(&root, &shamir, later).unwrap();
    let root = keyring.rotate_root(&root, &[&keyfile, &shamir]).unwrap();
    let mut read = Keyring::decode(&keyring.encode()).unwrap();
    let names = [ProviderName::of(&keyfile), ProviderName::of(&shamir)];
    assert_eq!(names.each_ref().map(|name| read.provider_added(name)), [Some(NOW), Some(later)]);
    assert_eq!(names.each_ref().map(|name| read.threshold_and_count(name)), [None, Some((3, 5))]);
    assert!(read.unseal(&[&keyfile]).unwrap().root.expose_secret().ct_eq(root.expose_secret()));
    // The wrapped root key authenticates its date.
    read.wraps[0].added = Some(later);
    assert!(matches!(read.unseal(&[&keyfile]), Err(UnsealError::Providers(_))));
}

#[test]
fn term_creation_time_is_authenticated() {
    let dir = tempfile::tempdir().unwrap();
    let keyfile = Keyfile::create(dir.path().join("root.key")).unwrap();
    let (keyring, _) = create(&keyfile);
    for created in [None, Some(Timestamp::from_millis(NOW.as_millis() + 1))] {
        let mut changed = keyring.clone();
        changed.terms[0].created = created;
        assert!(matches!(changed.unseal(&[&keyfile]), Err(UnsealError::Term(1))));
    }
}

#[test]
fn any_single_provider_unseals() {
    let dir = tempfile::tempdir().unwrap();
    let one = Keyfile::create(dir.path().join("one")).unwrap();
    let two = Keyfile::create(dir.path().join("two")).unwrap();
    let (keyring, Unsealed { barrier, opened_by, .. }) = Keyring::create(golden::CLUSTER, &[&one, &two], NOW).unwrap();
    assert_eq!(opened_by, ProviderName::of(&one));
    let sealed = barrier.seal(SealedKind::LogPayload, b"", b"text");
    assert_eq!(keyring.providers().count(), 2);
    fs::remove_file(one.path()).unwrap();
    let unsealed = keyring.unseal(&[&one, &two]).unwrap();
    assert!(unsealed.barrier.open(SealedKind::LogPayload, b"", &sealed).is_ok());
    assert_eq!(unsealed.opened_by, ProviderName::of(&two));
    assert!(matches!(&unsealed.failures[..], [failure] if failure.name.identifies(&one)));
}

#[test]
fn last_provider_cannot_be_removed() {
    let dir = tempfile::tempdir().unwrap();
    let one = Keyfile::create(dir.path().join("one")).unwrap();
    let two = Keyfile::create(dir.path().join("two")).unwrap();
    let (mut keyring, Unsealed { root, .. }) = create(&one);
    assert!(matches!(keyring.remove_provider(&ProviderName::of(&one)), Err(ChangeError::Last(_))));
    assert!(matches!(keyring.remove_provider(&ProviderName::of(&two)), Err(ChangeError::Absent(_))));
    assert!(matches!(keyring.add_provider(&root, &one, NOW), Err(ChangeError::Present(_))));
    assert!(matches!(keyring.add_provider(&RootKey::generate(), &two, NOW), Err(ChangeError::Term(1))));
    keyring.add_provider(&root, &two, NOW).unwrap();
    keyring.remove_provider(&ProviderName::of(&one)).unwrap();
    assert!(matches!(keyring.unseal(&[&one]), Err(UnsealError::NoProvider { .. })));
    keyring.unseal(&[&one, &two]).unwrap();
}

/// A faulty provider that unwraps to a different key.
struct WrongKeyProvider;

impl RootKeyProvider for WrongKeyProvider {
    fn id(&self) -> &str {
        "forgetful"
    }

    fn kind(&self) -> ProviderKind {
        ProviderKind::Pkcs11
    }

    fn wrap(&self, _: &RootKey, _: &[u8]) -> Result<Vec<u8>, ProviderError> {
        Ok(vec![1])
    }

    fn unwrap(&self, _: &[u8], _: &[u8]) -> Result<RootKey, ProviderError> {
        Ok(RootKey::generate())
    }

    fn health(&self) -> Result<(), ProviderError> {
        Ok(())
    }
}

#[test]
fn provider_failing_round_trip_is_not_added() {
    let dir = tempfile::tempdir().unwrap();
    let keyfile = Keyfile::create(dir.path().join("one")).unwrap();
    let (mut keyring, Unsealed { root, .. }) = create(&keyfile);
    let before = keyring.clone();
    assert!(matches!(keyring.add_provider(&root, &WrongKeyProvider, NOW), Err(ChangeError::Provider(_))));
    assert!(keyring == before);
    assert!(matches!(
        Keyring::create(golden::CLUSTER, &[&keyfile, &WrongKeyProvider], NOW),
        Err(ChangeError::Provider(failure)) if failure.name.identifies(&WrongKeyProvider)
    ));
    assert!(matches!(Keyring::create(golden::CLUSTER, &[], NOW), Err(ChangeError::NoProviders)));
}

#[test]
fn wraps_are_verified_individually() {
    let dir = tempfile::tempdir().unwrap();
    let [one, two, three] = ["one", "two", "three"].map(|name| Keyfile::create(dir.path().join(name)).unwrap());
    let (mut keyring, _) = Keyring::create(golden::CLUSTER, &[&one, &two, &three], NOW).unwrap();
    // A correctly wrapped but different root key. This can be detected only by decrypting the terms.
    let strange = Wrap::new(golden::CLUSTER, &three, &RootKey::generate(), NOW).unwrap();
    keyring.wraps[2] = strange;
    fs::set_permissions(two.path(), fs::Permissions::from_mode(0o644)).unwrap();
    let outcomes = |providers: &[&dyn RootKeyProvider]| -> Vec<String> {
        let describe =
            |report: ProviderReport| report.outcome.map_or_else(|error| error.to_string(), |()| String::new());
        keyring.verify(providers).into_iter().map(describe).collect()
    };
    let found = outcomes(&[&three, &two, &one]);
    assert_eq!(found[0], "");
    assert!(found[1].contains("to users other than its owner"), "{}", found[1]);
    assert_eq!(found[2], "it returned a key that cannot decrypt barrier term 1");
    assert_eq!(outcomes(&[&one]), ["", "it is not available", "it is not available"]);
}

#[test]
fn root_rotation_replaces_all_wraps() {
    let dir = tempfile::tempdir().unwrap();
    let keyfile = Keyfile::create(dir.path().join("one")).unwrap();
    let (dealt, shares) = Shamir::generate(2, 3).unwrap();
    let (mut keyring, Unsealed { barrier, root, .. }) =
        Keyring::create(golden::CLUSTER, &[&keyfile, &dealt], NOW).unwrap();
    let sealed = barrier.seal(SealedKind::LogPayload, b"", b"text");
    let old = keyring.clone();

    let missing = keyring.rotate_root(&root, &[&keyfile]).unwrap_err();
    assert!(
        matches!(&missing, ChangeError::NotAvailable(names) if names[..] == [ProviderName::of(&dealt)]),
        "{missing}"
    );
    let typed = |which: [usize; 2]| {
        let texts = which.map(|index| shares[index].to_text());
        Shamir::from_texts(&texts.each_ref().map(|text| text.as_str()), Some(dealt.set())).unwrap()
    };
    let strange = keyring.rotate_root(&RootKey::generate(), &[&keyfile, &typed([0, 1])]).unwrap_err();
    assert!(matches!(strange, ChangeError::Term(1)), "{strange}");
    assert!(keyring == old);

    let new = keyring.rotate_root(&root, &[&keyfile, &typed([0, 1])]).unwrap();
    assert!(!new.expose_secret().ct_eq(root.expose_secret()));
    assert!(matches!(keyring.open_terms(&root), Err(UnsealError::Term(1))));
    for provider in [&keyfile as &dyn RootKeyProvider, &typed([1, 2])] {
        let unsealed = Keyring::decode(&keyring.encode()).unwrap().unseal(&[provider]).unwrap();
        assert!(unsealed.root.expose_secret().ct_eq(new.expose_secret()));
        assert_eq!(unsealed.barrier.open(SealedKind::LogPayload, b"", &sealed).unwrap().as_slice(), b"text");
    }
    assert_eq!(keyring.term_created(1), Some(NOW));
}

#[test]
fn failed_root_rotation_leaves_keyring_unchanged() {
    let dir = tempfile::tempdir().unwrap();
    let one = Keyfile::create(dir.path().join("one")).unwrap();
    let two = Keyfile::create(dir.path().join("two")).unwrap();
    let (mut keyring, Unsealed { root, .. }) = Keyring::create(golden::CLUSTER, &[&one, &two], NOW).unwrap();
    let before = keyring.clone();
    fs::remove_file(two.path()).unwrap();
    let failed = keyring.rotate_root(&root, &[&one, &two]).unwrap_err();
    assert!(matches!(&failed, ChangeError::Provider(failure) if failure.name.identifies(&two)), "{failed}");
    assert!(keyring == before);
}

#[test]
fn unseal_identifies_wrong_share() {
    let (dealt, shares) = Shamir::generate(2, 3).unwrap();
    let (keyring, _) = create(&dealt);
    let (_, foreign) = Shamir::generate(2, 3).unwrap();
    let texts = [shares[0].to_text(), foreign[1].to_text()];
    let mixed = Shamir::from_texts(&texts.each_ref().map(|text| text.as_str()), Some(dealt.set())).unwrap_err();
    assert!(matches!(mixed, ShareError::WrongSet { index: 2, .. }), "{mixed}");
    let right = Share::parse(&shares[0].to_text()).unwrap();
    let given = Shamir::from_shares(vec![right, shares[1].forged()], None).unwrap();
    let rejected = keyring.unseal(&[&given]).unwrap_err().to_string();
    assert!(rejected.ends_with("share 2 does not match the share that was issued"), "{rejected}");
}

#[test]
fn unseal_error_names_provider_and_cause() {
    let dir = tempfile::tempdir().unwrap();
    let keyfile = Keyfile::create(dir.path().join("root.key")).unwrap();
    let other = Keyfile::create(dir.path().join("other.key")).unwrap();
    let (keyring, _) = create(&keyfile);

    let outsider = keyring.unseal(&[&other]).unwrap_err().to_string();
    assert!(outsider.contains(keyfile.id()) && outsider.contains(other.id()), "{outsider}");
    assert!(keyring.unseal(&[]).unwrap_err().to_string().contains("the available providers are: none"));

    fs::set_permissions(keyfile.path(), fs::Permissions::from_mode(0o644)).unwrap();
    let unsafe_mode = keyring.unseal(&[&other, &keyfile]).unwrap_err().to_string();
    assert!(
        unsafe_mode.contains(keyfile.id()) && unsafe_mode.contains("to users other than its owner"),
        "{unsafe_mode}"
    );

    fs::remove_file(keyfile.path()).unwrap();
    let missing = keyring.unseal(&[&keyfile]).unwrap_err().to_string();
    assert!(missing.contains("could not open") && missing.contains("No such file"), "{missing}");
}

#[test]
fn terms_are_bound_to_number_and_cluster() {
    let dir = tempfile::tempdir().unwrap();
    let keyfile = Keyfile::create(dir.path().join("root.key")).unwrap();
    let (mut keyring, Unsealed { root, .. }) = create(&keyfile);
    keyring.add_term(&root, NOW).unwrap();
    let mut exchanged = keyring.clone();
    exchanged.terms[0].sealed.clone_from(&keyring.terms[1].sealed);
    assert!(matches!(exchanged.unseal(&[&keyfile]), Err(UnsealError::Term(1))));

    let moved = Keyring { cluster: ClusterId([9; 16]), ..keyring };
    let rejected = moved.unseal(&[&keyfile]).unwrap_err();
    assert!(matches!(&rejected, UnsealError::Providers(all) if matches!(all[0].source, ProviderError::Refused)));
}

#[test]
fn full_keyring_rejects_new_terms() {
    let dir = tempfile::tempdir().unwrap();
    let keyfile = Keyfile::create(dir.path().join("root.key")).unwrap();
    let (mut keyring, Unsealed { root, .. }) = create(&keyfile);
    let last = keyring.terms[0].clone();
    let numbers = 2..=u32::try_from(MAX_TERMS).unwrap();
    keyring.terms.extend(numbers.map(|number| SealedTerm { number, ..last.clone() }));
    assert!(matches!(keyring.add_term(&root, NOW), Err(ChangeError::Full(_))));
    let bytes = keyring.encode();
    assert!(bytes.len() as u64 <= MAX_FILE_BYTES);
    assert!(Keyring::decode(&bytes).unwrap() == keyring);
}

#[test]
fn retiring_drops_old_terms_but_keeps_newest() {
    let dir = tempfile::tempdir().unwrap();
    let keyfile = Keyfile::create(dir.path().join("root.key")).unwrap();
    let (mut keyring, Unsealed { root, .. }) = create(&keyfile);
    let full = keyring.add_term(&root, NOW).and_then(|_| keyring.add_term(&root, NOW)).unwrap();
    assert_eq!(keyring.retire_terms_before(1), 0);
    assert_eq!(keyring.retire_terms_before(2), 1);
    assert_eq!((keyring.oldest_term(), keyring.terms().collect::<Vec<_>>()), (2, vec![2, 3]));
    let left = Keyring::decode(&keyring.encode()).unwrap().unseal(&[&keyfile]).unwrap().barrier;
    let of_first = Barrier::from_first_term(golden::CLUSTER, 1, &random::key());
    let under_first = of_first.seal(SealedKind::LogPayload, b"", b"");
    assert_eq!(left.open(SealedKind::LogPayload, b"", &under_first), Err(crate::OpenError::UnknownTerm(1)));
    let under_third = full.seal(SealedKind::LogPayload, b"", b"text");
    assert_eq!(left.open(SealedKind::LogPayload, b"", &under_third).unwrap().as_slice(), b"text");
    assert_eq!((keyring.retire_terms_before(9), keyring.newest_term()), (1, 3));
    assert_eq!(keyring.add_term(&root, NOW).unwrap().terms(), [3, 4]);
}

#[test]
fn debug_prints_names_only() {
    let keyring = Keyring::decode(golden_file().bytes("file")).unwrap();
    let printed = format!("{keyring:?}");
    let id = &keyring.providers().next().unwrap().id;
    let cluster = golden::CLUSTER;
    assert_eq!(printed, format!("Keyring {{ cluster: {cluster}, providers: [\"{id}\"], terms: [1, 2] }}"));
    assert_eq!(format!("{:?}", RootKey::generate()), "RootKey");
}
