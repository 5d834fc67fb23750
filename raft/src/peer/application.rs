//! The only exchange of a node that waits to rejoin (ADR 39). It answers each hello with an application, and the
//! node that drives the rejoin replies with a verdict. The application defines the content of both.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use tokio::io::AsyncWriteExt;
use tokio::time::{sleep, timeout};

use super::outgoing::open_stream;
use super::stream::{FrameHeader, FrameReader, HelloError, read_hello, write_hello_frame, write_probe};
use super::{FrameKind, Listener, Options, PeerPool, SplitStream};
use crate::types::NodeId;

/// Allows for asking every shard's leader, and for writing the layout.
const VERDICT_TIMEOUT: Duration = Duration::from_secs(20);
const ACCEPT_BACKOFF: Duration = Duration::from_millis(50);

/// A connection to a node that waits for a verdict.
pub struct Applicant {
    pub application: Bytes,
    stream: SplitStream,
    write_timeout: Duration,
}

impl PeerPool {
    /// Dials `node` at its recorded address. Returns `None` unless it answers with an application.
    pub async fn meet_applicant(&self, node: NodeId) -> Option<Applicant> {
        let options = self.options();
        let address = Arc::from(self.address(node)?);

        let meeting = async {
            let mut stream = open_stream(options, node, &address).await.ok()?;
            write_probe(&mut stream.writer, options, node).await.ok()?;

            let mut reader = FrameReader::new(&mut stream.reader, options.frame_bytes_max, Arc::default());
            let frame = reader.next().await.ok()??;
            let is_application = frame.header.kind == FrameKind::Application;
            is_application.then_some(Applicant {
                application: frame.body,
                stream,
                write_timeout: options.write_timeout,
            })
        };
        timeout(options.connect_timeout, meeting).await.ok()?
    }
}

impl Applicant {
    /// Sends the verdict at most once. A node that does not get it keeps applying.
    pub async fn answer(mut self, verdict: Vec<u8>) {
        let header = FrameHeader::without_shard_or_deadline(FrameKind::Verdict, 0);
        let writing = async {
            write_hello_frame(&mut self.stream.writer, header, verdict).await?;
            self.stream.writer.shutdown().await
        };
        drop(timeout(self.write_timeout, writing).await);
    }
}

/// Serves the peer port of a node that waits to rejoin.
pub struct ApplicationServer {
    listener: Box<dyn Listener>,
    options: Arc<Options>,
    exchanges: FuturesUnordered<BoxFuture<'static, Option<Bytes>>>,
}

impl ApplicationServer {
    pub fn new(listener: Box<dyn Listener>, options: Options) -> ApplicationServer {
        ApplicationServer { listener, options: Arc::new(options), exchanges: FuturesUnordered::new() }
    }

    /// Answers every peer with `application`, until one sends a verdict. Cancel safe.
    pub async fn next_verdict(&mut self, application: &[u8]) -> Bytes {
        loop {
            let has_room = self.exchanges.len() < self.options.incoming_connections_max;
            tokio::select! {
                biased;
                Some(verdict) = self.exchanges.next() => if let Some(verdict) = verdict {
                    return verdict;
                },
                accepted = self.listener.accept(), if has_room => match accepted {
                    Ok((stream, _)) => {
                        let exchange = exchange(stream, Arc::clone(&self.options), application.to_vec());
                        self.exchanges.push(Box::pin(exchange));
                    }
                    Err(_) => sleep(ACCEPT_BACKOFF).await,
                },
            }
        }
    }
}

/// Returns `None` if the peer sends no verdict. Most only try to connect.
async fn exchange(stream: SplitStream, options: Arc<Options>, application: Vec<u8>) -> Option<Bytes> {
    let handshake = async {
        let (SplitStream { reader, mut writer }, certificate) = match &options.tls {
            Some(tls) => tls.accept(stream).await.map(|(stream, certificate)| (stream, Some(certificate)))?,
            None => (stream, None),
        };
        let mut reader = FrameReader::new(reader, options.frame_bytes_max, Arc::default());
        read_hello(&mut reader, &options, certificate.as_ref()).await?.check_addressee(&options)?;

        let header = FrameHeader::without_shard_or_deadline(FrameKind::Application, 0);
        write_hello_frame(&mut writer, header, application).await?;
        Ok::<_, HelloError>((reader, writer))
    };
    let (mut reader, _writer) = timeout(options.connect_timeout, handshake).await.ok()?.ok()?;

    reader.set_frame_bytes_max(options.frame_bytes_max);
    let frame = timeout(VERDICT_TIMEOUT, reader.next()).await.ok()?.ok()??;
    (frame.header.kind == FrameKind::Verdict).then_some(frame.body)
}
