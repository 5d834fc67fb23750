//! Write-ahead log tests, on the real disk and on a simulated disk with fault injection.

mod basic_operations;
mod clean_shutdown;
mod corruption;
mod crash;
mod data_dir;
mod disk_faults;
mod doubt;
mod golden_files;
mod openraft_suite;
mod segment_lifecycle;
mod simulated_disk;
mod support;
