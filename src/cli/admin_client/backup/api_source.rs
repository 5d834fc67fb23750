//! Reads the parts of a backup from a cluster's API.

use std::path::Path;

use api_model::ConsistentCut;
use backups::download::Source;
use engine::ShardId;
use engine::archive::ArchiveFileId;
use node::backup::restore::{self, VerifiedSnapshot};
use tokio::runtime::Handle;

use crate::admin_client::{ApiClient, ApiRequest, Error as ApiError};
use crate::backup::Error;
use crate::output;

/// The temporary file that a response is downloaded to before it is read into memory.
const DOWNLOAD_FILE: &str = "download.unfinished";

/// Must be used on one of the runtime's blocking threads.
pub(super) struct ApiSource<'a> {
    pub(super) api: ApiClient,
    pub(super) out_dir: &'a Path,
}

impl ApiSource<'_> {
    fn download(&self, request: &ApiRequest, path: &Path) -> Result<(), ApiError> {
        Handle::current().block_on(self.api.download(request, path))
    }

    /// Downloads a response of at most a few megabytes into memory. Error messages call it `what`.
    fn fetch_bytes(&self, request: &ApiRequest, what: String) -> Result<Vec<u8>, ApiError> {
        let path = self.out_dir.join(DOWNLOAD_FILE);
        let bytes = match self.download(request, &path) {
            Ok(()) => Ok(std::fs::read(&path).map_err(Error::io("read", &path))?),
            Err(ApiError::NoResponse { reasons }) => Err(Error::DownloadFailed { what, reasons }.into()),
            Err(error) => Err(error),
        };
        // A failed transfer may also have created the file.
        if path.exists() {
            std::fs::remove_file(&path).map_err(Error::io("remove", &path))?;
        }
        bytes
    }
}

impl Source for ApiSource<'_> {
    fn take_cut(&self) -> Result<Vec<(u16, String)>, Error> {
        let reply = Handle::current().block_on(self.api.call(ApiRequest::post_empty("/v1/cluster/cuts")));
        let cut = reply.and_then(|reply| reply.json::<ConsistentCut>()).map_err(to_backup_error)?;
        Ok(cut.shards.into_iter().map(|shard| (shard.id, shard.capture)).collect())
    }

    fn save_snapshot(
        &self,
        shard: u16,
        name: Option<String>,
        path: &Path,
    ) -> Result<VerifiedSnapshot, Error> {
        let is_named = name.is_some();
        let request = shard_request(shard, if is_named { "capture" } else { "snapshot" }).query("name", name);
        self.download(&request, path).map_err(|error| match error {
            ApiError::NoResponse { reasons: reason }
            | ApiError::Refused { status: 404, detail: reason, .. }
                if is_named =>
            {
                Error::NamedSnapshotLost { shard, reason }
            }
            error => to_backup_error(error),
        })?;
        Ok(restore::verify_snapshot(path, ShardId(shard))?)
    }

    fn archive_file(&self, shard: u16, id: ArchiveFileId, log_index: u64) -> Result<Option<Vec<u8>>, Error> {
        let name = node::storage::order_archive::file_name(id);
        let request = shard_request(shard, "archive").query("file", Some(&name));
        let request = request.query("log_index", Some(log_index.to_string()));
        match self.fetch_bytes(&request, format!("the archive file {name} of shard {shard}")) {
            Err(ApiError::Refused { status: 409, .. }) => Ok(None),
            bytes => bytes.map(Some).map_err(to_backup_error),
        }
    }

    fn journal_page(&self, shard: u16, after: u64, through: u64) -> Result<Vec<u8>, Error> {
        let request = shard_request(shard, "journal").query("after", Some(after.to_string()));
        let request = request.query("through", Some(through.to_string()));
        self.fetch_bytes(&request, format!("the events after number {after} of shard {shard}"))
            .map_err(to_backup_error)
    }

    fn note(&self, message: &str) {
        output::print_note(message);
    }
}

fn shard_request(shard: u16, resource: &str) -> ApiRequest {
    ApiRequest::get(format!("/v1/cluster/shards/{shard}/{resource}"))
}

fn to_backup_error(error: ApiError) -> Error {
    match error {
        ApiError::Backup(error) => error,
        error => Error::Cluster(error.to_string()),
    }
}
