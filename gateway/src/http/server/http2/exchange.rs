//! One HTTP/2 stream: reads the request's body, and sends the response.

use std::cell::RefCell;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::task::{Context, Poll, ready};

use axum::body::Body;
use axum::http::header::{CONTENT_LENGTH, DATE, EXPECT};
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode};
use axum::response::Response;
use bytes::Bytes;
use futures_util::FutureExt;
use h2::server::SendResponse;
use h2::{Reason, RecvStream, SendStream};
use hyper::body::{Body as HttpBody, Frame, SizeHint};
use jiff::fmt::rfc2822::DateTimePrinter;
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::SEND_BUFFER_BYTES;
use super::state::Http2ConnectionState;
use crate::http::header::number_value;
use crate::http::server::split_body::SplitBody;

/// A client must read a response of up to this size completely within the timeout for stalled responses. A larger
/// response, or one of unknown length, may take any time, as long as the client keeps reading it.
const SMALL_RESPONSE_BYTES_MAX: u64 = 1 << 20;
/// All headers of this one response enter the HPACK table, so that later responses need not spell their names. Only
/// a busy connection gets that far, and spends the memory.
const INDEXED_RESPONSE_NUMBER: u64 = 100;

/// The body of a request. Trailers are ignored.
pub(crate) struct Http2Body {
    /// `None` after the end.
    stream: Option<RecvStream>,
    unread_bytes: Option<u64>,
    /// Tells the [`Responder`] to send `100 Continue`. As over HTTP/1.1, that happens when the body is first read.
    first_read: Option<oneshot::Sender<()>>,
}

impl Http2Body {
    pub(crate) fn new(stream: RecvStream, headers: &HeaderMap, responder: &mut Responder) -> Http2Body {
        let unread_bytes = headers.get(CONTENT_LENGTH).and_then(|length| length.to_str().ok()?.parse().ok());
        let mut body = Http2Body { stream: Some(stream), unread_bytes, first_read: None };

        if headers.get(EXPECT).is_some_and(|value| value.as_bytes().eq_ignore_ascii_case(b"100-continue")) {
            (body.first_read, responder.first_read) = Some(oneshot::channel()).unzip();
        }
        body
    }
}

impl HttpBody for Http2Body {
    type Data = Bytes;
    type Error = h2::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, h2::Error>>> {
        if let Some(first_read) = self.first_read.take() {
            // The response may have been sent already.
            let _sent = first_read.send(());
        }

        let Some(stream) = &mut self.stream else { return Poll::Ready(None) };
        let Some(data) = ready!(stream.poll_data(context)?) else {
            self.stream = None;
            return Poll::Ready(None);
        };

        // h2 releases what is left when the stream closes.
        if stream.is_end_stream() {
            self.stream = None;
        } else {
            stream.flow_control().release_capacity(data.len())?;
        }

        self.unread_bytes = self.unread_bytes.map(|unread| unread.saturating_sub(data.len() as u64));
        Poll::Ready(Some(Ok(Frame::data(data))))
    }

    fn is_end_stream(&self) -> bool {
        self.stream.as_ref().is_none_or(RecvStream::is_end_stream)
    }

    fn size_hint(&self) -> SizeHint {
        self.unread_bytes.map(SizeHint::with_exact).unwrap_or_default()
    }
}

pub(crate) struct Responder {
    stream: SendResponse<Bytes>,
    /// The router removes the body of a response to `HEAD`, but some responses come from before it.
    is_head: bool,
    /// `Some` while the client waits for `100 Continue`.
    first_read: Option<oneshot::Receiver<()>>,
    connection: Arc<Http2ConnectionState>,
}

impl Responder {
    pub(super) fn new(
        stream: SendResponse<Bytes>,
        method: &Method,
        connection: Arc<Http2ConnectionState>,
    ) -> Responder {
        Responder { stream, is_head: method == Method::HEAD, first_read: None, connection }
    }

    /// Returns `None` if the stream is reset or its connection closes before `work` is done.
    pub(crate) fn unless_reset<F: Future + Unpin>(
        &mut self,
        mut work: F,
    ) -> impl Future<Output = Option<F::Output>> {
        poll_fn(move |context| match work.poll_unpin(context) {
            Poll::Ready(output) => Poll::Ready(Some(output)),
            Poll::Pending => {
                self.continue_if_body_is_read(context);
                self.stream.poll_reset(context).map(|_| None)
            }
        })
    }

    fn continue_if_body_is_read(&mut self, context: &mut Context<'_>) {
        let Some(first_read) = &mut self.first_read else { return };
        let Poll::Ready(read) = first_read.poll_unpin(context) else { return };
        self.first_read = None;

        if read.is_ok() {
            let mut response = Response::new(());
            *response.status_mut() = StatusCode::CONTINUE;
            // It fails only if the stream was reset, which the caller checks next.
            let _sent = self.stream.send_informational(response);
        }
    }

    /// Queues the head of `response` at once. The future sends its body.
    pub(crate) fn send(&mut self, response: Response) -> impl Future<Output = ()> {
        let connection = &*self.connection;
        let sse_stream_ref = connection.record_response(&response);
        let (mut head, body) = response.into_parts();
        let has_body = !body.is_end_stream();
        let length = body.size_hint().exact().filter(|_| has_body);
        let is_empty = self.is_head || !has_body;

        head.headers.entry(DATE).or_insert_with(current_date);
        if connection.response_count.fetch_add(1, Relaxed) != INDEXED_RESPONSE_NUMBER {
            keep_out_of_header_table(&mut head.headers);
        }
        if let Some(length) = length {
            head.headers.entry(CONTENT_LENGTH).or_insert_with(|| number_value(length));
        }
        let stream = self.stream.send_response(Response::from_parts(head, ()), is_empty);

        async move {
            let _open = sse_stream_ref;
            let result = match stream {
                Ok(_) if is_empty => Ok(()),
                Ok(stream) => send_body(stream, body, length, connection).await,
                Err(error) => Err(error),
            };
            if let Err(error) = result {
                tracing::debug!(%error, "the response was not sent in full");
            }
        }
    }
}

async fn send_body(
    mut stream: SendStream<Bytes>,
    mut body: Body,
    length: Option<u64>,
    connection: &Http2ConnectionState,
) -> Result<(), h2::Error> {
    if length.is_none_or(|length| length > SMALL_RESPONSE_BYTES_MAX) {
        body = Body::new(SplitBody::new(body));
    }

    loop {
        let bytes = poll_fn(|context| poll_body(&mut stream, &mut body, context)).await?;
        let is_last = bytes.is_none() || body.is_end_stream();
        let mut bytes = bytes.unwrap_or_default();

        // h2 would keep data for which the client has no window until the connection closes, and after the last data
        // nothing here could reset the stream. So h2 gets only what it can send.
        if reserve(&mut stream, &bytes) < bytes.len() {
            let sending = timeout(connection.stall_timeout, send_until_rest_fits(&mut stream, &mut bytes));
            let Ok(result) = Box::pin(sending).await else {
                connection.stalled_count.inc();
                stream.send_reset(Reason::CANCEL);
                return Err(Reason::CANCEL.into());
            };
            result?;
        }

        stream.send_data(bytes, is_last)?;
        if is_last {
            return Ok(());
        }
    }
}

/// Returns how much of `bytes` can be sent now. Capacity that is reserved but not used would be withheld from the other
/// streams.
fn reserve(stream: &mut SendStream<Bytes>, bytes: &Bytes) -> usize {
    stream.reserve_capacity(bytes.len().min(SEND_BUFFER_BYTES));
    stream.capacity()
}

async fn send_until_rest_fits(stream: &mut SendStream<Bytes>, bytes: &mut Bytes) -> Result<(), h2::Error> {
    loop {
        match reserve(stream, bytes) {
            0 => {
                poll_fn(|context| stream.poll_capacity(context)).await.ok_or(Reason::CANCEL)??;
            }
            capacity if capacity < bytes.len() => stream.send_data(bytes.split_to(capacity), false)?,
            _ => return Ok(()),
        }
    }
}

fn poll_body(
    stream: &mut SendStream<Bytes>,
    body: &mut Body,
    context: &mut Context<'_>,
) -> Poll<Result<Option<Bytes>, h2::Error>> {
    match Pin::new(body).poll_frame(context) {
        Poll::Ready(Some(Ok(frame))) => Poll::Ready(Ok(frame.into_data().ok())),
        Poll::Ready(None) => Poll::Ready(Ok(None)),
        // The client must not take a part of the body for the whole.
        Poll::Ready(Some(Err(_))) => {
            stream.send_reset(Reason::INTERNAL_ERROR);
            Poll::Ready(Err(Reason::INTERNAL_ERROR.into()))
        }
        Poll::Pending => stream.poll_reset(context).map(|reason| Err(reason?.into())),
    }
}

/// Marks the headers whose values keep changing. They would otherwise fill the connection's HPACK table, which takes
/// memory until the connection closes, and which h2 searches value by value.
fn keep_out_of_header_table(headers: &mut HeaderMap) {
    for (name, value) in headers {
        if matches!(name.as_str(), "date" | "ratelimit" | "x-request-id") {
            value.set_sensitive(true);
        }
    }
}

fn current_date() -> HeaderValue {
    thread_local! {
        static LATEST: RefCell<(i64, HeaderValue)> = const { RefCell::new((i64::MIN, HeaderValue::from_static(""))) };
    }

    let now = jiff::Timestamp::now();
    LATEST.with_borrow_mut(|(second, date)| {
        if *second != now.as_second()
            && let Ok(Ok(new)) =
                DateTimePrinter::new().timestamp_to_rfc9110_string(&now).map(HeaderValue::try_from)
        {
            *second = now.as_second();
            *date = new;
        }
        date.clone()
    })
}
