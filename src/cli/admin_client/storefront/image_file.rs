//! Turns a merchant's file into an image to upload.

use std::io::Cursor;
use std::path::Path;

use catalog::image::{InvalidImage, append_thumbnail, appended_thumbnail, identify_image, without_metadata};
use engine::limits::IMAGE_BYTES_MAX;
use image::codecs::jpeg::JpegEncoder;
use image::{DynamicImage, ImageDecoder, ImageReader, ImageResult, Limits, Rgba, RgbaImage, imageops};

use crate::admin_client::Error;
use crate::admin_client::input_file::read_file_or_stdin;
use crate::output;

/// Three times the size at which the sale page shows it.
const THUMBNAIL_PIXELS: u32 = 168;
const THUMBNAIL_QUALITY: u8 = 85;
/// A thumbnail would save little on a photo of this size.
const SMALL_PHOTO_BYTES: usize = 16_000;

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Purpose {
    Photo,
    Logo,
}

/// An image without its metadata.
pub(super) struct Image {
    pub id: String,
    /// The id of the file as it is on disk.
    pub original_id: String,
    pub bytes: Vec<u8>,
}

pub(super) fn read_image(path: &Path, purpose: Purpose) -> Result<Image, Error> {
    let name = path.display();
    let invalid = |error: InvalidImage| Error::Usage(format!("{name}: {error}"));
    let original = read_file_or_stdin(path, IMAGE_BYTES_MAX as usize)
        .map_err(|error| Error::Usage(format!("cannot read {name}: {error}")))?;
    let original_id = identify_image(&original).map_err(invalid)?;
    // The server does this too, but the id depends on it.
    let mut bytes = without_metadata(&original).map_err(invalid)?;

    if purpose == Purpose::Photo && bytes.len() > SMALL_PHOTO_BYTES && appended_thumbnail(&bytes).is_none() {
        match draw_thumbnail(&bytes).ok().and_then(|thumbnail| append_thumbnail(&bytes, &thumbnail)) {
            Some(extended) => bytes = extended,
            None => output::print_note(format_args!(
                "warning: {name} is damaged or too large for a thumbnail, so lists load the whole file; upload it \
                 in the console instead"
            )),
        }
    }

    let id = identify_image(&bytes).map_err(invalid)?.to_string();
    Ok(Image { id, original_id: original_id.to_string(), bytes })
}

fn draw_thumbnail(photo: &[u8]) -> ImageResult<Vec<u8>> {
    let mut decoder = ImageReader::new(Cursor::new(photo)).with_guessed_format()?.into_decoder()?;
    // A small file can declare billions of pixels.
    Limits::default().reserve(decoder.total_bytes())?;
    let orientation = decoder.orientation()?;

    let (width, height) = decoder.dimensions();
    let side = width.max(height).min(THUMBNAIL_PIXELS);
    let mut small = DynamicImage::from_decoder(decoder)?.thumbnail(side, side);
    small.apply_orientation(orientation);

    // JPEG would turn a transparent background black.
    let mut canvas = RgbaImage::from_pixel(small.width(), small.height(), Rgba([255; 4]));
    imageops::overlay(&mut canvas, &small.into_rgba8(), 0, 0);

    let mut thumbnail = Vec::new();
    JpegEncoder::new_with_quality(&mut thumbnail, THUMBNAIL_QUALITY).encode_image(&canvas)?;
    Ok(thumbnail)
}

#[cfg(test)]
mod tests {
    use image::{ImageFormat, RgbImage};
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};

    use super::*;

    /// Returns noise, which does not compress, with a transparent left half.
    fn photo(format: ImageFormat) -> Vec<u8> {
        let mut rng = StdRng::seed_from_u64(1);
        let pixel = |x, _| Rgba([rng.random(), rng.random(), 0, if x < 168 { 0 } else { 255 }]);
        let mut file = Cursor::new(Vec::new());
        DynamicImage::from(RgbaImage::from_fn(336, 200, pixel))
            .write_to(&mut file, format)
            .expect("encodable");
        file.into_inner()
    }

    fn thumbnail(bytes: &[u8], purpose: Purpose) -> Option<RgbImage> {
        let file = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(&file, bytes).expect("writable");

        let upload = read_image(file.path(), purpose).expect("accepted").bytes;
        Some(image::load_from_memory(appended_thumbnail(&upload)?.1).expect("decodable").into_rgb8())
    }

    #[test]
    fn transparent_photo_gets_a_thumbnail_on_white() {
        for format in [ImageFormat::Png, ImageFormat::WebP] {
            let small = thumbnail(&photo(format), Purpose::Photo).expect("a thumbnail");

            assert_eq!(small.dimensions(), (168, 100));
            assert!(small[(20, 50)][2] > 240 && small[(150, 50)][2] < 60);
        }
    }

    #[test]
    fn small_photo_is_not_enlarged() {
        let large = image::load_from_memory(&photo(ImageFormat::Png)).expect("decodable");
        let mut file = Cursor::new(Vec::new());
        large.crop_imm(200, 0, 100, 100).write_to(&mut file, ImageFormat::Png).expect("encodable");

        assert_eq!(thumbnail(file.get_ref(), Purpose::Photo).expect("a thumbnail").dimensions(), (100, 100));
    }

    #[test]
    fn thumbnail_is_turned_like_its_photo() {
        let quarter_turn =
            b"\xff\xe1\0\x22Exif\0\0MM\0*\0\0\0\x08\0\x01\x01\x12\0\x03\0\0\0\x01\0\x06\0\0\0\0\0\0";
        let mut file = photo(ImageFormat::Jpeg);
        file.splice(2..2, *quarter_turn);

        assert_eq!(thumbnail(&file, Purpose::Photo).expect("a thumbnail").dimensions(), (100, 168));
    }

    #[test]
    fn logos_and_oversized_photos_are_accepted_without_a_thumbnail() {
        let file = photo(ImageFormat::Jpeg);
        assert!(thumbnail(&file, Purpose::Logo).is_none());

        let mut huge = file.clone();
        let frame = file.windows(2).position(|marker| marker == b"\xff\xc0").expect("a frame");
        huge[frame + 5..frame + 9].fill(0xf0);
        assert!(thumbnail(&huge, Purpose::Photo).is_none());

        let (scan, end) = file.split_at(file.len() - 2);
        let full = [scan, &vec![0; IMAGE_BYTES_MAX as usize - file.len()], end].concat();
        assert!(thumbnail(&full, Purpose::Photo).is_none());
    }
}
