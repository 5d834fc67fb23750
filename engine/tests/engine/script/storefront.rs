//! Parses the script steps for images, photos and the brand, and formats their results.

use engine::storefront::{Gallery, ImageId, StorefrontCommand, StorefrontView};
use engine::{Command, Query};

use super::print::format_optional;
use super::tokenizer::Tokenizer;
use crate::fixtures::{image_id, parse_valid, upload};

pub(crate) fn parse_command(verb: &str, words: &mut Tokenizer<'_>) -> Option<Command> {
    let command = match verb {
        "upload" => upload(words.parse("an image"), words.parse("its size"), words.parse("a part")),
        "photos" => {
            let products: String = words.parse("products");
            let mut other_variants = Vec::from_iter(products.split(',').map(parse_valid));
            let gallery = Gallery { products: vec![other_variants.remove(0)], photos: parse_images(words) };
            StorefrontCommand::SetPhotos { gallery, other_variants }
        }
        "logo" => StorefrontCommand::SetBrand { logo: Some(parse_images(words).pop()), color: None },
        "color" => StorefrontCommand::SetBrand { logo: None, color: Some(Some([words.parse("a shade"); 3])) },
        _ => return None,
    };
    Some(Command::Storefront(Box::new(command)))
}

fn parse_images(words: &mut Tokenizer<'_>) -> Vec<ImageId> {
    let list: String = words.parse("images or none");
    list.split(',').filter(|&word| word != "none").map(|number| image_id(parse_valid(number))).collect()
}

pub(crate) fn parse_query(verb: &str, words: &mut Tokenizer<'_>) -> Option<Query> {
    match verb {
        "storefront" => Some(Query::Storefront(words.next_word().map_or(0, parse_valid))),
        "image-part" => Some(Query::ImagePart(image_id(words.parse("an image")), words.parse("a part"))),
        _ => None,
    }
}

pub(crate) fn format_view(view: &StorefrontView) -> String {
    let mut text = format!("revision {}, {} bytes", view.revision, view.used_bytes())
        + &format_optional(", logo ", view.brand.logo.map(|id| id.hash))
        + &format_optional(", color ", view.brand.color.map(|[shade, ..]| shade));
    for (id, image) in &view.images {
        text += &format!("\nimage {}{}", id.hash, if image.is_complete { "" } else { ", incomplete" });
    }
    for Gallery { products, photos } in &view.galleries {
        let product = &products[0];
        text += &format!("\n{product}: {:?}", Vec::from_iter(photos.iter().map(|id| id.hash)));
    }
    text
}
