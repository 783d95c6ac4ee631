use super::*;

/// Returns a block whose DER header declares 72 bytes, which is 96 base64 digits.
fn block(label: &str, filler: &str) -> String {
    format!("-----BEGIN {label}-----\nMEYC{}\n{}\n-----END {label}-----\n", filler.repeat(60), filler.repeat(32))
}

fn utf16(text: &str) -> Vec<u8> {
    format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect()
}

fn indented(text: &str, by: &str) -> String {
    text.lines().map(|line| format!("{by}{line} \n")).collect()
}

#[test]
fn bundles_keep_every_certificate() {
    let one = block(CERTIFICATE, "a");
    let two = block(CERTIFICATE, "b");
    let both = format!("{one}{two}");
    for file in [
        both.clone().into_bytes(),
        format!("\u{feff}{one}\u{feff}{two}").into(),
        format!("{}{}", one.trim_end(), two.trim_end()).into(),
        format!("{one}{}", indented(&two, "\t ")).into(),
        indented(&both, "\u{a0}").into(),
        both.replace('\n', "\r\n").into(),
        both.replace('\n', "\r").into(),
        both.replace('\n', " ").into(),
        format!("```\n{one}{}subject=x\n{two}```", block("PRIVATE KEY", "k")).into(),
        [&b"subject=M\xfcller\n"[..], both.as_bytes()].concat(),
        utf16(&both),
        [one.as_bytes(), &utf16(&two)].concat(),
    ] {
        assert_eq!(certificates(&file), Ok(vec![one.clone(), two.clone()]), "{}", String::from_utf8_lossy(&file));
        assert_eq!(skipped_certificates(&file), None);
    }
}

#[test]
fn commented_out_certificate_is_not_trusted() {
    let one = block(CERTIFICATE, "a");
    let two = block(CERTIFICATE, "b");
    for disabled in [indented(&two, "# "), format!("#{two}")] {
        assert_eq!(certificates(format!("{one}{disabled}").as_bytes()), Ok(vec![one.clone()]));
    }
}

#[test]
fn skipped_certificates_are_reported() {
    let one = block(CERTIFICATE, "a");
    for (second, cause) in [
        (block("PKCS7", "b"), "line 5 starts a PKCS#7 bundle"),
        (one.replace(DASHES, "\u{2014}\u{2013}"), "line 5 is a malformed"),
        (one.replacen('-', "", 1), "line 5 is a malformed"),
    ] {
        let file = format!("{one}{second}");
        assert_eq!(certificates(file.as_bytes()), Ok(vec![one.clone()]));
        let skipped = skipped_certificates(file.as_bytes()).unwrap().to_string();
        assert!(skipped.starts_with(cause), "{skipped}");
    }
}

#[test]
fn damaged_certificate_errors_give_line_number() {
    let one = block(CERTIFICATE, "a");
    let without_end = one.replace("-----END CERTIFICATE-----\n", "");
    for (file, error) in [
        (" \n".to_owned(), PemError::Empty),
        ("MEYCaaaa".to_owned(), PemError::NoBlock),
        (format!("{one}{without_end}"), PemError::MissingEnd(5)),
        (format!("{without_end}{one}"), PemError::MissingEnd(1)),
        (one.replace('\n', "\\n"), PemError::SingleLine(1)),
        (one.replacen("\na", "\n> a", 1), PemError::Base64(3)),
        (one.replacen("aaaa", "", 1), PemError::Truncated(1)),
        (one.replacen("E-----", "E", 1), PemError::Boundary(1)),
    ] {
        assert_eq!(certificates(file.as_bytes()), Err(error), "{file}");
    }
}

#[test]
fn private_key_is_found_among_other_blocks() {
    for label in PRIVATE_KEYS {
        let key = block(label, "k");
        let file = block("EC PARAMETERS", "p") + block(CERTIFICATE, "a").trim_end() + &indented(&key, "  ");
        assert_eq!(*private_key(&utf16(&file)).unwrap(), key);
    }
}

#[test]
fn key_errors_never_quote_the_key() {
    let key = block("EC PRIVATE KEY", "k");
    for (file, cause) in [
        (block(CERTIFICATE, "a") + &block("ENCRYPTED PRIVATE KEY", "k"), "line 5 starts an encrypted private key"),
        (key.replacen('\n', "\nProc-Type: 4,ENCRYPTED\nDEK-Info: AES-128-CBC,00\n\n", 1), "an encrypted private key"),
        (key.replace('\n', " "), "line breaks are missing"),
        (block(CERTIFICATE, "k"), "a certificate, but the file has no private key"),
        (block("PUBLIC KEY", "k"), "a public key"),
        (block("kkkk", "k"), "neither a certificate nor"),
    ] {
        let error = private_key(file.as_bytes()).unwrap_err();
        assert!(error.to_string().contains(cause) && !format!("{error} {error:?}").contains("kkkk"), "{error}");
    }
}

#[test]
fn binary_formats_are_recognized() {
    for (start, format) in [
        (&b"\x30\x82\x01\x90\x30\x82\x01\x36\xa0\x03"[..], BinaryFormat::Certificate),
        (b"\x30\x81\x87\x02\x01\x00\x30\x13", BinaryFormat::PrivateKey),
        (b"\x30\x77\x02\x01\x01\x04\x20", BinaryFormat::PrivateKey),
        (b"\x30\x81\xec\x30\x57\x06\x09", BinaryFormat::OtherKey),
        (b"\x30\x80\x06\x09", BinaryFormat::Pkcs7),
        (b"\x30\x82\x04\x0a\x02\x01\x03\x30", BinaryFormat::Pkcs12),
    ] {
        assert_eq!(certificates(start), Err(PemError::Binary(format)));
        assert_eq!(private_key(start).unwrap_err(), PemError::Binary(format));
    }
}

#[test]
fn truncated_input_never_panics() {
    let file = utf16(&(block(CERTIFICATE, "a") + &block("PRIVATE KEY", "k")));
    for end in 0..file.len() {
        let _ = (certificates(&file[..end]), private_key(&file[..end]), skipped_certificates(&file[..end]));
    }
}
