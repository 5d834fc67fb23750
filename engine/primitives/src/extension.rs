//! The block in which a released record keeps all the fields that it gains (ADR 3).
//!
//! A block is [`MARKER`], then the tag and value of each field that differs from its default in the order of the
//! tags, then the tag 0. A block without such a field is no bytes, so the record keeps its released encoding.

use bincode::de::read::Reader;
use bincode::de::{Decode, Decoder};
use bincode::enc::{Encode, Encoder};
use bincode::error::{DecodeError, EncodeError};

/// A zero in the long form of an integer. No encoder starts a wide integer, a length or a variant like this.
const MARKER: [u8; 3] = [251, 0, 0];
const END_TAG: u16 = 0;

/// Declares a record's extension block. Tags ascend from 1, and a released tag keeps its type for good.
///
/// ```text
/// extension! {
///     pub struct OrderExtension {
///         1 => pub gift_message: Option<LongText>,
///         2 => pub is_wrapped: bool,
///     }
/// }
/// ```
#[macro_export]
macro_rules! extension {
    ($(#[$meta:meta])* $vis:vis struct $name:ident {
        $($(#[$field_meta:meta])* $tag:literal => $field_vis:vis $field:ident: $type:ty,)+
    }) => {
        $(#[$meta])*
        #[derive(Clone, Debug, Default, PartialEq, Eq)]
        $vis struct $name {
            $($(#[$field_meta])* $field_vis $field: $type,)+
        }

        const _: () = $crate::extension::check_tags(&[$($tag),+]);

        impl bincode::Encode for $name {
            #[inline]
            fn encode<E: bincode::enc::Encoder>(&self, encoder: &mut E) -> Result<(), bincode::error::EncodeError> {
                let mut block = $crate::extension::BlockWriter::default();
                $(block.field($tag, &self.$field, encoder)?;)+
                block.finish(encoder)
            }
        }

        impl<C> bincode::Decode<C> for $name {
            #[inline]
            fn decode<D: bincode::de::Decoder<Context = C>>(
                decoder: &mut D,
            ) -> Result<Self, bincode::error::DecodeError> {
                let mut block = $crate::extension::BlockReader::open(decoder)?;
                let fields = Self { $($field: block.field($tag, decoder)?,)+ };
                block.finish().map(|()| fields)
            }
        }

        bincode::impl_borrow_decode!($name);
    };
}

pub const fn check_tags(mut tags: &[u16]) {
    let mut previous = END_TAG;
    while let [tag, rest @ ..] = tags {
        assert!(*tag > previous, "the tags of an extension block must ascend from 1");
        previous = *tag;
        tags = rest;
    }
}

#[derive(Default)]
pub struct BlockWriter {
    is_open: bool,
}

impl BlockWriter {
    #[inline]
    pub fn field<T: Encode + Default + PartialEq>(
        &mut self,
        tag: u16,
        value: &T,
        encoder: &mut impl Encoder,
    ) -> Result<(), EncodeError> {
        if *value == T::default() {
            return Ok(());
        }

        if !self.is_open {
            MARKER.encode(encoder)?;
            self.is_open = true;
        }
        (tag, value).encode(encoder)
    }

    #[inline]
    pub fn finish(self, encoder: &mut impl Encoder) -> Result<(), EncodeError> {
        if self.is_open { END_TAG.encode(encoder) } else { Ok(()) }
    }
}

pub struct BlockReader {
    next_tag: u16,
}

impl BlockReader {
    #[inline]
    pub fn open(decoder: &mut impl Decoder) -> Result<BlockReader, DecodeError> {
        if decoder.reader().peek_read(MARKER.len()) != Some(&MARKER) {
            return Ok(BlockReader { next_tag: END_TAG });
        }

        decoder.reader().consume(MARKER.len());
        Ok(BlockReader { next_tag: u16::decode(decoder)? })
    }

    #[inline]
    pub fn field<D: Decoder, T: Decode<D::Context> + Default>(
        &mut self,
        tag: u16,
        decoder: &mut D,
    ) -> Result<T, DecodeError> {
        if self.next_tag != tag {
            return Ok(T::default());
        }

        let value = T::decode(decoder)?;
        self.next_tag = u16::decode(decoder)?;
        Ok(value)
    }

    /// Fails if a field is left. A replica that skipped it would diverge from those that know it.
    #[inline]
    pub fn finish(self) -> Result<(), DecodeError> {
        match self.next_tag {
            END_TAG => Ok(()),
            tag => Err(DecodeError::OtherString(format!(
                "unexpected extension field {tag}: the data is damaged, or needs a newer flashsale"
            ))),
        }
    }
}
