//! Uploaded images, and the photos and brand that use them.

use engine::storefront::ImageId;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// An uploaded image.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = Image)]
pub struct ImageJson {
    /// The hash of the content, and an extension.
    pub id: String,
    /// The path at which every node serves the image.
    pub url: String,
}

impl From<&ImageId> for ImageJson {
    fn from(id: &ImageId) -> ImageJson {
        ImageJson { id: id.to_string(), url: image_path(id) }
    }
}

pub fn image_path(id: &ImageId) -> String {
    format!("/assets/{id}")
}

/// The photos of an article.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = Photos)]
pub struct PhotosJson {
    /// One of the article's products.
    pub product_id: String,
    pub photos: Vec<ImageJson>,
}

impl PhotosJson {
    pub fn new(product: &str, photos: &[ImageId]) -> PhotosJson {
        PhotosJson { product_id: product.to_owned(), photos: photos.iter().map(ImageJson::from).collect() }
    }
}

/// The space that the cluster's images take, and the articles that have photos.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = ImageUsage)]
pub struct ImageUsageJson {
    pub used_bytes: u64,
    pub max_bytes: u64,
    pub articles: Vec<PhotosJson>,
}

/// The logo and color of the shop's pages and mail.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = Brand)]
pub struct BrandJson {
    /// The id of an image, or null for `default_logo_url`.
    #[schema(required)]
    pub logo: Option<String>,
    /// `#rrggbb`, or null for `default_color`.
    #[schema(required)]
    pub color: Option<String>,
    /// The configuration's `shop.logo_url`.
    #[schema(required)]
    pub default_logo_url: Option<String>,
    /// The configuration's `shop.color`.
    #[schema(required)]
    pub default_color: Option<String>,
}
