//! The scripts, stylesheets and images of the web pages.

use std::fmt;
use std::io::Read;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use flate2::read::GzDecoder;
use ring::digest::{SHA256, digest};

/// The files served under `/assets`. Empty by default. Cheap to clone.
///
/// The server binary embeds the files and passes them to [`Assets::new`], so that changing a page does not
/// recompile this crate.
#[derive(Clone, Default)]
pub struct Assets(Arc<[Asset]>);

pub(crate) struct Asset {
    name: &'static str,
    pub(crate) gzipped: &'static [u8],
    /// A hash of the content. A URL that includes it can be cached forever.
    pub(crate) content_hash: String,
    decompressed: OnceLock<Option<Bytes>>,
}

impl Assets {
    /// Takes each file's name, such as `console.js`, and its gzip-compressed content.
    pub fn new(files: impl IntoIterator<Item = (&'static str, &'static [u8])>) -> Assets {
        let assets = files.into_iter().map(|(name, gzipped)| Asset {
            name,
            gzipped,
            content_hash: hex::encode(&digest(&SHA256, gzipped).as_ref()[..8]),
            decompressed: OnceLock::new(),
        });
        Assets(assets.collect())
    }

    pub(crate) fn get(&self, name: &str) -> Option<&Asset> {
        self.0.iter().find(|asset| asset.name == name)
    }

    /// Returns the URL of the current version of an asset.
    pub(crate) fn url(&self, name: &str) -> String {
        match self.get(name) {
            Some(asset) => format!("/assets/{name}?v={}", asset.content_hash),
            None => format!("/assets/{name}"),
        }
    }
}

/// Shows only the names.
impl fmt::Debug for Assets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.0.iter().map(|asset| asset.name)).finish()
    }
}

impl Asset {
    pub(crate) fn content_type(&self) -> &'static str {
        match self.name.rsplit('.').next() {
            Some("js") => "text/javascript; charset=utf-8",
            Some("css") => "text/css; charset=utf-8",
            Some("svg") => "image/svg+xml",
            _ => "text/plain; charset=utf-8",
        }
    }

    /// Returns the uncompressed content, or `None` if the file is not valid gzip. Browsers accept gzip and
    /// never need this content, so it is computed on first use.
    pub(crate) fn decompressed(&self) -> Option<Bytes> {
        let inflate = || {
            let mut content = Vec::new();
            GzDecoder::new(self.gzipped).read_to_end(&mut content).ok().map(|_| content.into())
        };
        self.decompressed.get_or_init(inflate).clone()
    }
}
