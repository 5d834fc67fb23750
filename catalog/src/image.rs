//! Recognizes an image by its content. Nothing is decoded: a browser takes the file only as the type that it is
//! served with, so a file with a forged start is at worst a broken image.

mod metadata;

use engine::limits::IMAGE_BYTES_MAX;
use engine::storefront::{ImageFormat, ImageId};
use memchr::memmem;
use sha2::{Digest, Sha256};

use self::metadata::strip_metadata;

const THUMBNAIL_MARK: &[u8] = b"THUMBNAIL";
const THUMBNAIL_BYTES_MAX: u16 = 32_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidImage {
    #[error("the file is larger than 2 MiB; scale it down, or upload it in the console, which does that")]
    TooLarge,
    #[error("the image is incomplete; copy or export it again")]
    Truncated,
    #[error(
        "the image is damaged, so its location cannot be removed; export it again, or upload it in the console"
    )]
    Malformed,
    #[error("the file is SVG or HTML, which can contain scripts; export the image as PNG")]
    Markup,
    #[error("the file is {0}; export it as JPEG, PNG or WebP")]
    OtherFormat(&'static str),
    #[error("the body is a form; send only the file, as `curl --data-binary @FILE` does")]
    Form,
}

/// # Errors
/// Fails unless the file starts and ends like a JPEG, PNG or WebP image, and is small enough.
pub fn identify_image(file: &[u8]) -> Result<ImageId, InvalidImage> {
    let (format, is_complete) = if file.starts_with(b"\xff\xd8\xff") {
        (ImageFormat::Jpeg, jpeg_scan(file).is_some_and(|scan| memmem::find(scan, b"\xff\xd9").is_some()))
    } else if file.starts_with(b"\x89PNG\r\n\x1a\n") {
        (ImageFormat::Png, memmem::rfind(file, b"IEND\xaeB`\x82").is_some())
    } else if let [riff, size, webp, ..] = file.as_chunks().0
        && (riff, webp) == (b"RIFF", b"WEBP")
    {
        (ImageFormat::Webp, file.len() - 8 >= u32::from_le_bytes(*size) as usize)
    } else {
        return Err(describe_other(file));
    };
    if file.len() > IMAGE_BYTES_MAX as usize {
        return Err(InvalidImage::TooLarge);
    }
    if !is_complete {
        return Err(InvalidImage::Truncated);
    }
    Ok(ImageId { format, hash: u128::from_be_bytes(Sha256::digest(file).as_chunks().0[0]) })
}

/// Returns the file without what it and its thumbnail say about their origin, such as a GPS position.
///
/// # Errors
/// Fails like [`identify_image`], and if the file's structure cannot be followed.
pub fn without_metadata(file: &[u8]) -> Result<Vec<u8>, InvalidImage> {
    let strip = |image, format| strip_metadata(image, format).ok_or(InvalidImage::Malformed);
    let format = identify_image(file)?.format;
    let Some((thumbnail_format, thumbnail)) = appended_thumbnail(file) else { return strip(file, format) };

    let appended_bytes = thumbnail.len() + size_of::<u16>() + THUMBNAIL_MARK.len();
    let photo = strip(&file[..file.len() - appended_bytes], format)?;
    Ok(append_thumbnail(&photo, &strip(thumbnail, thumbnail_format)?).unwrap_or(photo))
}

/// Returns the small copy that a client appends to a photo, followed by its length and a mark. As part of the
/// file, it is stored and deleted with the photo, and no node has to decode an image.
pub fn appended_thumbnail(file_end: &[u8]) -> Option<(ImageFormat, &[u8])> {
    let (rest, length) = file_end.strip_suffix(THUMBNAIL_MARK)?.split_last_chunk::<2>()?;
    let start = rest.len().checked_sub(usize::from(u16::from_be_bytes(*length)))?;
    let thumbnail = &rest[start..];
    Some((identify_image(thumbnail).ok()?.format, thumbnail))
}

/// Returns `None` if the thumbnail or the resulting file is too large.
pub fn append_thumbnail(photo: &[u8], thumbnail: &[u8]) -> Option<Vec<u8>> {
    let length = u16::try_from(thumbnail.len()).ok().filter(|&length| length <= THUMBNAIL_BYTES_MAX)?;
    let file = [photo, thumbnail, &length.to_be_bytes(), THUMBNAIL_MARK].concat();
    (file.len() <= IMAGE_BYTES_MAX as usize).then_some(file)
}

/// Skips a JPEG's headers, because a thumbnail in them has its own end marker.
fn jpeg_scan(file: &[u8]) -> Option<&[u8]> {
    let mut rest = file.get(2..)?;
    loop {
        let skipped = match *rest {
            [0xff, 0xda, ..] => return Some(rest),
            [0xff, 0xc0..=0xfe, high, low, ..] => 2 + usize::from(u16::from_be_bytes([high, low])),
            _ => 1,
        };
        rest = rest.get(skipped..)?;
    }
}

fn describe_other(file: &[u8]) -> InvalidImage {
    let text = file.strip_prefix(b"\xef\xbb\xbf").unwrap_or(file).trim_ascii_start();
    InvalidImage::OtherFormat(match text {
        [b'<', ..] => return InvalidImage::Markup,
        [b'-', b'-', ..] => return InvalidImage::Form,
        [] => "empty",
        _ if file.get(4..8) == Some(b"ftyp") => "HEIC, AVIF or a video",
        _ if file.starts_with(b"GIF8") => "a GIF",
        _ if file.starts_with(b"%PDF") => "a PDF",
        _ => "in an unsupported format",
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILES: [&[u8]; 3] = [
        b"\xff\xd8\xff\xe1\0\x06\xff\xda\xff\xd9\xff\xff\xda scan \xff\xd9",
        b"\x89PNG\r\n\x1a\n chunks IEND\xaeB`\x82",
        b"RIFF\x08\0\0\0WEBPVP8 ",
    ];

    #[test]
    fn only_whole_files_are_images() {
        for (file, format) in FILES.into_iter().zip(ImageFormat::ALL) {
            // Phones append a video or a depth map.
            assert_eq!(identify_image(&[file, b"more"].concat()).map(|id| id.format), Ok(format));
            for len in 0..file.len() {
                assert!(identify_image(&file[..len]).is_err(), "{format:?}, {len}");
            }
        }
    }

    #[test]
    fn photo_and_thumbnail_lose_their_metadata() {
        let jpeg = |comment: &[u8]| [b"\xff\xd8", comment, b"\xff\xda\0\x02 scan \xff\xd9"].concat();
        let located = jpeg(b"\xff\xfe\0\x06home");
        let clean = jpeg(b"");
        let with_thumbnail = |image: &[u8]| append_thumbnail(image, image).expect("a small file");

        assert_eq!(without_metadata(&located).as_ref(), Ok(&clean));
        assert_eq!(without_metadata(&with_thumbnail(&located)), Ok(with_thumbnail(&clean)));
        assert_eq!(without_metadata(&with_thumbnail(&clean)), Ok(with_thumbnail(&clean)));
        assert_eq!(without_metadata(FILES[1]), Err(InvalidImage::Malformed));
    }

    #[test]
    fn any_changed_byte_changes_the_id_or_is_refused() {
        for file in FILES {
            let id = identify_image(file).expect("valid");
            for index in 0..file.len() {
                for difference in 1..=u8::MAX {
                    let mut changed = file.to_vec();
                    changed[index] ^= difference;
                    assert_ne!(identify_image(&changed), Ok(id));
                }
            }
        }
    }
}
