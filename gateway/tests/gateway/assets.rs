//! Tests how static assets are served, and the security headers of the HTML pages that load them.

use std::io::Write;

use flate2::Compression;
use flate2::write::GzEncoder;
use gateway::{Assets, BuyerAuth, Config, LimiterConfig};

use crate::fixture::{GatewayFixture, test_config};

/// Returns a gateway whose assets all have `content`. Its rate limit allows one request per IP address.
fn gateway_with_assets(content: &str) -> GatewayFixture {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(content.as_bytes()).expect("written");
    let gzipped: &[u8] = encoder.finish().expect("compressed").leak();
    let names = ["console.js", "console.css", "docs.js", "docs.css", "page.css", "icon.svg", "shop.js"];
    let limiter_config = LimiterConfig { per_ip: "1/h burst 1".parse().ok(), ..LimiterConfig::default() };
    GatewayFixture::new(Config {
        assets: Assets::new(names.map(|name| (name, gzipped))),
        limiter_config,
        ..test_config(BuyerAuth::Service)
    })
}

fn asset_urls(html: &str) -> Vec<&str> {
    html.split('"').filter(|text| text.starts_with("/assets/")).collect()
}

#[tokio::test]
async fn pages_have_a_strict_csp_and_versioned_assets() {
    let (node, upgraded_node) = (gateway_with_assets("old"), gateway_with_assets("new"));
    for (path, file) in [
        ("/console", "console.js"),
        ("/docs", "docs.js"),
        ("/", "page.css"),
        ("/problems", "page.css"),
        ("/problems/sold_out", "page.css"),
    ] {
        let page = node.get(path).await;
        assert_eq!(page.header("content-type"), Some("text/html; charset=utf-8"));
        assert_eq!(page.header("x-content-type-options"), Some("nosniff"));
        assert_eq!(page.header("referrer-policy"), Some("strict-origin"));
        let policy: Vec<_> = page.header("content-security-policy").expect("a policy").split("; ").collect();
        for directive in
            ["default-src 'none'", "script-src 'self'", "connect-src 'self'", "frame-ancestors 'none'"]
        {
            assert!(policy.contains(&directive), "{path}: {policy:?}");
        }
        assert_eq!(policy.contains(&"img-src 'self' data: https: http:"), path == "/console");
        assert!(page.text().contains(&format!("\"/assets/{file}?v=")), "{}", page.text());
        for url in asset_urls(page.text()) {
            let (current_response, upgraded_response) = (node.get(url).await, upgraded_node.get(url).await);
            assert_eq!(
                current_response.header("cache-control"),
                Some("public, max-age=31536000, immutable"),
                "{url}"
            );
            assert_eq!(
                (upgraded_response.text(), upgraded_response.header("cache-control")),
                ("new", Some("no-cache")),
                "{url}"
            );
        }
    }
}

#[tokio::test]
async fn assets_honor_accept_encoding_and_if_none_match() {
    let node = gateway_with_assets("run()");
    let get = || node.get("/assets/console.js");
    for (accept_encoding, encoding) in
        [("br, GZIP;q=0.5", Some("gzip")), ("gzip; q=0.0, br", None), ("identity", None)]
    {
        let response = get().header("Accept-Encoding", accept_encoding).await;
        assert_eq!(response.header("content-encoding"), encoding, "{accept_encoding}");
        assert_eq!(response.header("content-type"), Some("text/javascript; charset=utf-8"));
        assert_eq!(response.header("vary"), Some("accept-encoding"));
        assert_eq!(response.header("x-content-type-options"), Some("nosniff"));
        assert!(encoding.is_some() || response.text() == "run()");
    }
    let response = get().await;
    let etag = response.header("etag").expect("an ETag");
    let cached = get().header("If-None-Match", &format!("\"other\", {etag}")).await;
    assert_eq!((cached.status, cached.text(), cached.header("etag")), (304, "", Some(etag)));
    assert_eq!(get().header("If-None-Match", "\"other\"").await.status, 200);
    for path in ["/assets/console.js.gz", "/assets/%FF", "/assets/..%2Fconsole.js"] {
        node.get(path).await.assert_problem(404, "not_found");
    }
}

#[tokio::test]
async fn only_the_sale_pages_assets_are_exempt_from_rate_limits() {
    let node = gateway_with_assets("run()");
    for (name, status) in [("docs.js", 200), ("docs.js", 429), ("shop.js", 200), ("icon.svg", 200)] {
        assert_eq!(
            node.get(&format!("/assets/{name}")).client_ip("203.0.113.1").await.status,
            status,
            "{name}"
        );
    }
}
