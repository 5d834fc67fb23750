//! Write-ahead log and disk space metrics.

use node::Node;

use super::writer::{MetricWriter, WriteResult};

/// Writes the log's counters and the disk's capacity.
pub(super) fn write(writer: &mut MetricWriter<'_, '_>, node: &Node) -> WriteResult {
    let stats = node.log_stats();
    let help = "Time to write and sync a frame of the log";
    writer.histogram("flashsale_log_sync_duration_seconds", help, &stats.syncs)?;
    writer.counter("flashsale_log_records", "Records written to the log", stats.records)?;
    writer.counter("flashsale_log_written_bytes", "Bytes written to the log", stats.bytes)?;
    let help = "Log entries read back from disk";
    writer.counter("flashsale_log_reread_entries", help, stats.entries_reread)?;
    writer.gauge("flashsale_log_segments", "Log segments that contain frames", stats.segments)?;
    let help = "1 while there is not enough disk space for the next log segment";
    writer.gauge("flashsale_log_short_of_room", help, u64::from(node.disk_shortage().is_some()))?;
    // If `statvfs` fails, omit the disk metrics instead of failing the scrape.
    let Ok(disk) = rustix::fs::statvfs(&node.config().data) else { return Ok(()) };
    let help = "Bytes available to this node on the data directory's file system";
    writer.gauge("flashsale_disk_available_bytes", help, disk.f_bavail * disk.f_frsize)?;
    let help = "Size of the data directory's file system in bytes";
    writer.gauge("flashsale_disk_size_bytes", help, disk.f_blocks * disk.f_frsize)
}
