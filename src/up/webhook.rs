//! Webhook settings of a local cluster.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::Uri;
use uuid::Uuid;

use super::{ClusterDir, Error};

/// The name of the file that holds the signing key.
pub(super) const KEY_FILE: &str = "webhook.key";

/// Generates the signing key unless it exists.
pub(super) fn ensure_key(directory: &ClusterDir) -> Result<(), Error> {
    if directory.file(KEY_FILE).exists() {
        return Ok(());
    }
    let bytes = [Uuid::new_v4().into_bytes(), Uuid::new_v4().into_bytes()].concat();
    directory.write(KEY_FILE, &format!("whsec_{}\n", STANDARD.encode(bytes)))
}

/// Returns the `[[webhook]]` section of the configuration.
pub(super) fn config_section(url: &Uri) -> String {
    let url = toml::Value::from(url.to_string());
    format!("\n[[webhook]]\nname = \"local\"\nurl = {url}\nsecrets = [\"file:{KEY_FILE}\"]\n")
}
