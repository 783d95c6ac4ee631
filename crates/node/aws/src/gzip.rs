//! Decompression of gzip request bodies, which SDKs use for large PutMetricData requests.
//!
//! The body is decompressed before the request is authorized, because policies can depend on the metric namespace in
//! the body. Decompression must therefore be cheap for every input. Its cost grows with the size of the output and with
//! the number of deflate blocks, since even an empty block needs its own Huffman tables. Both the output size and the
//! block count are limited.

use http::HeaderMap;
use http::header::CONTENT_ENCODING;
use service::IntakePermit;
use types::{ApiError, ErrorCode, limits};
use zeroize::Zeroizing;
use zlib_rs::{Inflate, InflateFlush, Status};

use crate::body::append;

/// Maximum number of deflate blocks in one body. Common encoders need fewer than 100 for the largest body.
const MAX_BLOCKS: usize = 1_024;
/// Number of bytes decompressed at a time.
const CHUNK_BYTES: usize = 16 << 10;
/// The zlib `windowBits` value that selects a gzip header and a window of up to 32 KiB.
const GZIP_WINDOW_BITS: u8 = 16 + 15;

/// Returns whether the body of a request is compressed.
pub(crate) fn is_used(headers: &HeaderMap) -> bool {
    headers.get(CONTENT_ENCODING).is_some_and(|encoding| encoding.as_bytes().eq_ignore_ascii_case(b"gzip"))
}

/// Decompresses a body, and charges the output to `held`.
///
/// # Errors
/// Serialization for invalid gzip; RequestTooLarge for too much output or too many blocks; ServiceUnavailable if the
/// node has no memory left for requests.
pub(crate) fn decompress(compressed: &[u8], held: &IntakePermit) -> Result<Zeroizing<Vec<u8>>, ApiError> {
    let invalid = || ApiError::new(ErrorCode::Serialization, "The request body is not valid gzip.");
    let mut inflate = Inflate::new(true, GZIP_WINDOW_BITS);
    let mut body = Zeroizing::new(Vec::new());
    let mut chunk = Zeroizing::new(vec![0; CHUNK_BYTES]);
    let mut blocks = 0;
    while blocks <= MAX_BLOCKS {
        let input = usize::try_from(inflate.total_in()).ok().and_then(|read| compressed.get(read..));
        // Returns at the end of the header, at the end of each block, and when the chunk is full.
        let status = inflate.decompress(input.ok_or_else(invalid)?, &mut chunk, InflateFlush::Block);
        let status = status.map_err(|_| invalid())?;
        let total = usize::try_from(inflate.total_out()).unwrap_or(usize::MAX);
        if total > limits::REQUEST_BODY_BYTES {
            let text = format!("The decompressed request body is larger than {} bytes.", limits::REQUEST_BODY_BYTES);
            return Err(ApiError::new(ErrorCode::RequestTooLarge, text));
        }
        let output = &chunk[..total - body.len()];
        held.grow(output.len())?;
        append(&mut body, output);
        match status {
            Status::StreamEnd => return Ok(body),
            // A block can end inside a byte that was already read, so this status is an error only if the input is
            // exhausted.
            Status::BufError if input.is_none_or(<[u8]>::is_empty) => return Err(invalid()),
            Status::Ok | Status::BufError => blocks += usize::from(output.len() < CHUNK_BYTES),
        }
    }
    let text = format!("The gzip request body has more than {MAX_BLOCKS} blocks. Flush the compressor less often.");
    Err(ApiError::new(ErrorCode::RequestTooLarge, text))
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use flate2::Compression;
    use flate2::write::GzEncoder;
    use service::Intake;

    use super::*;

    fn compressed(body: &[u8], level: u32) -> Vec<u8> {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::new(level));
        encoder.write_all(body).unwrap();
        encoder.finish().unwrap()
    }

    fn decompressed(compressed: &[u8]) -> Result<Vec<u8>, ErrorCode> {
        let held = Intake::default().begin(None, 0).unwrap();
        decompress(compressed, &held).map(|body| body.to_vec()).map_err(|error| error.code)
    }

    /// Returns a valid gzip file with no content. Every five bytes encode four empty blocks.
    fn empty_blocks(count: usize) -> Vec<u8> {
        let blocks = b"\x02\x08\x20\x80\x00".repeat(count / 4);
        [b"\x1f\x8b\x08\0\0\0\0\0\0\x03", &blocks[..], b"\x03\x00", &[0; 8]].concat()
    }

    #[test]
    fn largest_body_round_trips() {
        let numbers = (0_u32..).flat_map(|number| number.wrapping_mul(2_654_435_761).to_string().into_bytes());
        let body: Vec<u8> = numbers.take(limits::REQUEST_BODY_BYTES).collect();
        for level in [0, 1] {
            assert!(decompressed(&compressed(&body, level)).unwrap() == body, "level {level}");
        }
        for length in [0, 1, CHUNK_BYTES, CHUNK_BYTES + 1] {
            assert_eq!(decompressed(&compressed(&body[..length], 6)).unwrap(), body[..length]);
        }
    }

    #[test]
    fn blocks_and_output_are_limited() {
        assert_eq!(decompressed(&empty_blocks(MAX_BLOCKS - 4)), Ok(Vec::new()));
        assert_eq!(decompressed(&empty_blocks(MAX_BLOCKS + 4)), Err(ErrorCode::RequestTooLarge));
        let bomb = compressed(&vec![0; limits::REQUEST_BODY_BYTES + 1], 1);
        assert_eq!(decompressed(&bomb), Err(ErrorCode::RequestTooLarge));
    }

    #[test]
    fn output_is_charged_to_the_request() {
        let intake = Intake::default();
        let held = intake.begin(None, 0).unwrap();
        decompress(&compressed(&vec![0; 100_000], 6), &held).unwrap();
        assert_eq!(intake.held(), limits::REQUEST_OVERHEAD_BYTES + 100_000);
    }

    #[test]
    fn truncated_or_corrupt_input_is_rejected() {
        let mut file = compressed(b"Action=PutMetricData&Version=2010-08-01", 6);
        for length in 0..file.len() {
            assert_eq!(decompressed(&file[..length]), Err(ErrorCode::Serialization), "{length} bytes");
        }
        let checksum = file.len() - 8;
        file[checksum] ^= 1;
        assert_eq!(decompressed(&file), Err(ErrorCode::Serialization));
    }
}
