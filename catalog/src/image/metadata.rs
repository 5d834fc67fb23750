//! Removes what an image says about its origin, without decoding it. A position can be in Exif, XMP, a comment or an
//! appended video, so this lists what stays: the pixels, their colors and their orientation.

use engine::storefront::ImageFormat;

const EXIF_PREFIX: &[u8] = b"Exif\0\0";
const ORIENTATION_TAG: usize = 0x0112;
const PNG_CHUNKS: [&[u8]; 13] = [
    b"IHDR", b"PLTE", b"IDAT", b"tRNS", b"gAMA", b"cHRM", b"sRGB", b"iCCP", b"cICP", b"sBIT", b"acTL",
    b"fcTL", b"fdAT",
];
const WEBP_CHUNKS: [&[u8]; 7] = [b"VP8X", b"VP8 ", b"VP8L", b"ALPH", b"ICCP", b"ANIM", b"ANMF"];
const WEBP_FLAGS_OFFSET: usize = 20;
const WEBP_HAS_EXIF: u8 = 0x08;
const WEBP_HAS_XMP: u8 = 0x04;

/// Returns `None` if the file's structure cannot be followed.
pub(super) fn strip_metadata(file: &[u8], format: ImageFormat) -> Option<Vec<u8>> {
    match format {
        ImageFormat::Jpeg => strip_jpeg(file),
        ImageFormat::Png => strip_png(file),
        ImageFormat::Webp => strip_webp(file),
    }
}

fn strip_jpeg(file: &[u8]) -> Option<Vec<u8>> {
    let mut kept = Vec::new();
    let mut rest = file;
    loop {
        match *rest {
            [] => return None,
            [0xff, 0xd9, ..] => {
                kept.extend_from_slice(&rest[..2]);
                return Some(kept);
            }
            [0xff, marker @ (0xc0..=0xcf | 0xda..=0xfe), high, low, ..] => {
                let (segment, after) = rest.split_at_checked(2 + big_endian(&[high, low]))?;
                let content = segment.get(4..)?;
                if affects_jpeg_pixels(marker, content) {
                    kept.extend_from_slice(segment);
                } else if content.starts_with(EXIF_PREFIX)
                    && let Some(exif) = orientation_only(content)
                {
                    let length = u8::try_from(2 + EXIF_PREFIX.len() + exif.len()).ok()?;
                    kept.extend_from_slice(&[0xff, 0xe1, 0, length]);
                    kept.extend_from_slice(EXIF_PREFIX);
                    kept.extend_from_slice(&exif);
                }
                rest = after;
            }
            // Compressed data, padding, or a marker without content.
            [byte, ..] => {
                kept.push(byte);
                rest = &rest[1..];
            }
        }
    }
}

fn affects_jpeg_pixels(marker: u8, content: &[u8]) -> bool {
    match marker {
        0xe0 => content.starts_with(b"JFIF\0"),
        0xe2 => content.starts_with(b"ICC_PROFILE\0"),
        0xee => content.starts_with(b"Adobe"),
        _ => marker < 0xe0,
    }
}

fn strip_png(file: &[u8]) -> Option<Vec<u8>> {
    let (signature, mut rest) = file.split_at_checked(8)?;
    let mut kept = signature.to_vec();
    loop {
        let length = big_endian(rest.get(..4)?);
        let (chunk, after) = rest.split_at_checked(length.checked_add(12)?)?;
        let name = &chunk[4..8];
        if name == b"IEND" {
            kept.extend_from_slice(chunk);
            return Some(kept);
        }

        if PNG_CHUNKS.contains(&name) {
            kept.extend_from_slice(chunk);
        } else if name == b"eXIf"
            && let Some(exif) = orientation_only(&chunk[8..8 + length])
        {
            let checked = [name, exif.as_slice()].concat();
            kept.extend_from_slice(&u32::try_from(exif.len()).ok()?.to_be_bytes());
            kept.extend_from_slice(&checked);
            kept.extend_from_slice(&crc32(&checked).to_be_bytes());
        }
        rest = after;
    }
}

fn strip_webp(file: &[u8]) -> Option<Vec<u8>> {
    // Only the extended format has metadata.
    if !file.get(12..)?.starts_with(b"VP8X") {
        return Some(file.to_vec());
    }

    let mut kept = file[..12].to_vec();
    let mut rest = file.get(12..little_endian(&file[4..8]).checked_add(8)?)?;
    let mut flags = *file.get(WEBP_FLAGS_OFFSET)? & !(WEBP_HAS_EXIF | WEBP_HAS_XMP);
    while !rest.is_empty() {
        let length = little_endian(rest.get(4..8)?);
        let content = rest[8..].get(..length)?;
        // Some writers omit the last chunk's padding.
        let (chunk, after) = rest.split_at(rest.len().min(8 + length.next_multiple_of(2)));
        let name = &chunk[..4];
        if WEBP_CHUNKS.contains(&name) {
            kept.extend_from_slice(chunk);
        } else if name == b"EXIF"
            && let Some(exif) = orientation_only(content)
        {
            kept.extend_from_slice(name);
            kept.extend_from_slice(&u32::try_from(exif.len()).ok()?.to_le_bytes());
            kept.extend_from_slice(&exif);
            flags |= WEBP_HAS_EXIF;
        }
        rest = after;
    }

    let size = u32::try_from(kept.len() - 8).ok()?;
    kept[4..8].copy_from_slice(&size.to_le_bytes());
    *kept.get_mut(WEBP_FLAGS_OFFSET)? = flags;
    Some(kept)
}

/// Returns Exif data with nothing but the orientation, or `None` if the image needs no turning.
fn orientation_only(exif: &[u8]) -> Option<Vec<u8>> {
    let tiff = exif.strip_prefix(EXIF_PREFIX).unwrap_or(exif);
    let read: fn(&[u8]) -> usize = if tiff.starts_with(b"II") { little_endian } else { big_endian };
    let directory = tiff.get(read(tiff.get(4..8)?)..)?;
    let (count, entries) = directory.split_at_checked(2)?;
    let entries = entries.as_chunks::<12>().0;
    let entry = entries.iter().take(read(count)).find(|entry| read(&entry[..2]) == ORIENTATION_TAG)?;
    let orientation = u8::try_from(read(&entry[8..10])).ok().filter(|value| (2..=8).contains(value))?;

    // The header and a directory of one entry, up to its value. No directory follows.
    let mut kept = b"MM\0*\0\0\0\x08\0\x01\x01\x12\0\x03\0\0\0\x01".to_vec();
    kept.extend_from_slice(&[0, orientation, 0, 0, 0, 0, 0, 0]);
    Some(kept)
}

fn big_endian(bytes: &[u8]) -> usize {
    bytes.iter().fold(0, |number, &byte| (number << 8) | usize::from(byte))
}

fn little_endian(bytes: &[u8]) -> usize {
    bytes.iter().rfold(0, |number, &byte| (number << 8) | usize::from(byte))
}

fn crc32(bytes: &[u8]) -> u32 {
    let mut crc = u32::MAX;
    for &byte in bytes {
        crc ^= u32::from(byte);
        for _ in 0..8 {
            crc = (crc >> 1) ^ ((crc & 1) * 0xedb8_8320);
        }
    }
    !crc
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A quarter turn, and a pointer to the position.
    const CAMERA_EXIF: &[u8] =
        b"II*\0\x08\0\0\0\x02\0\x12\x01\x03\0\x01\0\0\0\x06\0\0\0\x25\x88\x04\0\x01\0\0\0\x26\0\0\0\0\0\0\0N52E13";
    const TURN_EXIF: &[u8] = b"MM\0*\0\0\0\x08\0\x01\x01\x12\0\x03\0\0\0\x01\0\x06\0\0\0\0\0\0";

    /// Each part of a file, and what remains of it.
    type Parts = &'static [(&'static [u8], &'static [u8])];

    const fn same(part: &'static [u8]) -> (&'static [u8], &'static [u8]) {
        (part, part)
    }

    const fn removed(part: &'static [u8]) -> (&'static [u8], &'static [u8]) {
        (part, &[])
    }

    const fn changed(old: &'static [u8], new: &'static [u8]) -> (&'static [u8], &'static [u8]) {
        (old, new)
    }

    const JPEG: Parts = &[
        same(b"\xff\xd8"),
        changed(b"\xff\xe1\0\x34Exif\0\0", b"\xff\xe1\0\x22Exif\0\0"),
        changed(CAMERA_EXIF, TURN_EXIF),
        removed(b"\xff\xe1\0\x07XMP\xff\xd9"),
        same(b"\xff\xe2\0\x0eICC_PROFILE\0"),
        same(b"\xff\xda\0\x02 scan \xff\0 \xff\xd0 "),
        removed(b"\xff\xfe\0\x06home"),
        same(b"\xff\xda\0\x02 scan \xff\xd9"),
        removed(b"video"),
    ];
    const PNG: Parts = &[
        same(b"\x89PNG\r\n\x1a\n"),
        changed(b"\0\0\0\x2ceXIf", b"\0\0\0\x1aeXIf"),
        changed(CAMERA_EXIF, TURN_EXIF),
        changed(b"crc.", b"\xd6\x67\x4b\x69"),
        same(b"\0\0\0\x01IDAT.crc."),
        removed(b"\0\0\0\x04iTXthomecrc."),
        same(b"\0\0\0\0IEND\xaeB`\x82"),
        removed(b"video"),
    ];
    const WEBP: Parts = &[
        changed(b"RIFF\x60\0\0\0", b"RIFF\x42\0\0\0"),
        changed(b"WEBPVP8X\x0a\0\0\0\x1c", b"WEBPVP8X\x0a\0\0\0\x18"),
        same(b"\0\0\0\0\0\0\0\0\0VP8L\x01\0\0\0.\0"),
        changed(b"EXIF\x2c\0\0\0", b"EXIF\x1a\0\0\0"),
        changed(CAMERA_EXIF, TURN_EXIF),
        removed(b"XMP \x04\0\0\0home"),
        removed(b"video"),
    ];

    #[test]
    fn only_pixels_colors_and_orientation_remain() {
        for (parts, format) in [JPEG, PNG, WEBP].into_iter().zip(ImageFormat::ALL) {
            let file: Vec<u8> = parts.iter().flat_map(|part| part.0).copied().collect();
            let expected: Vec<u8> = parts.iter().flat_map(|part| part.1).copied().collect();
            assert_eq!(strip_metadata(&file, format).as_ref(), Some(&expected), "{format:?}");
            assert_eq!(strip_metadata(&expected, format).as_ref(), Some(&expected), "{format:?}");
        }
    }

    #[test]
    fn damaged_files_cause_no_panic() {
        for (parts, format) in [JPEG, PNG, WEBP].into_iter().zip(ImageFormat::ALL) {
            let file: Vec<u8> = parts.iter().flat_map(|part| part.0).copied().collect();
            for index in 0..file.len() {
                strip_metadata(&file[..index], format);
                let mut damaged = file.clone();
                for byte in 0..=u8::MAX {
                    damaged[index] = byte;
                    strip_metadata(&damaged, format);
                }
            }
        }
    }
}
