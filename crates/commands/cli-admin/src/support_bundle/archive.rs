//! Writes text files as a gzip-compressed POSIX ustar archive.

use std::io::Write;

use flate2::Compression;
use flate2::write::GzEncoder;
use jiff::Timestamp;

const BLOCK_BYTES: usize = 512;
const NAME_BYTES: usize = 100;
const CHECKSUM_OFFSET: usize = 148;

/// Puts the files into one directory that is named after `now`, so that bundles can be extracted side by side.
pub(super) fn pack(files: &[(&str, String)], now: Timestamp) -> anyhow::Result<Vec<u8>> {
    let mut out = GzEncoder::new(Vec::new(), Compression::default());
    for (name, text) in files {
        let path = format!("conclave-support-{}/{name}", now.strftime("%Y%m%dT%H%M%SZ"));
        anyhow::ensure!(path.len() <= NAME_BYTES, "the file name {path} is too long");
        out.write_all(&header(&path, text.len(), now))?;
        out.write_all(text.as_bytes())?;
        out.write_all(&[0; BLOCK_BYTES][..text.len().next_multiple_of(BLOCK_BYTES) - text.len()])?;
    }
    out.write_all(&[0; 2 * BLOCK_BYTES])?;
    Ok(out.finish()?)
}

fn header(path: &str, size: usize, modified: Timestamp) -> [u8; BLOCK_BYTES] {
    let put = |header: &mut [u8], at: usize, text: &str| header[at..at + text.len()].copy_from_slice(text.as_bytes());
    let mode = "0000600";
    let owner = "0000000";
    let regular_file = "0";
    let version = "00";
    let size = format!("{size:011o}");
    let modified = format!("{:011o}", modified.as_second().max(0));
    let mut header = [0; BLOCK_BYTES];
    for (at, text) in [
        (0, path),
        (100, mode),
        (108, owner),
        (116, owner),
        (124, &size),
        (136, &modified),
        (CHECKSUM_OFFSET, "        "),
        (156, regular_file),
        (257, "ustar"),
        (263, version),
    ] {
        put(&mut header, at, text);
    }
    let checksum: u32 = header.iter().copied().map(u32::from).sum();
    put(&mut header, CHECKSUM_OFFSET, &format!("{checksum:06o}\0"));
    header
}
