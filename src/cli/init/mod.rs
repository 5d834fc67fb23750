//! `flashsale init`: writes the files of a shop on one server.

mod answers;

use std::fs::OpenOptions;
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

pub use answers::Args;
use answers::{Answers, DEFAULT_BACKUP_DIR};
use config::Config;
use toml::Value;

use crate::backup::private_files;
use crate::output;
use crate::up::random_token;

const CONFIG_FILE: &str = "cluster.toml";
const SECRETS_FILE: &str = "tokens.env";
const CADDY_FILE: &str = "Caddyfile";

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{0}")]
    Usage(String),
    #[error("cannot read the answer: {0}")]
    Prompt(io::Error),
    #[error("cannot write {path}: {source}; choose another place, or run the command as a user who may", path = .path.display())]
    Write { path: PathBuf, source: io::Error },
    #[error("cannot create {path}: {source}; choose another place with --{flag}, or run the command as a user who may", path = .path.display())]
    Create { flag: &'static str, path: PathBuf, source: io::Error },
}

pub fn run(args: Args) -> Result<(), Error> {
    let dir = args.dir.clone();
    if let Some(path) =
        [CONFIG_FILE, SECRETS_FILE, CADDY_FILE].map(|name| dir.join(name)).iter().find(|path| path.exists())
    {
        return Err(Error::Usage(format!(
            "{} already exists; edit it, or choose another --dir",
            path.display()
        )));
    }

    let answers = Answers::collect(args)?;
    let secrets = secrets(&answers);
    check(&answers, &secrets)?;

    create_private_dir("data", &answers.data)?;
    if !answers.backup.starts_with("s3://") {
        create_private_dir("backup", Path::new(&answers.backup))?;
    }
    std::fs::create_dir_all(&dir).map_err(write_error(&dir))?;
    write_new(&dir.join(SECRETS_FILE), 0o600, &render_secrets(&answers, &secrets))?;
    write_new(&dir.join(CONFIG_FILE), 0o644, &render_config(&answers, &|name| format!("env:{name}")))?;
    write_new(&dir.join(CADDY_FILE), 0o644, &render_caddyfile(&answers))?;

    print_next_steps(&dir, &answers);
    Ok(())
}

/// Leaves new parents open, because the node may run as another user, and not every system has /var/backups.
fn create_private_dir(flag: &'static str, path: &Path) -> Result<(), Error> {
    let parents = path.parent().map_or(Ok(()), std::fs::create_dir_all);
    let created = parents.and_then(|()| private_files::create_dir(path));
    created.map_err(|source| Error::Create { flag, path: path.to_owned(), source })
}

/// Returns the environment variables that the configuration refers to.
fn secrets(answers: &Answers) -> Vec<(&'static str, String)> {
    let mut secrets = vec![
        ("FLASHSALE_ADMIN_TOKEN", random_token()),
        ("FLASHSALE_SERVICE_TOKEN", random_token()),
        ("FLASHSALE_SMTP_URL", answers.smtp_url.clone()),
    ];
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
    write_new(&path, 0o600, &render_config(answers, &|name| format!("file:{name}")))?;
    Config::load(&path).map(drop).map_err(|error| {
        let message = error.to_string();
        let cause =
            message.strip_prefix(&*path.to_string_lossy()).and_then(|rest| Some(rest.split_once(": ")?.1));
        Error::Usage(format!("{}; nothing was written", cause.unwrap_or(&message)))
    })
}

/// `secret` returns the reference to the secret of that name.
fn render_config(answers: &Answers, secret: &dyn Fn(&str) -> String) -> String {
    let Answers {
        url,
        name,
        seller,
        terms_url,
        privacy_url,
        withdrawal_url,
        language,
        timezone,
        from,
        backup,
        ..
    } = answers;
    let quote = |text: &str| Value::from(text).to_string();

    let optional = [
        ("seller", seller),
        ("terms_url", terms_url),
        ("privacy_url", privacy_url),
        ("withdrawal_url", withdrawal_url),
    ];
    let optional = optional.map(|(key, text)| {
        if text.is_empty() { format!("# {key} = \"\"") } else { format!("{key} = {}", quote(text)) }
    });
    let payment = answers.stripe.as_ref().map_or(String::new(), |stripe| {
        format!(
            "\n[payment]\nwebhook_secrets = [\"{}\"]\n\n[[payment.account]]\nname = \"main\"\nsecret_key = \"{}\"\npublishable_key = {}\n",
            secret("STRIPE_WEBHOOK_SECRET"),
            secret("STRIPE_SECRET_KEY"),
            quote(&stripe.publishable_key)
        )
    });

    format!(
        include_str!("cluster.toml.in"),
        shards = answers.shards,
        data = quote(&answers.data.to_string_lossy()),
        backup = quote(backup),
        service_token = secret("FLASHSALE_SERVICE_TOKEN"),
        admin_token = secret("FLASHSALE_ADMIN_TOKEN"),
        url = quote(url),
        name = quote(name),
        language = quote(language),
        optional = optional.join("\n"),
        smtp_url = secret("FLASHSALE_SMTP_URL"),
        from = quote(from),
        timezone = quote(timezone),
        payment = payment,
        http_port = answers.http_port,
        admin_port = answers.admin_port,
    )
}

/// Both a shell and systemd read single quotes literally, and no answer contains one.
fn render_secrets(answers: &Answers, secrets: &[(&str, String)]) -> String {
    let lines: String = secrets.iter().map(|(name, value)| format!("{name}='{value}'\n")).collect();
    let admin_token = &secrets[0].1;
    let port = answers.admin_port;
    format!(
        "# Secrets that {CONFIG_FILE} refers to. Load them with: set -a; . ./{SECRETS_FILE}; set +a\n{lines}\n\
         # For the commands that administer the shop.\nFLASHSALE_TOKEN='{admin_token}'\nFLASHSALE_URL='http://127.0.0.1:{port}'\n"
    )
}

fn render_caddyfile(Answers { url, http_port, .. }: &Answers) -> String {
    format!(include_str!("Caddyfile.in"), url = url, http_port = http_port)
}

fn write_new(path: &Path, mode: u32, text: &str) -> Result<(), Error> {
    let file = OpenOptions::new().write(true).create_new(true).mode(mode).open(path);
    file.and_then(|mut file| file.write_all(text.as_bytes()).and_then(|()| file.sync_all()))
        .map_err(write_error(path))
}

fn write_error(path: &Path) -> impl FnOnce(io::Error) -> Error {
    move |source| Error::Write { path: path.to_owned(), source }
}

fn print_next_steps(dir: &Path, answers: &Answers) {
    output::print_line(format_args!(
        "wrote {CONFIG_FILE}, {SECRETS_FILE} and {CADDY_FILE} in {}\n\nnext, in that directory:\n  \
         set -a; . ./{SECRETS_FILE}; set +a\n  flashsale config check --config {CONFIG_FILE} --live\n  \
         sudo install -b -m 644 {CADDY_FILE} /etc/caddy/Caddyfile\n  sudo systemctl reload-or-restart caddy\n  \
         flashsale serve --config {CONFIG_FILE} --node 1\n\n\
         behind a CDN, add its networks to `limits.trusted_proxies` in {CONFIG_FILE}\n\n\
         shop     {}/shop\nconsole  http://127.0.0.1:{}/console  (sign in with FLASHSALE_ADMIN_TOKEN)",
        dir.display(),
        answers.url,
        answers.admin_port
    ));

    let paths = [&*answers.data, Path::new(&answers.backup)];
    let [data_device, backup_device] = paths.map(|path| path.metadata().ok().map(|metadata| metadata.dev()));
    if data_device == backup_device {
        output::print_note(
            "warning: backups are on the same disk as the data; set `backup.url` to another disk or to S3",
        );
    }
    let is_in_unit =
        |path: &Path| ["/var/lib/flashsale", DEFAULT_BACKUP_DIR].iter().any(|dir| path.starts_with(dir));
    for path in paths.into_iter().filter(|path| path.is_absolute() && !is_in_unit(path)) {
        output::print_note(format_args!(
            "note: under systemd, give {0} to the user flashsale, and add `ReadWritePaths={0}` with `systemctl edit flashsale@1`",
            path.display()
        ));
    }
    if answers.stripe.is_none() {
        output::print_note(
            "warning: without Stripe keys, only products with `--payment external` or `none` can be sold",
        );
    }
}
