//! `flashsale restore`: creates a new cluster's data directories from a backup.

use std::path::{Path, PathBuf};
use std::time::Duration;

use config::backup::Location;
use config::{Config, NodeSection, node_config};
use engine::operator::StaffToken;
use engine::{DurationMillis, UnixMillis};
use node::backup::restore::{self, Repeats, RestoreOptions, RestoreOrigin, Target};
use node::replica::shard::clock::WALL_CLOCK_GAP_MAX;
use raft::disk::RealDisk;
use serde_json::json;

use super::stored::{self, VerifiedBackup};
use super::{Error, Manifest, ended_tokens};
use crate::admin_client::advance_time::format_gap;
use crate::admin_client::status_text::steps_to_resume;
use crate::output;

/// Connect timeout for probing a node of the old cluster.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
const TAKEN_AT_AGE_MAX: DurationMillis = DurationMillis::from_secs(7 * 86_400);

/// Creates the data directories of a new cluster from a backup.
///
/// The new cluster needs a different name and the same number of shards. Restore the same backup on each
/// machine with `--node`, then start the nodes as usual. Each node's directory gets only the shards assigned
/// to that node. Writes acknowledged after the backup are lost, so the cluster starts paused: correct its
/// stock, then run `flashsale cluster resume`. Overdue holds expire then.
/// Staff tokens end, and the erasures and revocations that later scheduled backups know of are repeated.
/// In-flight payments resume with the same idempotency keys at the payment provider, so the old cluster must
/// never run alongside the new one. If the command is interrupted, run it again.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// A backup's directory, or the directory or s3://BUCKET/PREFIX of scheduled backups.
    #[arg(long, value_name = "DIR|URL")]
    from: PathBuf,
    /// A scheduled backup's id from `flashsale backup list`, or a cluster for its newest backup [default: the
    /// newest backup].
    #[arg(long, value_name = "ID")]
    backup: Option<String>,
    /// Hold sales and writes to the payment provider until `flashsale cluster resume`. This is the default.
    #[arg(long, conflicts_with = "no_paused")]
    paused: bool,
    /// Sell as soon as the nodes start, including any units that were sold after the backup.
    #[arg(long)]
    no_paused: bool,
    /// Set log time back to when the backup was taken, if wrong clocks have put it ahead. Buyers must then sign in again.
    #[arg(long)]
    reset_log_time: bool,
    /// The true time at which the backup was taken, such as 2027-01-31T18:00:00Z [default: the backup's own record].
    #[arg(long, value_name = "TIME", requires = "reset_log_time")]
    taken_at: Option<String>,
    /// The new cluster's configuration file. FLASHSALE__SECTION__KEY overrides a setting.
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// Restore only this node's directory [default: all nodes].
    #[arg(long, value_name = "ID")]
    node: Option<u64>,
    /// Print one JSON object.
    #[arg(long)]
    json: bool,
}

/// A restore that has passed its checks.
struct Plan {
    backup: VerifiedBackup,
    origin: RestoreOrigin,
    options: RestoreOptions,
    log_time: UnixMillis,
    repeats: Repeats,
    ended_tokens: Vec<StaffToken>,
    /// One for each node. `None` if an interrupted run of the same restore has finished that node.
    targets: Vec<Option<Target>>,
}

type Claim = Result<Target, restore::Error>;

impl Plan {
    /// Releases the directories if the restore is refused.
    fn new(args: &Args, config: &Config, nodes: &[&NodeSection], claims: Vec<Claim>) -> Result<Plan, Error> {
        let checked = Plan::without_targets(args, config, nodes, &claims);
        let is_repeated = claims.iter().flatten().any(Target::was_unfinished);

        let mut targets = Vec::new();
        let mut first_error = None;
        for (node, claim) in nodes.iter().zip(claims) {
            let is_finished = |plan: &Plan| {
                let origin = RestoreOrigin::read(&RealDisk, &node.data_dir);
                origin.is_some_and(|origin| origin.checksum == plan.origin.checksum)
            };
            match claim {
                Ok(target) => targets.push(Some(target)),
                Err(restore::Error::NotEmpty { .. })
                    if is_repeated && checked.as_ref().is_ok_and(is_finished) =>
                {
                    targets.push(None);
                }
                Err(error) => first_error = first_error.or(Some(error)),
            }
        }

        // An occupied directory often follows from the wrong configuration, so that error comes first.
        match checked.and_then(|plan| first_error.map_or(Ok(plan), |error| Err(error.into()))) {
            Ok(plan) => Ok(Plan { targets, ..plan }),
            Err(error) => {
                targets.into_iter().flatten().rev().for_each(Target::release);
                Err(error)
            }
        }
    }

    fn without_targets(
        args: &Args,
        config: &Config,
        nodes: &[&NodeSection],
        claims: &[Claim],
    ) -> Result<Plan, Error> {
        let location = Location::from_args(Some(&args.from), Some(&args.config)).map_err(Error::Usage)?;
        // Download to the data directory's volume, because the system's temporary directory may be small or read-only.
        let temp_dir = claims.iter().flatten().next().map(Target::dir);
        let temp_dir = temp_dir.or_else(|| nodes[0].data_dir.ancestors().find(|dir| dir.is_dir()));
        let backup = stored::open(&location, args.backup.as_deref(), temp_dir.unwrap_or(Path::new(".")))?;
        let manifest = &backup.manifest;

        if config.cluster.name == manifest.cluster {
            return Err(Error::SameClusterName { path: args.config.clone(), name: manifest.cluster.clone() });
        }
        if usize::from(config.cluster.shards) != manifest.shards.len() {
            let configured = config.cluster.shards;
            let in_backup = manifest.shards.len();
            return Err(Error::ShardCountMismatch { path: args.config.clone(), configured, in_backup });
        }
        if config.payment.is_some() {
            ensure_old_cluster_stopped(manifest)?;
        }

        let log_time = restore::latest_log_time(&backup.files)?;
        let log_time_max = args.reset_log_time.then(|| true_backup_time(args, manifest)).transpose()?;
        restore::check_config(&node_config::build_node_config(config, nodes[0]))?;

        let repeats = stored::find_repeats(&location, &backup)?;
        let ended_tokens = ended_tokens::find(config, &backup.files, &repeats)?;
        let origin = origin(manifest, log_time_max);
        Ok(Plan {
            backup,
            origin,
            options: RestoreOptions { is_paused: !args.no_paused, log_time_max },
            log_time,
            repeats,
            ended_tokens,
            targets: Vec::new(),
        })
    }
}

pub fn run(args: &Args) -> Result<(), Error> {
    let config = Config::load(&args.config).map_err(Box::new)?;
    let nodes: Vec<&NodeSection> = match args.node {
        Some(id) => vec![config.node(id).map_err(Box::new)?],
        None => config.nodes.iter().collect(),
    };

    // The marks come first, because reading the backup can take minutes.
    let targets = Vec::from_iter(nodes.iter().map(|node| Target::claim(&node.data_dir)));
    let Plan { backup, origin, options, log_time, repeats, ended_tokens, targets } =
        Plan::new(args, &config, &nodes, targets)?;
    let VerifiedBackup { id, manifest, files, _download: download } = backup;
    let RestoreOptions { is_paused, log_time_max } = options;
    let set_back_ms = log_time_max.map(|time| log_time.since(time).0);

    let mut reset_products = Vec::new();
    for (node, target) in nodes.iter().zip(&targets) {
        if let Some(target) = target {
            let node_config = node_config::build_node_config(&config, node);
            let products = restore::restore(&node_config, target, &files, &origin, &repeats, options)?;
            reset_products = products.iter().map(ToString::to_string).collect();
        }
        if !args.json {
            output::print_line(format!("node {}: {}", node.id, node.data_dir.display()));
        }
    }

    drop(download);
    for target in targets.into_iter().flatten() {
        warn_of_owner(&target);
        target.finish()?;
    }

    let ahead = log_time.since(wall_clock());
    if log_time_max.is_none() && ahead > WALL_CLOCK_GAP_MAX {
        output::print_note(format_args!(
            "warning: the backup's log time is {} ahead of this machine's clock, so sales will open early; if the \
             clock is right, delete the new directories and restore with --reset-log-time",
            format_gap(ahead.0)
        ));
    }

    if args.json {
        let restored: Vec<_> = nodes
            .iter()
            .map(|node| json!({ "node": node.id, "data": node.data_dir.display().to_string() }))
            .collect();
        output::print_json(&json!({
            "cluster": config.cluster.name,
            "of": manifest.cluster,
            "nodes": restored,
            "backup": id,
            "paused": is_paused,
            "reset_products": reset_products,
            "log_time_set_back_millis": set_back_ms,
            "ended_tokens": Vec::from_iter(ended_tokens.iter().map(|token| &*token.name)),
            "repeated_erasures": repeats.buyer_count(),
            "repeated_revocations": repeats.tokens().count(),
        }));
    } else {
        let name = &config.cluster.name;
        let old_name = &manifest.cluster;
        let taken_at = &manifest.taken_at;
        output::print_line(format!(
            "restored cluster {name} from the backup of cluster {old_name} taken at {taken_at}"
        ));
        if let Some(millis) = set_back_ms {
            output::print_line(format!(
                "set log time back by {}; buyers must sign in again",
                format_gap(millis)
            ));
        }
        ended_tokens::print(&ended_tokens);
        let erasures = repeats.buyer_count();
        let revocations = repeats.tokens().count();
        if erasures + revocations > 0 {
            output::print_line(format!(
                "the cluster repeats what later backups know of; erasures: {erasures}, revocations: {revocations}"
            ));
        }
        for product in reset_products {
            output::print_line(format!(
                "warning: the lanes of {product} disagree, so it is paused with no units available; set its \
                 stock, then run `flashsale product resume {product}`"
            ));
        }
        if is_paused {
            output::print_line(format!(
                "sales and payments are paused: restore every node with the same options, start them, {}",
                steps_to_resume(config.payment.is_some())
            ));
        }
        if let Some(id) = id.filter(|_| nodes.len() < config.nodes.len()) {
            output::print_line(format!("restore the other nodes with --backup {id}"));
        }
    }
    Ok(())
}

/// Leaves out the pause, which each shard's first leader decides for all nodes.
fn origin(manifest: &Manifest, log_time_max: Option<UnixMillis>) -> RestoreOrigin {
    let snapshots = manifest.shards.iter().flat_map(|shard| [shard.log_index, shard.crc32c.into()]);
    let numbers = snapshots.chain(log_time_max.map(|time| time.0));
    let checksum = restore::crc32c(&Vec::from_iter(numbers.flat_map(u64::to_le_bytes)));

    let reset = log_time_max.map(|time| {
        let time = api_model::time_text(time);
        format!(" with log time set back to {time}")
    });
    let description = format!(
        "the backup of {} taken at {}{}",
        manifest.cluster,
        manifest.taken_at,
        reset.unwrap_or_default()
    );
    let log_indexes = manifest.shards.iter().map(|shard| shard.log_index).collect();
    RestoreOrigin { description, checksum, log_indexes }
}

/// Only warns, because the node may run as root too.
fn warn_of_owner(target: &Target) {
    let owner =
        target.intended_owner().filter(|&(_, user, _)| user != 0 && rustix::process::geteuid().is_root());
    if let Some((dir, user, group)) = owner {
        let dir = dir.display();
        output::print_note(format_args!(
            "warning: the restored files belong to root, but their place belongs to user {user}; if the node runs as \
             that user, it cannot open them until you run `chown -R {user}:{group} {dir}`"
        ));
    }
}

/// Returns the time at which the backup was taken. It cannot be `now`, because every node must get the same state.
fn true_backup_time(args: &Args, manifest: &Manifest) -> Result<UnixMillis, Error> {
    let text = args.taken_at.as_ref().unwrap_or(&manifest.taken_at);
    let time = catalog::time::parse(text, None).map_err(|_| {
        Error::Usage(format!(
            "--taken-at needs a date, a time and an offset, as in 2027-01-01T18:00:00Z, not {text:?}"
        ))
    })?;
    let time = UnixMillis(u64::try_from(time.as_millisecond()).unwrap_or(0));

    if time.since(wall_clock()) > WALL_CLOCK_GAP_MAX {
        return Err(Error::Usage(format!(
            "the backup cannot have been taken at {text}, which is in this machine's future; check this machine's \
             clock, or give the true time with --taken-at"
        )));
    }

    // A mistyped year would end every hold and idempotency key. A time that is too late harms nothing.
    if args.taken_at.is_some() && wall_clock().since(time) > TAKEN_AT_AGE_MAX {
        return Err(Error::Usage(format!(
            "--taken-at {text} is over a week ago; check the date, and for so old a backup give any time of the last week"
        )));
    }
    Ok(time)
}

fn wall_clock() -> UnixMillis {
    UnixMillis(u64::try_from(telemetry::wall_clock::now().as_millis()).unwrap_or(u64::MAX))
}

/// Fails if a node of the old cluster accepts a connection. Nodes that this machine cannot reach go
/// undetected.
fn ensure_old_cluster_stopped(manifest: &Manifest) -> Result<(), Error> {
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(Error::Runtime)?;
    runtime.block_on(async {
        for node in &manifest.nodes {
            let connecting = tokio::net::TcpStream::connect(&node.http);
            if let Ok(Ok(_)) = tokio::time::timeout(PROBE_TIMEOUT, connecting).await {
                let cluster = manifest.cluster.clone();
                let http = node.http.clone();
                return Err(Error::OldClusterRunning { node: node.id, cluster, http });
            }
        }
        Ok(())
    })
}
