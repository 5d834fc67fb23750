//! `flashsale photo` and `flashsale brand`, which upload images.

mod image_file;

use std::path::{Path, PathBuf};
use std::time::Duration;

use api_model::request::{Body, BrandPatch, PhotosBody};
use api_model::{BrandJson, ImageJson, ImageUsageJson, PhotosJson};
use clap::Subcommand;
use engine::limits::PHOTOS_PER_ARTICLE;

use self::image_file::{Image, Purpose, read_image};
use super::table::{self, Table};
use super::{ApiClient, ApiRequest, ConnectionArgs, Error, product_path};

const UPLOAD_TIMEOUT: Duration = Duration::from_secs(90);

/// Subcommands of `flashsale photo`.
#[derive(Debug, Subcommand)]
pub enum PhotoCommand {
    /// Adds photos after those that an article has.
    Add(PhotoArgs),
    /// Replaces an article's photos.
    Set(PhotoArgs),
    /// Removes an article's photos.
    Clear {
        /// The id of any variant of the article.
        product: String,
        #[command(flatten)]
        connection: ConnectionArgs,
    },
    /// Lists the photos of all articles, and the space that they take.
    List {
        #[command(flatten)]
        connection: ConnectionArgs,
    },
}

#[derive(Debug, clap::Args)]
pub struct PhotoArgs {
    /// The id of any variant of the article.
    product: String,
    /// JPEG, PNG or WebP files of up to 2 MiB. Metadata such as the location is removed. Only the console scales
    /// photos down.
    #[arg(value_name = "FILE", required = true)]
    files: Vec<PathBuf>,
    #[command(flatten)]
    connection: ConnectionArgs,
}

/// Shows or changes the logo and color of the shop's pages and mail.
#[derive(Debug, clap::Args)]
pub struct BrandArgs {
    /// A JPEG, PNG or WebP file, or none for the configuration's logo.
    #[arg(long, value_name = "FILE")]
    logo: Option<PathBuf>,
    /// A color such as 0a7d55, or none for the configuration's color.
    #[arg(long, alias = "colour")]
    color: Option<String>,
    #[command(flatten)]
    connection: ConnectionArgs,
}

pub(super) async fn run_photo(command: PhotoCommand) -> Result<(), Error> {
    match command {
        PhotoCommand::Add(args) => set_photos(args, true).await,
        PhotoCommand::Set(args) => set_photos(args, false).await,
        PhotoCommand::Clear { product, connection } => {
            set_photos(PhotoArgs { product, files: Vec::new(), connection }, false).await
        }
        PhotoCommand::List { connection } => {
            let render = |ImageUsageJson { used_bytes, max_bytes, articles }| {
                format!(
                    "{}\n\n{} of {} MiB used",
                    format_photos(&articles),
                    used_bytes.div_ceil(1 << 20),
                    max_bytes >> 20
                )
            };
            connection.call_and_print(ApiRequest::get("/v1/images"), render).await
        }
    }
}

/// Checks the product and all files before it uploads any.
async fn set_photos(
    PhotoArgs { product, files, connection }: PhotoArgs,
    keeps_old: bool,
) -> Result<(), Error> {
    let api = connection.api_client()?;
    let path = product_path(&product, "/photos");
    let old: PhotosJson = api.call(ApiRequest::get(&path)).await?.json()?;
    let mut ids = Vec::from_iter(old.photos.into_iter().filter(|_| keeps_old).map(|photo| photo.id));

    let mut uploads = Vec::new();
    for file in &files {
        let Image { id, original_id, bytes } = read_image(file, Purpose::Photo)?;
        if !ids.contains(&id) {
            // The article can have this file unchanged, from an earlier release.
            match ids.iter().position(|known| *known == original_id) {
                Some(index) => ids[index] = id,
                None => ids.push(id),
            }
            uploads.push(bytes);
        }
        if ids.len() > PHOTOS_PER_ARTICLE {
            return Err(Error::Usage(format!(
                "an article can have {PHOTOS_PER_ARTICLE} photos; choose them with `flashsale photo set`"
            )));
        }
    }

    for bytes in uploads {
        upload(&api, bytes).await?;
    }
    connection
        .call_and_print(ApiRequest::put(path, PhotosBody { photos: ids }), |new| format_photos(&[new]))
        .await
}

pub(super) async fn run_brand(BrandArgs { logo, color, connection }: BrandArgs) -> Result<(), Error> {
    let logo = match logo {
        Some(path) if path == Path::new("none") => Some(None),
        Some(path) => {
            let bytes = read_image(&path, Purpose::Logo)?.bytes;
            Some(Some(upload(&connection.api_client()?, bytes).await?.id))
        }
        None => None,
    };
    let patch = BrandPatch { logo, color: color.map(|color| (color != "none").then_some(color)) };

    let request = if patch.to_json().is_empty() {
        ApiRequest::get("/v1/brand")
    } else {
        ApiRequest::patch("/v1/brand", patch)
    };
    let render = |brand: BrandJson| {
        let fields =
            [("logo", brand.logo.or(brand.default_logo_url)), ("color", brand.color.or(brand.default_color))];
        table::render_labeled_values(
            fields.into_iter().map(|(label, value)| (label, value.unwrap_or("none".to_owned()))),
        )
    };
    connection.call_and_print(request, render).await
}

async fn upload(api: &ApiClient, bytes: Vec<u8>) -> Result<ImageJson, Error> {
    api.call_with_backoff(ApiRequest::post_file("/v1/images", bytes).timeout(UPLOAD_TIMEOUT)).await?.json()
}

fn format_photos(articles: &[PhotosJson]) -> String {
    let mut table = Table::new(["product", "photo"]);
    for PhotosJson { product_id, photos } in articles {
        for photo in photos {
            table.push_row([product_id, &photo.url]);
        }
    }
    table.render()
}
