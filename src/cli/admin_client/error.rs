//! Errors of the CLI commands that administer a running cluster.

use std::path::PathBuf;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("--url {url}: {reason}; expected a URL such as http://127.0.0.1:8080")]
    InvalidUrl { url: String, reason: String },
    #[error("--ca: {source}")]
    InvalidCa { source: config::tls_files::Error },
    #[error("no trusted root certificates found; pass the cluster's CA certificate with --ca")]
    NoRootCertificates,
    #[error("FLASHSALE_TOKEN: {source}; set it to one of the cluster's tokens")]
    InvalidToken { source: config::SecretError },
    #[error(
        "no node gave a definite response ({reasons}); pass the HTTP address of a running node with --url, \
         which can be repeated"
    )]
    NoResponse { reasons: String },
    /// A node was reached, but answered only with 503 or 504.
    #[error("{reasons}; `flashsale cluster status` shows which nodes and shards are available")]
    Unavailable { reasons: String },
    #[error("{status} {code}: {detail}")]
    Refused { status: u16, code: String, detail: String },
    #[error("cannot parse the response from {url}: {reason}")]
    InvalidResponse { url: String, reason: String },
    #[error("--file {path}: {reason}; expected a JSON object, as for `PUT /v1/products/ID`", path = .path.display())]
    InvalidProductFile { path: PathBuf, reason: String },
    #[error("node {new} has not replaced node {old} yet ({status}); run the same command again to resume")]
    ReplacementIncomplete { old: u64, new: u64, status: String },
    #[error(
        "the change is not complete yet ({status}); it continues, and the same command shows its progress"
    )]
    ChangeIncomplete { status: String },
    #[error("the change was aborted, or another one followed it; see `flashsale cluster status`")]
    ChangeEnded,
    #[error(
        "the change has started, but no node reports its progress ({reasons}); run the same command with the --url \
         of a running node"
    )]
    ChangeProgressUnknown { reasons: String },
    #[error("{0}")]
    Usage(String),
    #[error(
        "the import is incomplete: {remaining} of {total} rows are not confirmed; run the same command again to finish it"
    )]
    ImportIncomplete { remaining: usize, total: usize },
    #[error("{failed} of {total} rows would fail")]
    ImportWouldFail { failed: usize, total: usize },
    #[error(
        "the count is incomplete: the products of the invalid rows ({invalid}) may have the wrong stock; do what their messages say, and run the command again"
    )]
    CountIncomplete { invalid: usize },
    #[error("{source}; {admitted} of {total} buyers are admitted; run the same command again to finish")]
    AdmissionIncomplete { admitted: usize, total: usize, source: Box<Error> },
    #[error(
        "{source}; that was in the request for codes {first} to {last}, which count from 1, and the earlier ones are done"
    )]
    CodesIncomplete { first: usize, last: usize, source: Box<Error> },
    #[error("cannot write to {path}: {source}", path = .path.display())]
    WriteFile { path: PathBuf, source: std::io::Error },
    #[error("cannot write to stdout: {source}")]
    WriteStdout { source: std::io::Error },
    #[error("no quorum for {shards}; restart the stopped nodes or restore the network between them")]
    NoQuorum { shards: String },
    #[error("no quorum for {shards}; {remedy}")]
    DiagnosedNoQuorum { shards: String, remedy: String },
    #[error("the cluster needs attention: {codes}; the status gives each cause and remedy")]
    NeedsAttention { codes: String },
    #[error(
        "node {node} finds no leader for {shards}, although it reaches a quorum; check that it can reach every \
         node at the peer address shown, or repeat the check after the election"
    )]
    NoLeader { node: u64, shards: String },
    #[error("node {node} cannot be stopped now: {reason}")]
    CannotStop { node: u64, reason: String },
    #[error("{reason}")]
    AwaitsVoter { reason: String },
    #[error(
        "no leader answered for {shards}; check `flashsale cluster status`, finish any upgrade, and run the command again"
    )]
    LogTimeUnknown { shards: String },
    #[error("not every node has compacted its log; remove the cause, and run the command again")]
    CompactionIncomplete,
    #[error("delivery to {names} is failing; it resumes once the cause shown is removed")]
    DeliveryFailing { names: String },
    #[error("{count} orders are not refunded and need your attention")]
    OrdersNeedAttention { count: u64 },
    #[error("the audit found {count} violations")]
    AuditViolations { count: usize },
    #[error(transparent)]
    Config(#[from] Box<config::Error>),
    #[error("{path} has no [payment] section, so there is no provider to reconcile with", path = .path.display())]
    NoPaymentProvider { path: PathBuf },
    #[error("cannot create the payment provider client: {source}")]
    PaymentProviderClient { source: config::outbound_http::Error },
    #[error("{source}")]
    ListProviderPayments { source: payment::reconcile::LedgerReadError },
    #[error("reconciliation found {count} differences")]
    ReconcileDifferences { count: u64 },
    #[error(transparent)]
    Backup(#[from] crate::backup::Error),
    #[error("cannot start a runtime: {source}")]
    Runtime { source: std::io::Error },
}

impl Error {
    pub fn is_usage_error(&self) -> bool {
        match self {
            Error::InvalidUrl { .. }
            | Error::InvalidToken { .. }
            | Error::InvalidProductFile { .. }
            | Error::InvalidCa { .. } => true,
            Error::Usage(_) | Error::Config(_) | Error::NoPaymentProvider { .. } => true,
            Error::Backup(error) => error.is_usage_error(),
            Error::Refused { code, .. } => code == "invalid_request",
            _ => false,
        }
    }
}
