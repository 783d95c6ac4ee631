//! Scans files for plaintext that should only be stored encrypted.
//!
//! Each needle is searched for verbatim and in the encodings that careless code might produce: base64 in both alphabets
//! and at all three alignments, upper- and lowercase hex, and UTF-16 in both byte orders. File names are searched too.

use std::fmt;
use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};

use aho_corasick::{AhoCorasick, AhoCorasickKind};
use anyhow::{Context, Result, ensure};
use base64::Engine;
use base64::engine::general_purpose::{STANDARD_NO_PAD, URL_SAFE_NO_PAD};

/// Minimum needle length. A shorter needle could match by chance.
pub const NEEDLE_BYTES: usize = 12;

/// Number of bytes read at a time.
const WINDOW_BYTES: usize = 1 << 20;

/// The content of an unwritten page in a preallocated file.
static PAGE: [u8; 4096] = [0; 4096];

/// The encoding in which a needle was found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NeedleEncoding {
    Raw,
    /// Base64, at one of three alignments.
    Base64,
    /// URL-safe base64, at one of three alignments.
    Base64Url,
    HexLower,
    HexUpper,
    Utf16Le,
    Utf16Be,
    /// In a file name.
    FileName,
}

/// One occurrence of a needle.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    pub file: PathBuf,
    /// The byte offset of the match.
    pub offset: u64,
    pub label: String,
    pub form: NeedleEncoding,
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} as {:?} in {} at byte {}", self.label, self.form, self.file.display(), self.offset)
    }
}

#[derive(Debug, Default)]
pub struct Scan {
    pub files: usize,
    pub bytes: u64,
    /// The matches, sorted by file and offset.
    pub findings: Vec<Finding>,
}

/// A scanner for a set of needles.
#[derive(Debug)]
pub struct Canary {
    needles: Vec<(String, Vec<u8>)>,
    /// The needle index and encoding of each pattern.
    patterns: Vec<(usize, NeedleEncoding)>,
    automaton: AhoCorasick,
    longest: usize,
}

impl Canary {
    /// Creates a scanner for labelled needles. Findings contain the label, never the needle.
    ///
    /// # Errors
    /// Fails if a needle is shorter than [`NEEDLE_BYTES`].
    pub fn new<L: Into<String>, N: AsRef<[u8]>>(needles: impl IntoIterator<Item = (L, N)>) -> Result<Self> {
        let needles: Vec<(String, Vec<u8>)> =
            needles.into_iter().map(|(label, needle)| (label.into(), needle.as_ref().to_vec())).collect();
        let mut patterns = Vec::new();
        let mut texts: Vec<Vec<u8>> = Vec::new();
        for (index, (label, needle)) in needles.iter().enumerate() {
            ensure!(needle.len() >= NEEDLE_BYTES, "needle {label} is so short that it could match by chance");
            for (form, text) in encodings(needle) {
                patterns.push((index, form));
                texts.push(text);
            }
        }
        let longest = texts.iter().map(Vec::len).max().unwrap_or(1);
        let automaton = AhoCorasick::builder().kind(Some(AhoCorasickKind::DFA)).build(&texts)?;
        Ok(Self { needles, patterns, automaton, longest })
    }

    /// Scans files, and directories recursively, without following symbolic links. Files that disappear during the scan
    /// are skipped.
    pub fn scan<P: AsRef<Path>>(&self, roots: impl IntoIterator<Item = P>) -> Result<Scan> {
        let mut scan = Scan::default();
        let mut waiting: Vec<PathBuf> = roots.into_iter().map(|root| root.as_ref().to_owned()).collect();
        while let Some(path) = waiting.pop() {
            let Some(metadata) = ignore_not_found(fs::symlink_metadata(&path), &path)? else { continue };
            self.scan_name(&path, &mut scan);
            if metadata.is_dir() {
                let Some(entries) = ignore_not_found(fs::read_dir(&path), &path)? else { continue };
                for entry in entries {
                    waiting.push(entry?.path());
                }
            } else if metadata.is_file() {
                let Some(file) = ignore_not_found(File::open(&path), &path)? else { continue };
                self.scan_file(file, &path, &mut scan).with_context(|| format!("cannot read {}", path.display()))?;
            }
        }
        scan.findings.sort_by(|a, b| (&a.file, a.offset).cmp(&(&b.file, b.offset)));
        Ok(scan)
    }

    fn scan_name(&self, path: &Path, scan: &mut Scan) {
        let name = path.file_name().unwrap_or_default().as_encoded_bytes();
        for found in self.automaton.find_overlapping_iter(name) {
            let (needle, _) = self.patterns[found.pattern().as_usize()];
            scan.findings.push(self.finding(path, 0, needle, NeedleEncoding::FileName));
        }
    }

    fn scan_file(&self, mut file: File, path: &Path, scan: &mut Scan) -> Result<()> {
        scan.files += 1;
        let mut window: Vec<u8> = Vec::with_capacity(WINDOW_BYTES + self.longest);
        // The number of bytes in the window that were already searched, and the window's file offset.
        let mut kept = 0;
        let mut start = 0u64;
        loop {
            let read = file.by_ref().take(WINDOW_BYTES as u64).read_to_end(&mut window)?;
            if read == 0 {
                return Ok(());
            }
            scan.bytes += read as u64;
            // Preallocated logs are mostly zeros.
            if window.chunks(PAGE.len()).any(|page| *page != PAGE[..page.len()]) {
                for found in self.automaton.find_overlapping_iter(&window).filter(|found| found.end() > kept) {
                    let (needle, form) = self.patterns[found.pattern().as_usize()];
                    scan.findings.push(self.finding(path, start + found.start() as u64, needle, form));
                }
            }
            let searched = window.len() - window.len().min(self.longest - 1);
            window.drain(..searched);
            start += searched as u64;
            kept = window.len();
        }
    }

    fn finding(&self, file: &Path, offset: u64, needle: usize, form: NeedleEncoding) -> Finding {
        Finding { file: file.to_owned(), offset, label: self.needles[needle].0.clone(), form }
    }
}

/// Returns every encoding of `needle` to search for.
fn encodings(needle: &[u8]) -> Vec<(NeedleEncoding, Vec<u8>)> {
    let lower = hex::encode(needle);
    let mut all = vec![
        (NeedleEncoding::Raw, needle.to_vec()),
        (NeedleEncoding::HexUpper, lower.to_uppercase().into_bytes()),
        (NeedleEncoding::HexLower, lower.into_bytes()),
    ];
    for alignment in 0..3 {
        all.push((NeedleEncoding::Base64, base64_core(&STANDARD_NO_PAD, needle, alignment)));
        all.push((NeedleEncoding::Base64Url, base64_core(&URL_SAFE_NO_PAD, needle, alignment)));
    }
    if let Ok(text) = std::str::from_utf8(needle) {
        all.push((NeedleEncoding::Utf16Le, text.encode_utf16().flat_map(u16::to_le_bytes).collect()));
        all.push((NeedleEncoding::Utf16Be, text.encode_utf16().flat_map(u16::to_be_bytes).collect()));
    }
    // Remove identical encodings, which would report each match twice.
    let mut distinct: Vec<(NeedleEncoding, Vec<u8>)> = Vec::new();
    for (form, text) in all {
        if distinct.iter().all(|(_, known)| *known != text) {
            distinct.push((form, text));
        }
    }
    distinct
}

/// Returns the base64 characters that are determined by the needle alone, assuming that it starts `alignment` bytes
/// into a 3-byte group.
fn base64_core(engine: &impl Engine, needle: &[u8], alignment: usize) -> Vec<u8> {
    let shifted = [vec![0; alignment], needle.to_vec()].concat();
    let text = engine.encode(&shifted).into_bytes();
    // Skip the leading characters that include bits of the preceding bytes, and the last character of an incomplete
    // group, which includes bits of the following byte.
    let from = (alignment * 8).div_ceil(6);
    let to = shifted.len() * 8 / 6;
    text.get(from..to).unwrap_or_default().to_vec()
}

fn ignore_not_found<T>(result: std::io::Result<T>, path: &Path) -> Result<Option<T>> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error).with_context(|| format!("cannot access {}", path.display())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A needle that encodes differently in the two base64 alphabets.
    const NEEDLE: &[u8] = b"canary~~~\xff\xfe\xfb-4711-????";

    fn findings(content: &[u8]) -> Vec<(u64, NeedleEncoding)> {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("below")).unwrap();
        fs::write(dir.path().join("below/file"), content).unwrap();
        let canary = Canary::new([("value", NEEDLE)]).unwrap();
        let scan = canary.scan([dir.path()]).unwrap();
        assert_eq!((scan.files, scan.bytes), (1, content.len() as u64));
        scan.findings.iter().map(|finding| (finding.offset, finding.form)).collect()
    }

    #[test]
    fn file_without_needle_is_clean() {
        assert_eq!(findings(&vec![0; 3 * WINDOW_BYTES + 5]), []);
        assert_eq!(findings(&NEEDLE[1..]), []);
        assert_eq!(findings(b""), []);
    }

    #[test]
    fn finds_raw_and_hex() {
        let second = (3 + NEEDLE.len() + 3) as u64;
        assert_eq!(
            findings(&[b"abc", NEEDLE, b"xyz", NEEDLE].concat()),
            [(3, NeedleEncoding::Raw), (second, NeedleEncoding::Raw)]
        );
        let lower = hex::encode(NEEDLE);
        assert_eq!(findings(format!("0:{lower}").as_bytes()), [(2, NeedleEncoding::HexLower)]);
        assert_eq!(findings(lower.to_uppercase().as_bytes()), [(0, NeedleEncoding::HexUpper)]);
    }

    #[test]
    fn finds_base64_at_any_alignment() {
        for before in 0..9 {
            for after in 0..4 {
                let whole = [vec![b'<'; before], NEEDLE.to_vec(), vec![b'>'; after]].concat();
                let standard = findings(STANDARD_NO_PAD.encode(&whole).as_bytes());
                assert!(matches!(standard[..], [(_, NeedleEncoding::Base64)]), "{before} {after} {standard:?}");
                let url = findings(URL_SAFE_NO_PAD.encode(&whole).as_bytes());
                assert!(matches!(url[..], [(_, NeedleEncoding::Base64Url)]), "{before} {after} {url:?}");
            }
        }
    }

    #[test]
    fn finds_utf_16() {
        let canary = Canary::new([("name", "a/name/that/is/long")]).unwrap();
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("text");
        for (form, bytes) in [
            (
                NeedleEncoding::Utf16Le,
                "x a/name/that/is/long".encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<u8>>(),
            ),
            (NeedleEncoding::Utf16Be, "x a/name/that/is/long".encode_utf16().flat_map(u16::to_be_bytes).collect()),
        ] {
            fs::write(&file, bytes).unwrap();
            let scan = canary.scan([&file]).unwrap();
            // ASCII text in one byte order also matches the other byte order, shifted by one byte.
            let expected = Finding { file: file.clone(), offset: 4, label: "name".into(), form };
            assert!(scan.findings.contains(&expected), "{:?}", scan.findings);
        }
    }

    #[test]
    fn match_across_windows_is_reported_once() {
        for back in 0..=NEEDLE.len() {
            let mut content = vec![0; WINDOW_BYTES - back];
            content.extend_from_slice(NEEDLE);
            content.resize(2 * WINDOW_BYTES + 7, 0);
            assert_eq!(findings(&content), [((WINDOW_BYTES - back) as u64, NeedleEncoding::Raw)], "{back}");
        }
    }

    #[test]
    fn file_names_are_searched() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("x-payroll-password-x"), b"").unwrap();
        let scan = Canary::new([("name", "payroll-password")]).unwrap().scan([dir.path()]).unwrap();
        assert!(matches!(&scan.findings[..], [Finding { form: NeedleEncoding::FileName, .. }]));
    }

    #[test]
    fn short_needle_is_rejected() {
        assert!(Canary::new([("value", "hunter2")]).is_err());
    }
}
