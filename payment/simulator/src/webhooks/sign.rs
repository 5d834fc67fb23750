//! The `Stripe-Signature` header: one HMAC-SHA256 of the timestamp and body per valid secret.

use std::fmt::Write;

use hmac::{Hmac, Mac};
use sha2::Sha256;

use crate::object::endpoint::SigningSecret;

/// Returns the header value for `body`, sent at Unix time `seconds`.
pub(super) fn signature_header(secrets: &[&SigningSecret], seconds: i64, body: &str) -> String {
    let mut header = format!("t={seconds}");
    for secret in secrets {
        let mut mac =
            Hmac::<Sha256>::new_from_slice(secret.0.as_bytes()).expect("HMAC accepts keys of any length");
        mac.update(format!("{seconds}.").as_bytes());
        mac.update(body.as_bytes());
        header.push_str(",v1=");
        for byte in mac.finalize().into_bytes() {
            write!(header, "{byte:02x}").expect("writing to a String cannot fail");
        }
    }
    header
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected value was computed with Python's `hmac` module.
    #[test]
    fn signature_matches_official_clients() {
        let secret = SigningSecret("whsec_test".into());
        let header = signature_header(&[&secret, &secret], 1_700_000_000, "{\"id\":\"evt_1\"}");
        let signature = "v1=c89214b5b5da833daed6f0b8c5bb6bd58cea9022bd80ccc78230f3942d632925";
        assert_eq!(header, format!("t=1700000000,{signature},{signature}"));
    }
}
