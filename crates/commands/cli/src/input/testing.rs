//! Test fixtures for input files.

/// Returns `text` as UTF-8 with and without a byte-order mark, and as UTF-16 in both byte orders.
pub(super) fn saved_forms(text: &str) -> [Vec<u8>; 4] {
    let utf16 = |bytes: fn(u16) -> [u8; 2]| -> Vec<u8> {
        ['\u{feff}'].into_iter().chain(text.chars()).collect::<String>().encode_utf16().flat_map(bytes).collect()
    };
    [text.into(), format!("\u{feff}{text}").into(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)]
}
