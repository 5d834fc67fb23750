//! A node's copy of the storefront, from which it serves pages and images without asking a shard. On a node with a
//! replica, the copy shares the images' memory with it.

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError, RwLockReadGuard, RwLockWriteGuard, Weak};
use std::time::{Duration, Instant};

use axum::body::Body;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use catalog::image::appended_thumbnail;
use engine::storefront::{ImageFormat, ImageId, StorefrontCommand, StorefrontView};
use engine::{Command, Query, ShardResponse};
use futures_util::stream;

use super::context::{HandlerContext, with_deadline};
use crate::backend_api::{OPERATOR_SHARD, SubmitError};
use crate::http::problem::Problem;

/// How often a node whose images take memory of their own asks whether a replica could share it.
const SHARING_PROBE_INTERVAL: Duration = Duration::from_secs(10);
/// The least time between two reads from the leader on behalf of requests for unknown images.
const LEADER_READ_INTERVAL: Duration = Duration::from_millis(50);
const CACHE_FOREVER: &str = "public, max-age=31536000, immutable";

#[derive(Default)]
pub(crate) struct LocalStorefront {
    view: Arc<StorefrontView>,
    images: BTreeMap<ImageId, LocalImage>,
    probed_at: Option<Instant>,
}

#[derive(Clone, Default)]
struct LocalImage {
    parts: Vec<Bytes>,
    /// Its strong count is 1 unless a replica has the same allocation.
    last_part: Option<Weak<[u8]>>,
}

impl LocalStorefront {
    fn missing_images(&self) -> impl Iterator<Item = ImageId> {
        let complete = self.view.images.iter().filter(|(_, image)| image.is_complete);
        complete.map(|(&id, _)| id).filter(|id| !self.images.contains_key(id))
    }

    fn unshared_images(&self) -> Vec<ImageId> {
        let is_unshared =
            |image: &LocalImage| image.last_part.as_ref().is_some_and(|part| part.strong_count() == 1);
        self.images.iter().filter(|(_, image)| is_unshared(image)).map(|(&id, _)| id).collect()
    }
}

impl HandlerContext {
    fn local_storefront(&self) -> RwLockReadGuard<'_, LocalStorefront> {
        self.storefront.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn local_storefront_mut(&self) -> RwLockWriteGuard<'_, LocalStorefront> {
        self.storefront.write().unwrap_or_else(PoisonError::into_inner)
    }

    /// The result can be about a second out of date.
    pub(crate) fn storefront(&self) -> Arc<StorefrontView> {
        Arc::clone(&self.local_storefront().view)
    }

    /// Returns the storefront with every acknowledged change.
    pub(crate) async fn current_storefront(&self, deadline: Instant) -> Result<Arc<StorefrontView>, Problem> {
        let query = Query::Storefront(self.storefront().revision);
        self.adopt_storefront(self.query(OPERATOR_SHARD, query, deadline).await?);
        Ok(self.storefront())
    }

    pub(crate) async fn change_storefront(&self, command: StorefrontCommand) -> Result<(), Problem> {
        let deadline = Instant::now() + self.request_timeout;
        self.submit(OPERATOR_SHARD, Command::Storefront(Box::new(command)), None, deadline).await.map(drop)
    }

    fn adopt_storefront(&self, response: ShardResponse) {
        let mut local = self.local_storefront_mut();
        if let ShardResponse::Storefront(view) = response
            && view.revision > local.view.revision
        {
            local.images.retain(|id, _| view.images.contains_key(id));
            local.view = view;
        }
    }

    /// Brings the copy up to date, if a replica answers.
    pub(crate) async fn copy_storefront(&self) {
        let Some(response) = self.poll_operator_shard(Query::Storefront(self.storefront().revision)).await
        else {
            return;
        };
        self.adopt_storefront(response);
        let mut ids = self.duplicated_images().await;
        ids.extend(self.local_storefront().missing_images());
        for id in ids {
            if self.copy_image(id, Instant::now() + self.request_timeout).await.is_err() {
                return;
            }
        }
    }

    /// Returns the images that this node has twice, because its replica was loaded from a snapshot after the copy.
    async fn duplicated_images(&self) -> Vec<ImageId> {
        if self.local_storefront().probed_at.is_some_and(|time| time.elapsed() < SHARING_PROBE_INTERVAL) {
            return Vec::new();
        }
        self.local_storefront_mut().probed_at = Some(Instant::now());
        let unshared = self.local_storefront().unshared_images();
        if let Some(&id) = unshared.first()
            && let Some(ShardResponse::ImagePart(part)) =
                self.poll_operator_shard(Query::ImagePart(id, 0)).await
            && Arc::strong_count(&part) > 1
        {
            return unshared;
        }
        Vec::new()
    }

    async fn copy_image(&self, id: ImageId, deadline: Instant) -> Result<Vec<Bytes>, Problem> {
        let image = self.storefront().images.get(&id).copied().filter(|image| image.is_complete);
        let mut copy = LocalImage::default();
        for index in 0..image.ok_or_else(Problem::not_found)?.part_count() {
            match self.query_nearest(OPERATOR_SHARD, Query::ImagePart(id, index), deadline).await? {
                ShardResponse::ImagePart(bytes) => {
                    copy.last_part = Some(Arc::downgrade(&bytes));
                    copy.parts.push(Bytes::from_owner(bytes));
                }
                other => return Err(Problem::unexpected_response(&other)),
            }
        }
        let mut local = self.local_storefront_mut();
        if local.view.images.contains_key(&id) {
            local.images.insert(id, copy.clone());
        }
        Ok(copy.parts)
    }

    pub(crate) async fn image_response(&self, id: ImageId) -> Result<Response, Problem> {
        Ok(file_response(id.format, self.image_parts(id).await?))
    }

    pub(crate) async fn thumbnail_response(&self, id: ImageId) -> Result<Response, Problem> {
        let parts = self.image_parts(id).await?;
        // A thumbnail is smaller than a part.
        let mut file_end = Vec::new();
        for part in &parts[parts.len().saturating_sub(2)..] {
            file_end.extend_from_slice(part);
        }
        if let Some((format, thumbnail)) = appended_thumbnail(&file_end) {
            return Ok(file_response(format, vec![Bytes::copy_from_slice(thumbnail)]));
        }

        // Under a second URL, a browser would download the photo twice.
        let name = id.to_string();
        let headers = [(header::LOCATION, name.as_str()), (header::CACHE_CONTROL, CACHE_FOREVER)];
        Ok((StatusCode::FOUND, headers).into_response())
    }

    async fn image_parts(&self, id: ImageId) -> Result<Vec<Bytes>, Problem> {
        if let Some(parts) = self.copied_image(id) {
            return Ok(parts);
        }
        let deadline = Instant::now() + self.request_timeout;
        with_deadline(deadline, self.look_for_image(id, deadline)).await.ok_or(SubmitError::Unavailable)?
    }

    fn copied_image(&self, id: ImageId) -> Option<Vec<Bytes>> {
        self.local_storefront().images.get(&id).map(|image| image.parts.clone())
    }

    /// Finds an image that may just have been uploaded. A browser or a CDN keeps a 404, so that answer needs a read from
    /// the leader that began after the request. Requests share such reads, because anyone can ask for made-up ids.
    async fn look_for_image(&self, id: ImageId, deadline: Instant) -> Result<Vec<Bytes>, Problem> {
        let arrived_at = Instant::now();
        let mut last_read_at = self.image_lookup.lock().await;
        if let Some(parts) = self.copied_image(id) {
            return Ok(parts);
        }

        let is_known = self.storefront().images.get(&id).is_some_and(|image| image.is_complete);
        if !is_known && last_read_at.is_none_or(|time| time < arrived_at) {
            if let Some(time) = *last_read_at {
                tokio::time::sleep_until((time + LEADER_READ_INTERVAL).into()).await;
            }
            let started_at = Instant::now();
            self.current_storefront(deadline).await?;
            *last_read_at = Some(started_at);
        }
        self.copy_image(id, deadline).await
    }
}

fn file_response(format: ImageFormat, parts: Vec<Bytes>) -> Response {
    let length = parts.iter().map(Bytes::len).sum::<usize>().to_string();
    let headers = [
        (header::CONTENT_TYPE, format.media_type()),
        (header::CONTENT_LENGTH, &*length),
        (header::CACHE_CONTROL, CACHE_FOREVER),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    let body = Body::from_stream(stream::iter(parts.into_iter().map(Ok::<_, axum::Error>)));
    (headers, body).into_response()
}
