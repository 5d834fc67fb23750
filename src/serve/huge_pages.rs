//! Transparent huge page settings.

/// Disables transparent huge pages for future page faults. Prefaulted huge pages are kept.
///
/// Faulting in a huge page costs as much as 512 small ones, and can stall a batch for 4.5 ms if the host must
/// find the memory first. A shard gains little from huge pages, because it waits on cache misses more than on
/// TLB misses; see `docs/performance.md`.
pub(super) fn disable() {
    #[cfg(target_os = "linux")]
    if let Err(error) = rustix::thread::disable_transparent_huge_pages(true) {
        tracing::warn!(%error, "cannot disable transparent huge pages; some batches may be slower");
    }
}
