//! Uploaded images, and the photos and brand that use them. One shard holds them for the whole cluster.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use bincode::{Decode, Encode};

use super::limits::IMAGE_PART_BYTES;
use super::text::ProductId;
use super::time::UnixMillis;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub enum ImageFormat {
    Jpeg,
    Png,
    Webp,
}

impl ImageFormat {
    pub const ALL: [ImageFormat; 3] = [ImageFormat::Jpeg, ImageFormat::Png, ImageFormat::Webp];

    fn extension(self) -> &'static str {
        match self {
            ImageFormat::Jpeg => "jpg",
            ImageFormat::Png => "png",
            ImageFormat::Webp => "webp",
        }
    }

    pub fn media_type(self) -> &'static str {
        match self {
            ImageFormat::Jpeg => "image/jpeg",
            ImageFormat::Png => "image/png",
            ImageFormat::Webp => "image/webp",
        }
    }
}

/// The hash of an image's content. Its text has an extension, by which CDNs decide to cache a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct ImageId {
    pub format: ImageFormat,
    pub hash: u128,
}

impl fmt::Display for ImageId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}.{}", self.hash, self.format.extension())
    }
}

impl FromStr for ImageId {
    type Err = ();

    fn from_str(text: &str) -> Result<ImageId, ()> {
        let (hash, _) = text.split_once('.').ok_or(())?;
        let hash = u128::from_str_radix(hash, 16).map_err(drop)?;
        // Only one spelling is valid, so that a CDN has one copy.
        let mut ids = ImageFormat::ALL.into_iter().map(|format| ImageId { format, hash });
        ids.find(|id| id.to_string() == text).ok_or(())
    }
}

/// [`IMAGE_PART_BYTES`] of an image, or its rest.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ImagePart {
    pub image: ImageId,
    pub index: u32,
    pub bytes: Arc<[u8]>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct StoredImage {
    pub bytes: u32,
    pub is_complete: bool,
    pub uploaded_at: UnixMillis,
}

impl StoredImage {
    pub fn part_count(&self) -> u32 {
        self.bytes.div_ceil(IMAGE_PART_BYTES)
    }
}

/// Overrides the configuration's logo and color.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Brand {
    pub logo: Option<ImageId>,
    /// Red, green and blue.
    pub color: Option<[u8; 3]>,
}

/// An article's photos. They belong to its products, so that they survive a change of its title.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Gallery {
    pub products: Vec<ProductId>,
    pub photos: Vec<ImageId>,
}

/// Everything but the content of the images.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct StorefrontView {
    /// The number of changes so far.
    pub revision: u64,
    pub brand: Brand,
    pub galleries: Vec<Gallery>,
    pub images: BTreeMap<ImageId, StoredImage>,
}

impl StorefrontView {
    /// Includes the room that unfinished uploads will need.
    pub fn used_bytes(&self) -> u64 {
        self.images.values().map(|image| u64::from(image.bytes)).sum()
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum StorefrontCommand {
    /// Stores a part of an image of `image_bytes`. Parts must come in order, and can be repeated.
    Upload { image_bytes: u32, part: ImagePart },
    /// Replaces the photos of the gallery's products, and removes those of `other_variants`.
    SetPhotos { gallery: Gallery, other_variants: Vec<ProductId> },
    /// `None` keeps a value.
    SetBrand { logo: Option<Option<ImageId>>, color: Option<Option<[u8; 3]>> },
}
