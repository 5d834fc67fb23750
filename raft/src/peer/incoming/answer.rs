//! Response handle for application-level calls.

use bytes::Bytes;

use super::reply::Reply;
use crate::peer::Refusal;

/// Sends the response to one call, which must fit in a frame. Dropping it refuses the call.
#[derive(Debug)]
pub struct Answer {
    reply: Reply,
    bytes_max: usize,
}

impl Answer {
    pub(super) fn new(reply: Reply, bytes_max: usize) -> Answer {
        Answer { reply, bytes_max }
    }

    /// Responds without waiting for send queue capacity. The queue fills only if the caller stops reading;
    /// the response is then dropped and the caller times out.
    pub fn send_now(self, answer: Result<Bytes, Refusal>) {
        match self.fitting(answer) {
            Ok(body) => self.reply.answer_bytes_now(body),
            Err(refusal) => self.reply.refuse_now(&refusal),
        }
    }

    pub(super) async fn send(self, answer: Result<Bytes, Refusal>) {
        match self.fitting(answer) {
            Ok(body) => self.reply.answer_bytes(body).await,
            Err(refusal) => self.reply.refuse(&refusal).await,
        }
    }

    fn fitting(&self, answer: Result<Bytes, Refusal>) -> Result<Bytes, Refusal> {
        let (body, most) = (answer?, self.bytes_max);
        match body.len() {
            bytes if bytes > most => {
                Err(Refusal::failed(format!("a response of {bytes} bytes exceeds the frame limit of {most}")))
            }
            _ => Ok(body),
        }
    }
}
