//! Response handle for application-level calls.

use bytes::Bytes;

use super::responder::Responder;
use crate::peer::Refusal;

/// Sends the response to one call, which must fit in a frame. Dropping it refuses the call.
#[derive(Debug)]
pub struct CallResponder {
    responder: Responder,
    bytes_max: usize,
}

impl CallResponder {
    pub(super) fn new(responder: Responder, bytes_max: usize) -> CallResponder {
        CallResponder { responder, bytes_max }
    }

    /// Responds without waiting for send queue capacity. The queue fills only if the caller stops reading;
    /// the response is then dropped and the caller times out.
    pub fn send_now(self, response: Result<Bytes, Refusal>) {
        match self.check_size(response) {
            Ok(body) => self.responder.respond_bytes_now(body),
            Err(refusal) => self.responder.refuse_now(&refusal),
        }
    }

    pub(super) async fn send(self, response: Result<Bytes, Refusal>) {
        match self.check_size(response) {
            Ok(body) => self.responder.respond_bytes(body).await,
            Err(refusal) => self.responder.refuse(&refusal).await,
        }
    }

    fn check_size(&self, response: Result<Bytes, Refusal>) -> Result<Bytes, Refusal> {
        let (body, bytes_max) = (response?, self.bytes_max);
        match body.len() {
            bytes if bytes > bytes_max => Err(Refusal::failed(format!(
                "a response of {bytes} bytes exceeds the frame limit of {bytes_max}"
            ))),
            _ => Ok(body),
        }
    }
}
