//! `flashsale init`: writes the files of a shop on one server, or of a cluster.

mod answers;
mod machines;

use std::fs::OpenOptions;
use std::io::{self, Write};
use std::net::SocketAddr;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

pub use answers::Args;
use answers::{Answers, DEFAULT_BACKUP_DIR};
use config::Config;
use machines::{PROMETHEUS_DIR, PROXY_DIR, TLS_DIR};
use minijinja::Environment;
use minijinja::syntax::SyntaxConfig;
use minijinja::value::Serde;

use crate::backup::private_files;
use crate::up::random_token;
use crate::{certs, output};

const CONFIG_FILE: &str = "cluster.toml";
const SECRETS_FILE: &str = "tokens.env";
const CADDY_FILE: &str = "Caddyfile";

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{0}")]
    Usage(String),
    #[error("cannot read the answer: {0}")]
    Prompt(io::Error),
    #[error(transparent)]
    Certificates(#[from] certs::Error),
    #[error("cannot read {path}: {source}", path = .path.display())]
    Read { path: PathBuf, source: io::Error },
    #[error("cannot write {path}: {source}; choose another place, or run the command as a user who may", path = .path.display())]
    Write { path: PathBuf, source: io::Error },
    #[error("cannot create {path}: {source}; choose another place with --{flag}, or run the command as a user who may", path = .path.display())]
    Create { flag: &'static str, path: PathBuf, source: io::Error },
}

pub fn run(args: Args) -> Result<(), Error> {
    let dir = args.dir.clone();
    if args.machines {
        machines::complete_dirs(&dir)?;
        output::print_line(format_args!(
            "each machine of {CONFIG_FILE} has its directory in {}",
            dir.display()
        ));
        return Ok(());
    }

    check_nothing_exists(&dir, args.nodes.len())?;
    let answers = args.collect_answers()?;
    let secrets = secrets(&answers);
    check(&answers, &secrets)?;

    let single_shop = answers.shop.as_ref().filter(|_| answers.nodes.is_empty());
    if single_shop.is_some() {
        create_private_dir("data", Path::new(&answers.data))?;
        if !answers.backup.starts_with("s3://") {
            create_private_dir("backup", Path::new(&answers.backup))?;
        }
    }
    std::fs::create_dir_all(&dir).map_err(write_error(&dir))?;
    write_new(&dir.join(SECRETS_FILE), 0o600, &render_secrets(&answers, &secrets))?;
    write_new(&dir.join(CONFIG_FILE), 0o644, &render_config(&answers, "env:"))?;

    if let Some(shop) = single_shop {
        let caddyfile = format!(include_str!("Caddyfile.in"), url = shop.url, http_port = answers.http_port);
        write_new(&dir.join(CADDY_FILE), 0o644, &caddyfile)?;
        print_steps_of_server(&dir, &answers, &shop.url);
    } else {
        machines::write_dirs(&dir)?;
        print_steps_of_cluster(&dir, &answers);
    }
    print_notes(&answers);
    Ok(())
}

fn check_nothing_exists(dir: &Path, node_count: usize) -> Result<(), Error> {
    let others: &[&str] = if node_count == 0 { &[CADDY_FILE] } else { &[TLS_DIR, PROXY_DIR, PROMETHEUS_DIR] };
    let names = [CONFIG_FILE, SECRETS_FILE].iter().chain(others).map(|&name| name.to_owned());
    let mut paths = names.chain((1..).map(machines::node_dir).take(node_count)).map(|name| dir.join(name));
    let Some(path) = paths.find(|path| path.exists()) else { return Ok(()) };

    let remedy =
        if node_count == 0 { "edit it" } else { "edit the files and run `flashsale init --machines`" };
    Err(Error::Usage(format!("{} already exists; {remedy}, or choose another --dir", path.display())))
}

/// Leaves new parents open, because the node may run as another user, and not every system has /var/backups.
fn create_private_dir(flag: &'static str, path: &Path) -> Result<(), Error> {
    let parents = path.parent().map_or(Ok(()), std::fs::create_dir_all);
    let created = parents.and_then(|()| private_files::create_dir(path));
    created.map_err(|source| Error::Create { flag, path: path.to_owned(), source })
}

/// Returns the environment variables that the configuration refers to.
fn secrets(answers: &Answers) -> Vec<(&'static str, String)> {
    let mut secrets =
        vec![("FLASHSALE_ADMIN_TOKEN", random_token()), ("FLASHSALE_SERVICE_TOKEN", random_token())];
    if let Some(shop) = &answers.shop {
        secrets.push(("FLASHSALE_SMTP_URL", shop.smtp_url.clone()));
    }
    if let Some(stripe) = &answers.stripe {
        secrets.push(("STRIPE_SECRET_KEY", stripe.secret_key.clone()));
        secrets.push(("STRIPE_WEBHOOK_SECRET", stripe.webhook_secret.clone()));
    }
    secrets
}

/// Loads the configuration as a node would, so that nothing is written unless it works.
fn check(answers: &Answers, secrets: &[(&str, String)]) -> Result<(), Error> {
    let dir = tempfile::tempdir().map_err(write_error(&std::env::temp_dir()))?;
    for (name, value) in secrets {
        write_new(&dir.path().join(name), 0o600, value)?;
    }
    let path = dir.path().join(CONFIG_FILE);
    write_new(&path, 0o600, &render_config(answers, "file:"))?;
    Config::load(&path).map(drop).map_err(|error| {
        let message = error.to_string();
        let cause =
            message.strip_prefix(&*path.to_string_lossy()).and_then(|rest| Some(rest.split_once(": ")?.1));
        Error::Usage(format!("{}; nothing was written", cause.unwrap_or(&message)))
    })
}

/// `secret` comes before the name of each secret.
fn render_config(answers: &Answers, secret: &str) -> String {
    let mut environment = Environment::new();
    let syntax = SyntaxConfig::builder().trim_blocks(true).keep_trailing_newline(true).build();
    environment.set_syntax(syntax.expect("the syntax is valid"));
    environment.add_filter("toml", |text: &str| toml::Value::from(text).to_string());
    environment.add_global("secret", secret);
    environment
        .render_str(include_str!("cluster.toml.jinja"), Serde(answers))
        .expect("the template is tested")
}

/// Both a shell and systemd read single quotes literally, and no answer contains one.
fn render_secrets(answers: &Answers, secrets: &[(&str, String)]) -> String {
    let lines: String = secrets.iter().map(|(name, value)| format!("{name}='{value}'\n")).collect();
    let admin_token = &secrets[0].1;
    let urls = admin_urls(answers).join(",");
    let ca = if answers.nodes.is_empty() {
        String::new()
    } else {
        format!("FLASHSALE_CA=\"$PWD/{TLS_DIR}/ca.crt\"\n")
    };
    format!(
        "# Secrets that {CONFIG_FILE} refers to. Load them with: set -a; . ./{SECRETS_FILE}; set +a\n{lines}\n\
         # For the commands that administer the shop.\nFLASHSALE_TOKEN='{admin_token}'\nFLASHSALE_URL='{urls}'\n{ca}"
    )
}

fn admin_urls(Answers { nodes, admin_port, .. }: &Answers) -> Vec<String> {
    if nodes.is_empty() {
        return vec![format!("http://127.0.0.1:{admin_port}")];
    }
    nodes.iter().map(|&node| format!("https://{}", SocketAddr::new(node, *admin_port))).collect()
}

fn write_new(path: &Path, mode: u32, text: &str) -> Result<(), Error> {
    let file = OpenOptions::new().write(true).create_new(true).mode(mode).open(path);
    file.and_then(|mut file| file.write_all(text.as_bytes()).and_then(|()| file.sync_all()))
        .map_err(write_error(path))
}

fn write_error(path: &Path) -> impl FnOnce(io::Error) -> Error {
    move |source| Error::Write { path: path.to_owned(), source }
}

fn print_steps_of_server(dir: &Path, answers: &Answers, shop_url: &str) {
    output::print_line(format_args!(
        "wrote {CONFIG_FILE}, {SECRETS_FILE} and {CADDY_FILE} in {}\n\nnext, in that directory:\n  \
         set -a; . ./{SECRETS_FILE}; set +a\n  flashsale config check --config {CONFIG_FILE} --live\n  \
         sudo install -b -m 644 {CADDY_FILE} /etc/caddy/Caddyfile\n  sudo systemctl reload-or-restart caddy\n  \
         flashsale serve --config {CONFIG_FILE} --node 1\n\n\
         behind a CDN, add its networks to `limits.trusted_proxies` in {CONFIG_FILE}\n\n\
         shop     {}/shop\nconsole  http://127.0.0.1:{}/console  (sign in with FLASHSALE_ADMIN_TOKEN)",
        dir.display(),
        shop_url,
        answers.admin_port
    ));

    let paths = [&answers.data, &answers.backup].map(Path::new);
    let [data_device, backup_device] = paths.map(|path| path.metadata().ok().map(|metadata| metadata.dev()));
    if data_device == backup_device {
        output::print_note(
            "warning: backups are on the same disk as the data; set `backup.url` to another disk or to S3",
        );
    }
}

fn print_steps_of_cluster(dir: &Path, answers: &Answers) {
    output::print_line(format_args!(
        "wrote {CONFIG_FILE}, {SECRETS_FILE} and {TLS_DIR}/ in {}; keep them, and give {TLS_DIR}/ca.key to no node\n\n\
         next, copy each of these directories to its machine, as docs/operate/install.md describes:",
        dir.display()
    ));
    for (id, address) in (1..).zip(&answers.nodes) {
        let name = machines::node_dir(id);
        output::print_line(format_args!(
            "  {name:<12}{address}; mount its volume, and run as root: {name}/install"
        ));
    }
    if !answers.proxies.is_empty() {
        output::print_line(format_args!("  {PROXY_DIR:<12}nginx"));
    }
    output::print_line(format_args!(
        "  {PROMETHEUS_DIR:<12}Prometheus\n\nconsole  {}/console  (sign in with FLASHSALE_ADMIN_TOKEN)",
        admin_urls(answers)[0]
    ));

    if answers.proxies.is_empty() {
        output::print_note(format_args!(
            "note: without --proxy, buyers connect to the nodes; to add a proxy, set `limits.trusted_proxies` in \
             {CONFIG_FILE}, delete its copies, and run `flashsale init --machines`"
        ));
    }
    if answers.backup.is_empty() {
        output::print_note("warning: without --backup, nothing is backed up; see docs/operate/backup.md");
    } else if answers.backup.starts_with("s3://") {
        output::print_note(format_args!(
            "note: the nodes start only with the bucket's keys; add the AWS_* variables to {SECRETS_FILE}, delete its \
             copies, and run `flashsale init --machines`"
        ));
    } else {
        output::print_note(format_args!(
            "note: the cluster is founded once {} exists; all nodes must share that directory, as over NFS",
            answers.backup
        ));
    }
}

fn print_notes(answers: &Answers) {
    let paths = [&answers.data, &answers.backup].map(Path::new);
    let is_in_unit =
        |path: &Path| ["/var/lib/flashsale", DEFAULT_BACKUP_DIR].iter().any(|dir| path.starts_with(dir));
    for path in paths.into_iter().filter(|path| path.is_absolute() && !is_in_unit(path)) {
        output::print_note(format_args!(
            "note: under systemd, give {0} to the user flashsale, and add `ReadWritePaths={0}` with `systemctl edit flashsale@`",
            path.display()
        ));
    }
    if answers.stripe.is_none() {
        output::print_note(
            "warning: without Stripe keys, only products with `--payment external` or `none` can be sold",
        );
    }
}
