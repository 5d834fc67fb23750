//! Webhook settings of a local cluster.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::Uri;
use uuid::Uuid;

use super::{Directory, Error};

/// The name of the file that holds the signing key.
pub(super) const KEY: &str = "webhook.key";

/// Generates the signing key unless it exists.
pub(super) fn key(directory: &Directory) -> Result<(), Error> {
    if directory.file(KEY).exists() {
        return Ok(());
    }
    let bytes = [Uuid::new_v4().into_bytes(), Uuid::new_v4().into_bytes()].concat();
    directory.write(KEY, &format!("whsec_{}\n", STANDARD.encode(bytes)))
}

/// Returns the `[[webhook]]` section of the configuration.
pub(super) fn section(url: &Uri) -> String {
    let url = toml::Value::from(url.to_string());
    format!("\n[[webhook]]\nname = \"local\"\nurl = {url}\nsecrets = [\"file:{KEY}\"]\n")
}
