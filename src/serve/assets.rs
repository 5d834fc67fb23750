//! Embeds the web pages' compiled files in the binary. The files are committed in `web/dist`, so building the
//! binary does not need Node.js.

use gateway::Assets;

macro_rules! embed {
    ($($name:literal),*) => {
        [$(($name, include_bytes!(concat!("../../web/dist/", $name, ".gz")).as_slice())),*]
    };
}

pub(super) fn embedded_assets() -> Assets {
    Assets::new(embed!(
        "console.css",
        "console.js",
        "docs.css",
        "docs.js",
        "gate.css",
        "gate.js",
        "icon.svg",
        "licenses.txt",
        "oauth.js",
        "page.css",
        "shop.css",
        "shop.js"
    ))
}
