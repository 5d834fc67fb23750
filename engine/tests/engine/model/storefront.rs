//! Compares uploads, their uses and their deletion with a simple model.

use std::cell::Cell;
use std::collections::BTreeMap;

use engine::limits::{IMAGE_PART_BYTES, UNUSED_IMAGE_RETENTION};
use engine::storefront::{Gallery, StorefrontCommand};
use engine::{Command, DurationMillis, Query, ShardResponse, UnixMillis};
use proptest::prelude::*;

use super::sale::{Subject, check};
use crate::fixtures::{image_id, parse_valid, upload};

const IMAGE_COUNT: u16 = 3;
const LOGO: &str = "logo";

#[derive(Clone, Debug)]
enum Step {
    /// Every image has two parts.
    Upload(u16, u32),
    /// Sets the logo, or a product's photo.
    Use(&'static str, Option<u16>),
    Wait,
}

#[derive(Default)]
struct Model {
    /// The number of stored parts, and the time of the last upload.
    images: BTreeMap<u16, (u32, UnixMillis)>,
    uses: BTreeMap<&'static str, u16>,
}

impl Model {
    fn part_count(&self, image: u16) -> u32 {
        self.images.get(&image).map_or(0, |&(count, _)| count)
    }

    /// Returns whether the step is accepted.
    fn apply(&mut self, step: &Step, now: UnixMillis) -> bool {
        let replaced = match *step {
            Step::Upload(image, part) if part <= self.part_count(image) => {
                self.images.insert(image, (self.part_count(image).max(part + 1), now));
                None
            }
            Step::Use(user, Some(image)) if self.part_count(image) == 2 => self.uses.insert(user, image),
            Step::Use(user, None) => self.uses.remove(user),
            _ => return false,
        };
        self.images.retain(|image, (_, time)| {
            self.uses.values().any(|used| used == image)
                || (replaced != Some(*image) && now.since(*time) < UNUSED_IMAGE_RETENTION)
        });
        true
    }

    fn compare(&self, subject: &Subject) {
        for image in 0..IMAGE_COUNT {
            for part in 0..2 {
                let stored = subject.shard.query(&Query::ImagePart(image_id(image), part));
                assert_eq!(stored.is_ok(), part < self.part_count(image));
            }
        }
        let view = match subject.shard.query(&Query::Storefront(0)) {
            Ok(ShardResponse::Storefront(view)) => view,
            _ => Default::default(),
        };
        let photos = view.galleries.iter().map(|it| (&*it.products[0], it.photos[0]));
        let uses = BTreeMap::from_iter(photos.chain(view.brand.logo.map(|logo| (LOGO, logo))));
        assert_eq!(uses, self.uses.iter().map(|(&user, &image)| (user, image_id(image))).collect());
    }
}

#[test]
fn images_match_model() {
    let user = prop::sample::select(vec![LOGO, "a", "b"]);
    let step = prop_oneof![
        4 => (0..IMAGE_COUNT, 0..2_u32).prop_map(|(image, part)| Step::Upload(image, part)),
        4 => (user, prop::option::of(0..IMAGE_COUNT)).prop_map(|(user, image)| Step::Use(user, image)),
        1 => Just(Step::Wait),
    ];
    let most_uses = Cell::new(0);
    check(step, |steps| {
        let mut subject = Subject::new();
        let mut model = Model::default();
        for (step, reloads) in steps {
            let command = match step {
                Step::Upload(image, part) => upload(image, IMAGE_PART_BYTES + 1, part),
                Step::Use(LOGO, image) => {
                    StorefrontCommand::SetBrand { logo: Some(image.map(image_id)), color: None }
                }
                Step::Use(product, image) => StorefrontCommand::SetPhotos {
                    gallery: Gallery {
                        products: vec![parse_valid(product)],
                        photos: Vec::from_iter(image.map(image_id)),
                    },
                    other_variants: Vec::new(),
                },
                Step::Wait => {
                    subject.now = subject.now.after(DurationMillis(UNUSED_IMAGE_RETENTION.0 / 2));
                    continue;
                }
            };
            let result = subject.send(Command::Storefront(Box::new(command)));
            assert_eq!(result.is_ok(), model.apply(&step, subject.now));
            subject.end_step(reloads);
            model.compare(&subject);
            most_uses.set(most_uses.get().max(model.uses.len()));
        }
    });
    assert_eq!(most_uses.get(), 3);
}
