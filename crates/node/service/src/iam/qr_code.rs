//! Renders an MFA device's seed as a QR code for authenticator apps.

use qrcodegen::{QrCode, QrCodeEcc};
use types::{AccountId, ApiError, ErrorCode, Plaintext};

const ISSUER: &str = "Conclave";
/// Pixels per QR module, and the width in modules of the quiet zone that scanners need.
const SCALE: usize = 4;
const MARGIN: usize = 4;
const WHITE: u8 = 255;

/// Builds the `otpauth://` URI that authenticator apps expect in the QR code.
pub(crate) fn otpauth_uri(device: &str, account: AccountId, base32: &Plaintext) -> Plaintext {
    let seed = String::from_utf8_lossy(base32.expose_secret());
    // Escape the few characters allowed in a device name that are reserved in a URI.
    let device = device.replace('+', "%2B").replace('=', "%3D").replace(',', "%2C").replace('@', "%40");
    let text = format!("otpauth://totp/{ISSUER}:{device}%40{account}?secret={seed}&issuer={ISSUER}");
    Plaintext::new(text.into_bytes())
}

/// Renders `text` as a QR code in PNG format. Fails with InternalService if it cannot be encoded.
pub(crate) fn png(text: &Plaintext) -> Result<Plaintext, ApiError> {
    let text = String::from_utf8_lossy(text.expose_secret());
    let code = QrCode::encode_text(&text, QrCodeEcc::Medium).map_err(|_| ErrorCode::InternalService)?;
    let modules = usize::try_from(code.size()).unwrap_or_default();
    let side = (modules + 2 * MARGIN) * SCALE;
    let is_dark = |x: usize, y: usize| {
        let module =
            |at: usize| i32::try_from(at / SCALE).unwrap_or_default() - i32::try_from(MARGIN).unwrap_or_default();
        code.get_module(module(x), module(y))
    };
    let pixels: Vec<u8> = (0..side * side).map(|at| if is_dark(at % side, at / side) { 0 } else { WHITE }).collect();
    encode(side, &pixels).map(Plaintext::new).map_err(|error| {
        tracing::error!(%error, "failed to encode QR code as PNG");
        ErrorCode::InternalService.into()
    })
}

fn encode(side: usize, pixels: &[u8]) -> Result<Vec<u8>, png::EncodingError> {
    let mut out = Vec::new();
    let side = u32::try_from(side).unwrap_or_default();
    let mut encoder = png::Encoder::new(&mut out, side, side);
    encoder.set_color(png::ColorType::Grayscale);
    encoder.set_depth(png::BitDepth::Eight);
    let mut writer = encoder.write_header()?;
    writer.write_image_data(pixels)?;
    writer.finish()?;
    Ok(out)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seed_renders_as_png() {
        let text =
            otpauth_uri("anna@home", "123456789012".parse().unwrap(), &Plaintext::copy_from(b"JBSWY3DPEHPK3PXP"));
        let shown = String::from_utf8(text.expose_secret().to_vec()).unwrap();
        assert_eq!(shown, "otpauth://totp/Conclave:anna%40home%40123456789012?secret=JBSWY3DPEHPK3PXP&issuer=Conclave");
        let image = png(&text).unwrap();
        assert!(image.expose_secret().starts_with(b"\x89PNG\r\n\x1a\n"));
    }
}
