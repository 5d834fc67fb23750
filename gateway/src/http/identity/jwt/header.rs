//! Reads a JWT's header. `jsonwebtoken` cannot, because it lacks the algorithm name `Ed25519` (RFC 9864).

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::Algorithm;
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::error::JwtError;

#[derive(Clone)]
pub(super) struct Header {
    pub(super) alg: Algorithm,
    pub(super) kid: Option<String>,
    /// A token for a special purpose declares it in a type such as `logout+jwt` (RFC 8725, section 3.11).
    pub(super) has_other_purpose: bool,
}

#[derive(Deserialize)]
struct Members {
    alg: String,
    kid: Option<String>,
    typ: Option<String>,
    crit: Option<IgnoredAny>,
    b64: Option<bool>,
}

impl Header {
    pub(super) fn of_token(token: &[u8]) -> Result<Header, JwtError> {
        let encoded = token.split(|&byte| byte == b'.').next().unwrap_or_default();
        let json = URL_SAFE_NO_PAD.decode(encoded).map_err(|_| JwtError::Malformed)?;
        let Members { alg, kid, typ, crit, b64 } =
            serde_json::from_slice(&json).map_err(|_| JwtError::Malformed)?;
        // No extension is supported (RFC 7515, section 4.1.11). serde would also read a struct from an array.
        if crit.is_some() || b64 == Some(false) || !json.trim_ascii_start().starts_with(b"{") {
            return Err(JwtError::Malformed);
        }

        let media_type = typ.unwrap_or_default().to_ascii_lowercase();
        let purpose = media_type.trim_start_matches("application/").split_once('+');
        Ok(Header {
            alg: if alg == "Ed25519" { Ok(Algorithm::EdDSA) } else { alg.parse() }
                .map_err(|_| JwtError::Malformed)?,
            kid,
            has_other_purpose: purpose.is_some_and(|(purpose, _)| !matches!(purpose, "at" | "id_token")),
        })
    }
}
