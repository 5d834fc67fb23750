//! Tests uploaded images, articles' photos and the brand.

use axum::http::Method;
use gateway::{BuyerAuth, Config, SalePageConfig, ShopProfile};
use serde_json::{Value, json};

use crate::client::{TestRequest, TestResponse};
use crate::fixture::{ADMIN_TOKEN, GatewayFixture, test_config};
use crate::gates::sync;

/// Returns text that starts like an image.
pub(crate) fn webp(content: &str) -> String {
    format!("RIFF\x04\0\0\0WEBP{content}")
}

fn config() -> Config {
    let page = SalePageConfig {
        url: Some("https://shop.example".to_owned()),
        profile: ShopProfile { color: Some("#111111".to_owned()), ..ShopProfile::default() },
        ..SalePageConfig::default()
    };
    Config { sale_page: Some(page.clone()), waiting_page: page, ..test_config(BuyerAuth::Open) }
}

async fn upload(node: &GatewayFixture, file: &str) -> TestResponse {
    node.post("/v1/images").bearer_token(ADMIN_TOKEN).body_with_content_type("image/png", file).await
}

async fn put_photos(node: &GatewayFixture, product: &str, ids: Value) -> TestResponse {
    node.put(&format!("/v1/products/{product}/photos"))
        .bearer_token(ADMIN_TOKEN)
        .json(&json!({ "photos": ids }))
        .await
}

async fn photos_on_page(node: &GatewayFixture) -> Value {
    sync(node).await;
    let page = node.get("/v1/shop/drop").await.assert_status(200);
    page["products"].as_array().expect("a list").iter().map(|product| product["photos"].clone()).collect()
}

#[tokio::test]
async fn another_node_serves_an_upload_at_once_with_the_type_of_its_content() {
    let node = GatewayFixture::new(config());
    let file = webp(&String::from_iter((0..30_000).map(|number| number.to_string())));
    let url = upload(&node, &file).await.string_field("url");
    assert_eq!(upload(&node, &file).await.string_field("url"), url);
    let image = node.other_node(config()).get(&url).await;
    assert!(image.text() == file);
    let headers = ["content-type", "cache-control", "x-content-type-options"].map(|name| image.header(name));
    assert_eq!(headers, ["image/webp", "public, max-age=31536000, immutable", "nosniff"].map(Some));
    node.get(&url.replace("webp", "png")).await.assert_problem(404, "not_found");
}

#[tokio::test]
async fn upload_is_served_at_once_although_made_up_ids_are_asked_for() {
    let node = GatewayFixture::new(config());
    let url = upload(&node, &webp("photo")).await.string_field("url");
    let other = node.other_node(config());
    let made_up = (0..100).map(|_| other.get(&url.replace("webp", "png")).send());
    for response in futures_util::future::join_all(made_up).await {
        response.assert_problem(404, "not_found");
    }

    let url = upload(&node, &webp("later photo")).await.string_field("url");
    assert!(other.get(&url).await.text() == webp("later photo"));
}

#[tokio::test]
async fn thumbnail_is_the_appended_copy_or_else_the_photo() {
    let node = GatewayFixture::new(config());
    let small = webp("tiny");
    // The copy starts in one part and ends in the next.
    let photo = webp(&"a".repeat((64 << 10) - 20));
    let id = upload(&node, &format!("{photo}{small}\0\x10THUMBNAIL")).await.string_field("id");
    assert_eq!(node.get(&format!("/assets/small-{id}")).await.text(), small);

    for content in ["plain", "\x7f\x7fTHUMBNAIL", "<svg>\0\x05THUMBNAIL"] {
        let id = upload(&node, &webp(content)).await.string_field("id");
        let response = node.get(&format!("/assets/small-{id}")).await;
        assert_eq!(response.status, 302);
        assert_eq!(response.header("location"), Some(id.as_str()));
    }
}

#[tokio::test]
async fn photo_and_thumbnail_are_served_without_their_position() {
    let node = GatewayFixture::new(config());
    let chunks = "WEBPVP8X\x0a\0\0\0\0\0\0\0\0\0\0\0\0\0VP8L\x02\0\0\0..";
    let (located, clean) =
        (format!("RIFF\x2e\0\0\0{chunks}XMP \x06\0\0\0N52E13"), format!("RIFF\x20\0\0\0{chunks}"));
    let id = upload(&node, &format!("{located}{located}\0\x36THUMBNAIL")).await.string_field("id");

    assert_eq!(node.get(&format!("/assets/{id}")).await.text(), format!("{clean}{clean}\0\x28THUMBNAIL"));
    assert_eq!(node.get(&format!("/assets/small-{id}")).await.text(), clean);
}

#[tokio::test]
async fn other_files_are_refused_with_a_remedy() {
    let node = GatewayFixture::new(config());
    for (file, remedy) in [
        ("\u{feff} <svg onload=alert(1)>", "SVG or HTML, which can contain scripts; export"),
        ("GIF89a", "a GIF; export"),
        ("\0\0\0\x18ftypheic", "HEIC"),
        ("RIFF\x7f\0\0\0WEBP", "incomplete"),
        ("--boundary\r\n", "--data-binary"),
        ("", "empty"),
    ] {
        upload(&node, file).await.assert_invalid_request(&[remedy]);
    }
    upload(&node, &webp(&"a".repeat(2 << 20))).await.assert_problem_detail(
        413,
        "invalid_request",
        &["scale it down"],
    );
}

#[tokio::test(start_paused = true)]
async fn photos_belong_to_an_article_and_are_deleted_with_their_last_use() {
    let node = GatewayFixture::new(config());
    let other = node.other_node(config());
    for id in ["drop.l", "drop.m"] {
        node.create_product(id, json!({})).await;
    }
    let id = upload(&node, &webp("front")).await.string_field("id");
    let url = format!("/assets/{id}");
    put_photos(&node, "drop.m", json!(vec![&id; 9])).await.assert_invalid_request(&["up to 8"]);
    put_photos(&node, "drop.xl", json!([id])).await.assert_problem(404, "not_found");
    node.create_product("drop.vip", json!({ "requires_code": true })).await;
    put_photos(&node, "drop.vip", json!([id])).await.assert_status(200);
    assert_eq!(photos_on_page(&other).await, json!([null, null]));
    put_photos(&node, "drop.m", json!([id, id])).await.assert_status(200);
    put_photos(&node, "drop.vip", json!([])).await.assert_status(200);
    node.create_product("drop.cap", json!({})).await;
    assert_eq!(photos_on_page(&other).await, json!([[url], [url], [url]]));
    node.admin_post("/v1/products/drop.m/archive", "k").await.assert_status(200);
    node.patch_product("drop.l", &json!({ "article": "Hoodie" })).await.assert_status(200);
    assert_eq!(photos_on_page(&other).await, json!([null, [url]]));
    assert!(other.get("/shop/drop").await.text().contains(&format!("\"https://shop.example{url}\"")));

    put_photos(&node, "drop.l", json!([])).await.assert_status(200);
    assert_eq!(photos_on_page(&other).await, json!([null, null]));
    other.get(&url).await.assert_problem(404, "not_found");
    put_photos(&node, "drop.l", json!([id])).await.assert_problem_detail(
        409,
        "conflict",
        &["upload it again"],
    );
    let log = node.get("/v1/activity").bearer_token(ADMIN_TOKEN).await;
    assert_eq!(["put_photos", "upload_image"].map(|action| log.text().matches(action).count()), [4, 0]);
}

#[tokio::test(start_paused = true)]
async fn brand_reaches_every_page_without_a_restart() {
    let node = GatewayFixture::new(config());
    let other = node.other_node(config());
    node.create_product("drop", json!({})).await;
    let gate = json!({ "origins": ["https://site.example"], "max_active": 1 });
    node.put("/v1/gates/site").bearer_token(ADMIN_TOKEN).json(&gate).await.assert_status(200);
    let logo = upload(&node, &webp("logo")).await.string_field("id");
    let patch = |fields: Value| {
        TestRequest::new(&node.app, Method::PATCH, "/v1/brand").bearer_token(ADMIN_TOKEN).json(&fields)
    };
    patch(json!({ "color": "green" })).await.assert_invalid_request(&["`color`"]);
    for (fields, color) in
        [(json!({ "logo": logo, "color": "0A7" }), "#00aa77"), (json!({ "color": null }), "#111111")]
    {
        patch(fields).await.assert_status(200);
        sync(&other).await;
        for (path, base) in
            [("/v1/shop", "\""), ("/v1/shop/drop", "\""), ("/v1/gates/site/_flashsale/wait?cookie=set", ".")]
        {
            let page = other.get(path).await;
            assert!(
                page.text().contains(color) && page.text().contains(&format!("{base}/assets/{logo}")),
                "{path}"
            );
        }
    }
    assert_eq!(other.get(&format!("/v1/gates/site/_flashsale/assets/{logo}")).await.text(), webp("logo"));
}
