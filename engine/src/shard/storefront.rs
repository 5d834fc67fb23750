//! Stores images, sets their uses, and deletes those that have none.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::Shard;
use super::context::{ApplyContext, HandlerResult, OK_NO_RESPONSE};
use crate::types::limits::{
    ALL_IMAGES_BYTES_MAX, GALLERY_ID_BYTES_MAX, IMAGE_BYTES_MAX, IMAGE_PART_BYTES, IMAGES_MAX,
    PHOTOS_PER_ARTICLE, UNUSED_IMAGE_RETENTION,
};
use crate::types::storefront::{ImageId, ImagePart, StoredImage, StorefrontCommand, StorefrontView};
use crate::types::{ConflictingStatus, Refusal};

const IMAGE_MISSING: Refusal = Refusal::Conflict(ConflictingStatus::ImageMissing);
const IMAGES_FULL: Refusal = Refusal::Conflict(ConflictingStatus::ImagesFull);

pub(super) fn run(ctx: &mut ApplyContext<'_>, command: &StorefrontCommand) -> HandlerResult {
    ctx.check_operator_idempotency_key_limit()?;
    ctx.check_idempotency_key_unused()?;
    match command {
        StorefrontCommand::Upload { image_bytes, part } => upload(ctx.shard, *image_bytes, part),
        StorefrontCommand::SetPhotos { gallery, other_variants } => change_view(ctx.shard, |view| {
            let replaced = BTreeSet::from_iter(other_variants.iter().chain(&gallery.products));
            for old in &mut view.galleries {
                old.products.retain(|product| !replaced.contains(product));
            }
            view.galleries.push(gallery.clone());
            view.galleries.retain(|it| !it.products.is_empty() && !it.photos.is_empty());
        }),
        StorefrontCommand::SetBrand { logo, color } => change_view(ctx.shard, |view| {
            view.brand.logo = logo.unwrap_or(view.brand.logo);
            view.brand.color = color.unwrap_or(view.brand.color);
        }),
    }?;
    OK_NO_RESPONSE
}

fn upload(shard: &mut Shard, bytes: u32, part: &ImagePart) -> Result<(), Refusal> {
    let old = shard.storefront.view().images.get(&part.image).copied();
    let bytes_left = bytes.saturating_sub(part.index.saturating_mul(IMAGE_PART_BYTES));
    let fits = bytes_left > 0
        && part.bytes.len() == bytes_left.min(IMAGE_PART_BYTES) as usize
        && old.is_none_or(|old| old.bytes == bytes)
        && (part.index == 0 || shard.storefront.part(part.image, part.index - 1).is_some());
    if !fits {
        return Err(IMAGE_MISSING);
    }
    let is_last = bytes_left <= IMAGE_PART_BYTES;
    if part.index == 0 || is_last {
        let is_complete = is_last || old.is_some_and(|old| old.is_complete);
        let image = StoredImage { bytes, is_complete, uploaded_at: shard.now };
        change_view(shard, |view| {
            view.images.insert(part.image, image);
        })?;
    }
    // Replacing a part would leave the node's readers with a second copy.
    if shard.storefront.part(part.image, part.index).is_none() {
        shard.storefront.put_part(part.clone(), &mut shard.digest);
    }
    Ok(())
}

fn change_view(shard: &mut Shard, change: impl FnOnce(&mut StorefrontView)) -> Result<(), Refusal> {
    let old = &**shard.storefront.view();
    let mut view = old.clone();
    change(&mut view);
    let used = used_images(&view);
    if !used.iter().all(|id| view.images.get(id).is_some_and(|image| image.is_complete)) {
        return Err(IMAGE_MISSING);
    }
    let used_before = used_images(old);
    view.images.retain(|id, image| {
        let awaits_use =
            !used_before.contains(id) && shard.now < image.uploaded_at.after(UNUSED_IMAGE_RETENTION);
        used.contains(id) || awaits_use
    });
    if !is_within_limits(&view) {
        return Err(IMAGES_FULL);
    }
    if view != *old {
        view.revision += 1;
        shard.storefront.set_view(Arc::new(view), &mut shard.digest);
    }
    Ok(())
}

fn used_images(view: &StorefrontView) -> BTreeSet<ImageId> {
    view.galleries.iter().flat_map(|gallery| &gallery.photos).copied().chain(view.brand.logo).collect()
}

fn is_within_limits(view: &StorefrontView) -> bool {
    let products = view.galleries.iter().flat_map(|gallery| &gallery.products);
    view.used_bytes() <= ALL_IMAGES_BYTES_MAX
        && view.images.len() <= IMAGES_MAX
        && view.images.values().all(|image| image.bytes <= IMAGE_BYTES_MAX)
        && view.galleries.iter().map(|gallery| gallery.photos.len()).sum::<usize>() <= IMAGES_MAX
        && view.galleries.iter().all(|gallery| gallery.photos.len() <= PHOTOS_PER_ARTICLE)
        && products.map(|id| id.len()).sum::<usize>() <= GALLERY_ID_BYTES_MAX
}
