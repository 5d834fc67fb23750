//! Derives a directory for each machine of a cluster from its `cluster.toml`: the nodes, the proxy and Prometheus.
//!
//! The CA's key stays in `tls/`, beside these directories.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use config::{ListenerConfig, NodeSection, TlsConfig, Topology};

use super::{CONFIG_FILE, Error, SECRETS_FILE, write_error, write_new};
use crate::backup::private_files;
use crate::certs::{self, IssuanceMode, IssuanceRequest};
use crate::output;

pub(super) const TLS_DIR: &str = "tls";
pub(super) const PROXY_DIR: &str = "proxy";
pub(super) const PROMETHEUS_DIR: &str = "prometheus";

const CERTIFICATE_LIFETIME: Duration = Duration::from_hours(365 * 24);
const NGINX_FILE: &str = include_str!("../../../deploy/nginx/flashsale.conf");
const UNIT_FILE: &str = include_str!("../../../deploy/systemd/flashsale@.service");
const USER_FILE: &str = include_str!("../../../deploy/systemd/flashsale.sysusers");
const ALERTS_FILE: &str = include_str!("../../../deploy/prometheus/alerts.yml");

/// A path below a machine's directory, its mode and its text.
type File = (PathBuf, u32, String);

pub(super) fn node_dir(id: u64) -> String {
    format!("node-{id}")
}

/// Like [`write_dirs`], for a cluster that may be running. Its nodes would reject the certificates of a new CA.
pub(super) fn complete_dirs(dir: &Path) -> Result<(), Error> {
    if dir.join(CONFIG_FILE).exists() && !dir.join(TLS_DIR).join("ca.crt").exists() {
        return Err(Error::Usage(format!(
            "{} has no ca.crt; put the cluster's certificates back, or for a new cluster run `flashsale certs` first",
            dir.join(TLS_DIR).display()
        )));
    }
    write_dirs(dir)
}

/// Issues the missing certificates, and writes the missing files of each machine.
pub(super) fn write_dirs(dir: &Path) -> Result<(), Error> {
    let topology = Topology::load(&dir.join(CONFIG_FILE)).map_err(|error| Error::Usage(error.to_string()))?;
    let tls = topology.tls.as_ref().filter(|tls| {
        let place = |path: &Path| std::path::absolute(path).ok();
        place(&tls.directory) == place(&dir.join(TLS_DIR)) && tls.is_https_enabled()
    });
    let tls = tls.ok_or_else(|| {
        Error::Usage(format!(
            "--machines needs a cluster that serves HTTPS, with `tls.directory = \"{TLS_DIR}\"` in {CONFIG_FILE}"
        ))
    })?;
    let config = read(&dir.join(CONFIG_FILE))?;
    let secrets = read(&dir.join(SECRETS_FILE))?;

    for node in &topology.nodes {
        issue_certificate(&topology.cluster_name, tls, node)?;
    }

    for node in &topology.nodes {
        let mut files = vec![
            (CONFIG_FILE.into(), 0o644, config.clone()),
            (SECRETS_FILE.into(), 0o600, secrets.clone()),
            ("flashsale@.service".into(), 0o644, UNIT_FILE.to_owned()),
            ("flashsale.sysusers".into(), 0o644, USER_FILE.to_owned()),
            ("install".into(), 0o700, render_install_script(node)),
        ];
        let paths = tls.paths(node.id);
        let pairs = paths.http.into_iter().chain([paths.peer]);
        // A file elsewhere, such as a public certificate, is the operator's to install.
        for path in pairs.flat_map(|pair| [pair.certificate, pair.key]).chain([paths.ca]) {
            if let Ok(name) = path.strip_prefix(&tls.directory) {
                files.push((Path::new(TLS_DIR).join(name), 0o600, read(&path)?));
            }
        }
        write_dir(&dir.join(node_dir(node.id)), files)?;
    }

    let ca = read(&tls.paths(0).ca)?;
    // Behind a proxy that the nodes do not trust, all buyers would share one rate limit.
    if topology.has_proxies {
        write_dir(
            &dir.join(PROXY_DIR),
            vec![
                ("flashsale.conf".into(), 0o644, render_nginx_file(&topology.nodes)),
                ("flashsale-ca.crt".into(), 0o644, ca.clone()),
            ],
        )?;
    }
    write_dir(
        &dir.join(PROMETHEUS_DIR),
        vec![
            ("prometheus.yml".into(), 0o644, render_prometheus_file(&topology.nodes)),
            ("flashsale-alerts.yml".into(), 0o644, ALERTS_FILE.to_owned()),
            ("flashsale-ca.crt".into(), 0o644, ca),
        ],
    )
}

/// Fails if the node has a certificate that clients would not accept at its addresses.
fn issue_certificate(cluster_name: &str, tls: &TlsConfig, node: &NodeSection) -> Result<(), Error> {
    let client_hosts = Vec::from_iter(node.admin.iter().chain([&node.http]).filter_map(ListenerConfig::host));
    let request = IssuanceRequest {
        cluster_name,
        nodes: vec![node],
        tls,
        extra_host_names: &client_hosts,
        lifetime: CERTIFICATE_LIFETIME,
        mode: IssuanceMode::CreateMissing,
    };
    match certs::issue_certificates(&request) {
        Err(certs::Error::MissingHostName { path, name }) => Err(Error::Usage(format!(
            "{} is not valid for {name}; run `flashsale certs --config {CONFIG_FILE} --renew --node {}`, and repeat this \
             command",
            path.display(),
            node.id
        ))),
        result => Ok(result.map(drop)?),
    }
}

/// Keeps the files that exist, because the operator may have edited them.
fn write_dir(dir: &Path, files: Vec<File>) -> Result<(), Error> {
    let mut outdated = Vec::new();
    for (name, mode, text) in files {
        let path = dir.join(&name);
        let name = name.display().to_string();
        if !path.exists() {
            let parent = path.parent().expect("it is in a directory");
            private_files::create_dir(parent).map_err(write_error(parent))?;
            write_new(&path, mode, &text)?;
        } else if read(&path)? != text && !outdated.contains(&name) {
            outdated.push(name);
        }
    }

    if !outdated.is_empty() {
        output::print_note(format_args!(
            "warning: kept {} in {}, with other content; to get the current files, delete them and repeat this command",
            outdated.join(", "),
            dir.display()
        ));
    }
    Ok(())
}

fn read(path: &Path) -> Result<String, Error> {
    fs::read_to_string(path).map_err(|source| Error::Read { path: path.to_owned(), source })
}

fn render_install_script(node: &NodeSection) -> String {
    let mark = format!("'{}'", node.mark_path.to_string_lossy().replace('\'', r"'\''"));
    include_str!("install.sh").replace("@NODE@", &node.id.to_string()).replace("@MARK@", &mark)
}

/// Puts the nodes in place of the example's servers.
fn render_nginx_file(nodes: &[NodeSection]) -> String {
    let start = NGINX_FILE.find("    server 10.0.0.1:8080 ").expect("the example has servers");
    let end = NGINX_FILE.find("    keepalive ").expect("this follows the servers");
    let first_server = NGINX_FILE[start..].split_inclusive('\n').next().expect("it is a line");
    let servers = nodes.iter().map(|node| first_server.replace("10.0.0.1:8080", &node.http.advertise));
    [&NGINX_FILE[..start], &String::from_iter(servers), &NGINX_FILE[end..]].concat()
}

fn render_prometheus_file(nodes: &[NodeSection]) -> String {
    let targets = nodes.iter().map(|node| &*node.admin.as_ref().unwrap_or(&node.http).advertise);
    format!(include_str!("prometheus.yml.in"), targets = serde_json::Value::from_iter(targets))
}
