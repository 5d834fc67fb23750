//! Routes that upload images and set an article's photos.

use std::sync::Arc;
use std::time::{Duration, Instant};

use api_model::request::PhotosBody;
use api_model::{ImageJson, ImageUsageJson, PhotosJson, SalePageProductJson, image_path};
use axum::http::StatusCode;
use axum::response::Response;
use catalog::image::{InvalidImage, identify_image, without_metadata};
use engine::limits::{ALL_IMAGES_BYTES_MAX, IMAGE_BYTES_MAX, IMAGE_PART_BYTES};
use engine::storefront::{Gallery, ImageId, ImagePart, StorefrontCommand};
use engine::view::ProductView;
use engine::{ProductFilter, ProductId, ProductStatus};
use tokio::sync::Semaphore;

use crate::backend_api::SubmitError;
use crate::handler::api_request::ApiRequest;
use crate::handler::context::HandlerContext;
use crate::handler::openapi::{AuthRequirement, ResponseObject, get, post, put};
use crate::handler::operator_change;
use crate::handler::responses::json_response;
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::http::identity::Role;
use crate::http::path_id::PathId;
use crate::http::problem::{ErrorCode, Problem};

pub(crate) const IMAGES_PATH: &str = "/v1/images";
const PHOTOS_PATH: &str = "/v1/products/{id}/photos";
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(60);
/// After each part, an upload leaves the shard to its sales for as long as the part took, up to this limit.
const PART_PAUSE_MAX: Duration = Duration::from_millis(20);
/// How many of a group's products are read to find its articles. The sale page reads no more.
const GROUP_PRODUCTS_MAX: usize = 5_000;
/// How many variants a gallery names. The others find it through these.
const GALLERY_PRODUCTS_MAX: usize = 20;

/// Bounds the files in memory, and the parts in one log entry.
static UPLOAD_PERMITS: Semaphore = Semaphore::const_new(4);

pub(crate) fn declare_routes(table: &mut RouteTable) {
    post(IMAGES_PATH, "upload_image", "Upload an image")
        .requires_auth(AuthRequirement::Role(Role::Admin))
        .description(
            "Stores a JPEG, PNG or WebP file of up to 2 MiB without its metadata, and makes it public. Use it as a photo \
             or logo within 10 minutes. The same file always gets the same id.",
        )
        .binary_body()
        .json_response::<ImageJson>(200, "Returns the image.")
        .error_codes(&[ErrorCode::Conflict])
        .register(table, RouteCategory::Operator, upload_image);

    get(IMAGES_PATH, "list_images", "List the photos of all articles")
        .requires_auth(AuthRequirement::Role(Role::Viewer))
        .json_response::<ImageUsageJson>(200, "Returns the photos, also those of archived products.")
        .register(table, RouteCategory::Operator, list_images);

    get(PHOTOS_PATH, "get_photos", "Retrieve an article's photos")
        .requires_auth(AuthRequirement::Role(Role::Viewer))
        .json_response::<PhotosJson>(200, "Returns the photos of the product's article.")
        .register(table, RouteCategory::Operator, get_photos);

    put(PHOTOS_PATH, "put_photos", "Set an article's photos")
        .requires_auth(AuthRequirement::Role(Role::Admin))
        .description(
            "Applies to all products of the group that have this product's `article`, or to the whole group if \
             none has an `article`. A hidden product without an `article` has its own photos. \
             An image is deleted with its last use.",
        )
        .request_body::<PhotosBody>()
        .json_response::<PhotosJson>(200, "Returns the photos.")
        .error_codes(&[ErrorCode::Conflict])
        .register(table, RouteCategory::Operator, put_photos);
}

impl ResponseObject for ImageJson {}
impl ResponseObject for ImageUsageJson {}
impl ResponseObject for PhotosJson {}

/// The photos of one group's articles.
pub(crate) struct GroupPhotos {
    has_articles: bool,
    galleries: Vec<(Vec<Arc<ProductView>>, Vec<ImageId>)>,
}

impl GroupPhotos {
    pub(crate) fn new(context: &HandlerContext, group: &str) -> GroupPhotos {
        let mut galleries = Vec::new();
        for Gallery { products, photos } in &context.storefront().galleries {
            if products.first().is_some_and(|id| id.group() == group) {
                let products =
                    products.iter().filter_map(|id| context.backend.shard_client.cached_product(id));
                galleries.push((products.collect(), photos.clone()));
            }
        }
        let has_articles = !galleries.is_empty() && names_articles(&live_products(context, group));
        GroupPhotos { has_articles, galleries }
    }

    /// A variant that was added later has the photos of the others.
    pub(crate) fn of(&self, product: &ProductView) -> &[ImageId] {
        let own = self.galleries.iter().find(|(members, _)| members.iter().any(|it| it.id == product.id));
        let is_variant = |other: &Arc<ProductView>| is_same_article(product, other, self.has_articles);
        let gallery =
            own.or_else(|| self.galleries.iter().rfind(|(members, _)| members.iter().any(is_variant)));
        gallery.map_or(&[], |(_, photos)| photos)
    }

    pub(crate) fn product_json(&self, product: &ProductView) -> SalePageProductJson {
        SalePageProductJson::new(product, self.of(product).iter().map(image_path).collect())
    }
}

fn live_products(context: &HandlerContext, group: &str) -> Vec<Arc<ProductView>> {
    let filter = ProductFilter { sku: None, group: group.parse().ok() };
    let mut products = context.backend.shard_client.cached_products(&filter, None, GROUP_PRODUCTS_MAX);
    products.retain(|product| product.status != ProductStatus::Archived);
    products
}

fn names_articles(products: &[Arc<ProductView>]) -> bool {
    products.iter().any(|product| product.details.article.is_some() && !*product.details.requires_code)
}

/// Unlike the engine's rule for purchase limits, this keeps hidden products apart. The console repeats it in
/// `web/src/console/images/articles.ts`.
fn is_same_article(product: &ProductView, other: &ProductView, group_has_articles: bool) -> bool {
    match [product, other].map(|it| &*it.details.article) {
        _ if product.id == other.id => true,
        // A hidden product's photo must not become that of the whole group.
        [None, None] => {
            !group_has_articles && !*product.details.requires_code && !*other.details.requires_code
        }
        [own, others] => own == others,
    }
}

async fn upload_image(mut request: ApiRequest) -> Result<Response, Problem> {
    // An unauthorized client must not make the node buffer a file.
    let context = request.authorize()?;
    // The log records an image's use instead.
    operator_change::skip_record();
    let permit = tokio::time::timeout_at(request.deadline.into(), UPLOAD_PERMITS.acquire()).await;
    let _permit = permit.map_err(|_| SubmitError::Overloaded)?;
    request.deadline = Instant::now() + UPLOAD_TIMEOUT;
    let file = request.read_upload(IMAGE_BYTES_MAX as usize, &InvalidImage::TooLarge.to_string()).await?;

    // Hashing a file takes milliseconds, which the other requests of this thread would have to wait.
    let prepare = move || without_metadata(&file).and_then(|file| Ok((identify_image(&file)?, file)));
    let prepared = tokio::task::spawn_blocking(prepare).await.map_err(|_| Problem::internal())?;
    let (image, file) = prepared.map_err(|error| Problem::invalid_request(error.to_string()))?;
    let image_bytes = u32::try_from(file.len()).map_err(|_| Problem::internal())?;

    let mut pause = None;
    for (index, bytes) in (0..).zip(file.chunks(IMAGE_PART_BYTES as usize)) {
        if let Some(pause) = pause {
            tokio::time::sleep(pause).await;
        }

        let started_at = Instant::now();
        let part = ImagePart { image, index, bytes: bytes.into() };
        context.change_storefront(StorefrontCommand::Upload { image_bytes, part }).await?;
        pause = Some(started_at.elapsed().min(PART_PAUSE_MAX));
    }
    Ok(json_response(StatusCode::OK, &ImageJson::from(&image)))
}

async fn list_images(request: ApiRequest) -> Result<Response, Problem> {
    let storefront = request.authorize()?.current_storefront(request.deadline).await?;
    let usage = ImageUsageJson {
        used_bytes: storefront.used_bytes(),
        max_bytes: ALL_IMAGES_BYTES_MAX,
        articles: storefront
            .galleries
            .iter()
            .filter_map(|it| Some(PhotosJson::new(it.products.first()?, &it.photos)))
            .collect(),
    };
    Ok(json_response(StatusCode::OK, &usage))
}

async fn get_photos(PathId(id): PathId<ProductId>, request: ApiRequest) -> Result<Response, Problem> {
    let (product, group) = read_current(&request.authorize()?, &id, request.deadline).await?;
    Ok(json_response(StatusCode::OK, &PhotosJson::new(&id, group.of(&product))))
}

async fn put_photos(PathId(id): PathId<ProductId>, mut request: ApiRequest) -> Result<Response, Problem> {
    let mut photos = Vec::new();
    for id in request.parse_body::<PhotosBody>().await?.photos {
        if !photos.contains(&id) {
            photos.push(id);
        }
    }

    let context = request.authorize()?;
    let (product, group) = read_current(&context, &id, request.deadline).await?;
    let live = live_products(&context, id.group());
    let has_articles = names_articles(&live);
    let is_variant = |other: &ProductView| is_same_article(&product, other, has_articles);
    // An archived variant can have the article's former title, and must not keep the old photos stored.
    let old_galleries = group.galleries.iter().filter(|(members, _)| members.iter().any(|it| is_variant(it)));
    let replaced = old_galleries
        .flat_map(|(members, _)| members)
        .filter(|it| is_variant(it) || it.status == ProductStatus::Archived);
    let other_variants = replaced.map(|it| it.id.clone()).collect();
    let variants = live.iter().filter(|it| it.id != id && is_variant(it)).map(|it| &it.id);
    let products = [&id].into_iter().chain(variants).take(GALLERY_PRODUCTS_MAX).cloned().collect();
    let response = json_response(StatusCode::OK, &PhotosJson::new(&id, &photos));
    context
        .change_storefront(StorefrontCommand::SetPhotos {
            gallery: Gallery { products, photos },
            other_variants,
        })
        .await?;
    context.current_storefront(request.deadline).await.map_err(|_| SubmitError::OutcomeUnknown)?;
    Ok(response)
}

async fn read_current(
    context: &HandlerContext,
    id: &ProductId,
    deadline: Instant,
) -> Result<(Arc<ProductView>, GroupPhotos), Problem> {
    context.catch_up_shards(vec![context.shard_of(id)], deadline).await?;
    context.current_storefront(deadline).await?;
    let product = context.backend.shard_client.cached_product(id).ok_or_else(Problem::not_found)?;
    Ok((product, GroupPhotos::new(context, id.group())))
}
