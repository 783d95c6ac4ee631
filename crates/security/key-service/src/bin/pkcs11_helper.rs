//! A standalone PKCS#11 helper process for tests. In production, the server binary is its own helper.

use std::process::ExitCode;

fn main() -> ExitCode {
    key_service::pkcs11::helper_main()
}
