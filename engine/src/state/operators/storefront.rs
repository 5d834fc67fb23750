//! The uploaded images and their uses.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::state::state_hash::{DigestKind, DigestMixer, DigestSum};
use crate::types::storefront::{ImageId, ImagePart, StorefrontView};

/// Shared copy-on-write with snapshots. The content of a part is never copied.
#[derive(Clone, Default)]
pub(crate) struct Storefront {
    view: Arc<StorefrontView>,
    /// Each part has its digest, so that deleting an image does not read it.
    parts: Arc<BTreeMap<(ImageId, u32), (ImagePart, u64)>>,
}

impl Storefront {
    pub(crate) fn view(&self) -> &Arc<StorefrontView> {
        &self.view
    }

    pub(crate) fn part(&self, image: ImageId, index: u32) -> Option<&ImagePart> {
        self.parts.get(&(image, index)).map(|(part, _)| part)
    }

    pub(crate) fn parts(&self) -> impl Iterator<Item = &ImagePart> {
        self.parts.values().map(|(part, _)| part)
    }

    pub(crate) fn put_part(&mut self, part: ImagePart, state_hash: &mut DigestSum) {
        let digest = part_digest(&part);
        let old = Arc::make_mut(&mut self.parts).insert((part.image, part.index), (part, digest));
        state_hash.replace(old.map_or(0, |(_, digest)| digest), digest);
    }

    /// Also deletes the parts of the images that `view` no longer has.
    pub(crate) fn set_view(&mut self, view: Arc<StorefrontView>, state_hash: &mut DigestSum) {
        for (&id, image) in self.view.images.iter().filter(|(id, _)| !view.images.contains_key(id)) {
            let parts = Arc::make_mut(&mut self.parts);
            for (_, digest) in (0..image.part_count()).map_while(|index| parts.remove(&(id, index))) {
                state_hash.subtract(digest);
            }
        }
        state_hash.replace(view_digest(&self.view), view_digest(&view));
        self.view = view;
    }

    /// Reads every image.
    pub(crate) fn digest(&self) -> u64 {
        self.parts().map(part_digest).fold(view_digest(&self.view), u64::wrapping_add)
    }
}

fn view_digest(view: &StorefrontView) -> u64 {
    if view.revision == 0 { 0 } else { DigestMixer::new(DigestKind::Storefront).mix_encoded(view).finish() }
}

fn part_digest(part: &ImagePart) -> u64 {
    DigestMixer::new(DigestKind::ImagePart).mix_encoded(part).finish()
}
