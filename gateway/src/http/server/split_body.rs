//! Splits large response bodies into small frames.
//!
//! Over HTTP/1.1, hyper copies the body into a buffer that lives as long as the connection. Hyper stops
//! polling for frames while the buffer is full, but it copies each frame whole. Without splitting, the buffer
//! would grow to the size of the largest response and stay that large until the client disconnects.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use axum::body::Body;
use bytes::Bytes;
use hyper::body::{Body as HttpBody, Frame, SizeHint};

const FRAME_BYTES_MAX: usize = 8 << 10;

/// Body whose data frames are at most `FRAME_BYTES_MAX` long.
pub(crate) struct SplitBody {
    body: Body,
    /// Unsent remainder of the last frame from `body`.
    remainder: Bytes,
}

impl SplitBody {
    pub(crate) fn new(body: Body) -> SplitBody {
        SplitBody { body, remainder: Bytes::new() }
    }
}

impl HttpBody for SplitBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        if self.remainder.is_empty() {
            match ready!(Pin::new(&mut self.body).poll_frame(context)?).map(Frame::into_data) {
                Some(Ok(data)) => self.remainder = data,
                Some(Err(trailers)) => return Poll::Ready(Some(Ok(trailers))),
                None => return Poll::Ready(None),
            }
        }
        let length = self.remainder.len().min(FRAME_BYTES_MAX);
        Poll::Ready(Some(Ok(Frame::data(self.remainder.split_to(length)))))
    }

    fn is_end_stream(&self) -> bool {
        self.remainder.is_empty() && self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        let mut hint = self.body.size_hint();
        let remainder_len = self.remainder.len() as u64;
        if let Some(upper) = hint.upper() {
            hint.set_upper(upper.saturating_add(remainder_len));
        }
        hint.set_lower(hint.lower().saturating_add(remainder_len));
        hint
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use http_body_util::BodyExt;

    use super::*;

    #[tokio::test]
    async fn splits_body_and_keeps_exact_size_hint() {
        for length in [0, 1, FRAME_BYTES_MAX, FRAME_BYTES_MAX + 1, 5 * FRAME_BYTES_MAX] {
            let original_bytes: Vec<u8> = (0..=250).cycle().take(length).collect();
            let (mut body, mut received) = (SplitBody::new(original_bytes.clone().into()), Vec::new());
            while !body.is_end_stream() {
                assert_eq!(body.size_hint().exact(), Some((length - received.len()) as u64));
                let frame =
                    body.frame().await.expect("another frame").expect("an in-memory body cannot fail");
                let data = frame.into_data().expect("there are no trailers");
                assert!(data.len() <= FRAME_BYTES_MAX, "frame of {} bytes is too large", data.len());
                received.extend_from_slice(&data);
            }
            assert_eq!(received, original_bytes);
        }
    }

    #[tokio::test]
    async fn body_error_is_propagated() {
        let frames = [Ok(vec![0; FRAME_BYTES_MAX + 1]), Err(io::Error::other("broken"))];
        let body = SplitBody::new(Body::from_stream(futures_util::stream::iter(frames)));
        assert!(body.collect().await.is_err());
    }
}
