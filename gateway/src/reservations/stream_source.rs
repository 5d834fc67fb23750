//! Produces server-sent events for one reservation, by rereading the reservation whenever it may have
//! changed.

use std::time::{Duration, Instant};

use bytes::Bytes;
use engine::view::ReservationView;
use engine::{Query, ReservationId};

use super::json::ReservationJson;
use crate::handler::context::HandlerContext;
use crate::handler::responses::expect_reservation;
use crate::handler::streams::channels::Subscription;
use crate::handler::streams::subscriber::{SseSource, encode_event, mark_as_final_event};
use crate::http::identity::{Credential, ReadPermission};
use crate::http::problem::{ErrorCode, Problem};
use crate::http::stream_metrics::StreamKind;

/// Delay before retrying a failed read, for example during a leader election.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Source of reservation updates. This node's change notifications are only hints: the state is always read
/// from the shard leader. An older state therefore never follows a newer one, even if this node's replica
/// lags.
pub(crate) struct ReservationEventSource {
    context: HandlerContext,
    change_notifications: Subscription<ReservationId, ()>,
    permission: ReadPermission,
    credential: Credential,
    /// Whether a ticket opened the stream. A shop's backend passes stream URLs on to buyers, so the reader may be a
    /// buyer whatever the credential is.
    has_ticket: bool,
    latest_view: Box<ReservationView>,
    needs_reread: bool,
}

impl ReservationEventSource {
    /// Opens the source, if `permission` allows reading the reservation.
    pub(crate) async fn open(
        context: &HandlerContext,
        id: ReservationId,
        permission: ReadPermission,
        credential: Credential,
        has_ticket: bool,
        deadline: Instant,
    ) -> Result<ReservationEventSource, Problem> {
        // Subscribe before reading, so that a change during the read is not missed.
        let change_notifications = context.streams.reservation_channels.subscribe(id, || ())?;
        let latest_view = read_reservation(context, id, &permission, deadline).await?;
        Ok(ReservationEventSource {
            context: context.clone(),
            change_notifications,
            permission,
            credential,
            has_ticket,
            latest_view,
            needs_reread: false,
        })
    }

    /// Encodes the most recently read state as an event.
    pub(crate) fn latest_event(&self) -> Bytes {
        let mut signer = self.context.stream_url_signer(self.credential);
        signer.hides_fraud_codes |= self.has_ticket;
        let json = ReservationJson::new(&self.latest_view, self.permission.audience, &signer);
        let event = encode_event(StreamKind::Reservation.as_str(), &json);
        if self.latest_view.status.is_live() { event } else { mark_as_final_event(&event) }
    }
}

impl SseSource for ReservationEventSource {
    async fn next(&mut self) -> Option<Bytes> {
        while self.latest_view.status.is_live() {
            if !self.needs_reread {
                self.change_notifications.changed().await.ok()?;
                self.needs_reread = true;
            }

            let deadline = Instant::now() + self.context.request_timeout;
            match read_reservation(
                &self.context,
                *self.change_notifications.key(),
                &self.permission,
                deadline,
            )
            .await
            {
                Ok(view) => {
                    self.needs_reread = false;
                    if view != self.latest_view {
                        self.latest_view = view;
                        return Some(self.latest_event());
                    }
                }
                Err(problem)
                    if problem.code() == ErrorCode::NotFound || self.change_notifications.is_closed() =>
                {
                    return None;
                }
                Err(_) => tokio::time::sleep(RETRY_DELAY).await,
            }
        }
        None
    }
}

async fn read_reservation(
    context: &HandlerContext,
    id: ReservationId,
    permission: &ReadPermission,
    deadline: Instant,
) -> Result<Box<ReservationView>, Problem> {
    let response =
        context.query(id.shard(), Query::Reservation(id, permission.buyer.clone()), deadline).await?;
    expect_reservation(response)
}
