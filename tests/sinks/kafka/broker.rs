//! Runs an Apache Kafka broker (in KRaft mode, on loopback) and its command-line tools.

use std::fs;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::{Duration, Instant};

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use sha2::{Digest, Sha256};
use tempfile::TempDir;

pub(crate) const USER: &str = "shop";
pub(crate) const PASSWORD: &str = "correct-horse";
pub(crate) const PARTITION_COUNT: usize = 7;

const START_TIMEOUT: Duration = Duration::from_secs(120);
/// Java options that shorten startup. The last one, `-cp`, must be followed by the class path.
const JAVA_OPTIONS: [&str; 4] = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx512m", "-cp"];

/// The broker for tests that neither stop it nor let it create topics.
pub(crate) static SHARED_BROKER: LazyLock<Broker> = LazyLock::new(|| {
    let mut broker = Broker::prepare("auto.create.topics.enable=false");
    broker.start();
    broker
});

/// The Java class path. Maven downloads the JAR files once for each version of `pom.xml`.
static CLASS_PATH: LazyLock<PathBuf> = LazyLock::new(|| {
    let pom = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/sinks/kafka/pom.xml");
    let pom_hash = hex::encode(&Sha256::digest(fs::read(&pom).expect("pom.xml is readable"))[..8]);
    let jar_dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("kafka-{pom_hash}"));
    if !jar_dir.exists() {
        let partial_dir = jar_dir.with_extension("partial");
        run_command(
            Command::new("mvn")
                .env(
                    "MAVEN_OPTS",
                    format!("{} {}", JAVA_OPTIONS[0], std::env::var("MAVEN_OPTS").unwrap_or_default()),
                )
                .args(["--batch-mode", "--quiet", "--file"])
                .arg(pom)
                .arg("enforcer:enforce")
                .arg("org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies")
                .arg(format!("-DoutputDirectory={}", partial_dir.display())),
        );
        fs::rename(partial_dir, &jar_dir).expect("the directory is renamed");
    }
    jar_dir.join("*")
});

pub(crate) struct Broker {
    pub(crate) plaintext_address: String,
    pub(crate) sasl_ssl_address: String,
    /// The address of a TLS listener that requires a client certificate.
    pub(crate) mutual_tls_address: String,
    directory: TempDir,
    supervisor: Option<Child>,
}

impl Broker {
    /// Creates a broker and formats its storage, without starting it. `settings` is appended to its
    /// `server.properties`.
    pub(crate) fn prepare(settings: &str) -> Broker {
        let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).expect("a directory");
        let [plaintext_address, sasl_ssl_address, mutual_tls_address, controller] =
            std::array::from_fn(|_| free_address());
        let home = directory.path().display();
        let listeners = format!(
            "PLAINTEXT://{plaintext_address},SASL_SSL://{sasl_ssl_address},SSL://{mutual_tls_address}"
        );
        let security_package = "org.apache.kafka.common.security";
        let properties = format!(
            "process.roles=broker,controller
            node.id=1
            controller.quorum.voters=1@{controller}
            controller.listener.names=CONTROLLER
            listeners={listeners},CONTROLLER://{controller}
            advertised.listeners={listeners}
            listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL_SSL:SASL_SSL,SSL:SSL,CONTROLLER:PLAINTEXT
            log.dirs={home}/data
            log.cleaner.enable=false
            num.partitions={PARTITION_COUNT}
            offsets.topic.num.partitions=1
            offsets.topic.replication.factor=1
            group.initial.rebalance.delay.ms=0
            ssl.keystore.type=PEM
            ssl.keystore.location={home}/broker.pem
            ssl.truststore.type=PEM
            ssl.truststore.location={home}/ca.crt
            listener.name.ssl.ssl.client.auth=required
            sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512
            listener.name.sasl_ssl.plain.sasl.jaas.config=\
                {security_package}.plain.PlainLoginModule required user_{USER}=\"{PASSWORD}\";
            listener.name.sasl_ssl.scram-sha-256.sasl.jaas.config={security_package}.scram.ScramLoginModule required;
            listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config={security_package}.scram.ScramLoginModule required;
            {settings}"
        );
        let broker =
            Broker { plaintext_address, sasl_ssl_address, mutual_tls_address, directory, supervisor: None };
        fs::write(broker.file_path("server.properties"), properties).expect("the file is written");
        broker.write_certificates();
        run_command(
            java_command("kafka.tools.StorageTool")
                .args(["format", "--cluster-id", "Zmxhc2hzYWxlLXRlc3RzIQ", "--config"])
                .arg(broker.file_path("server.properties"))
                .args(
                    [256, 512].map(|bits| {
                        format!("--add-scram=SCRAM-SHA-{bits}=[name={USER},password={PASSWORD}]")
                    }),
                ),
        );
        broker
    }

    /// Writes `ca.crt`, and the broker and client certificates that this CA signs. Also writes
    /// `other-ca.crt`, which signs nothing.
    fn write_certificates(&self) {
        let write =
            |name: &str, pem: String| fs::write(self.file_path(name), pem).expect("the file is written");
        let new_key = || KeyPair::generate().expect("a key");
        let [ca, _] = ["ca", "other-ca"].map(|name| {
            let mut params = CertificateParams::default();
            params.distinguished_name.push(DnType::CommonName, name);
            params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
            let ca = CertifiedIssuer::self_signed(params, new_key()).expect("a CA");
            write(&format!("{name}.crt"), ca.pem());
            ca
        });
        for name in ["broker", "client"] {
            let (params, key) =
                (CertificateParams::new(["127.0.0.1".to_owned()]).expect("a name"), new_key());
            let certificate = params.signed_by(&key, &ca).expect("a certificate").pem();
            write(&format!("{name}.pem"), key.serialize_pem() + &certificate);
            write(&format!("{name}.key"), key.serialize_pem());
            write(&format!("{name}.crt"), certificate);
        }
    }

    pub(crate) fn file_path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Starts the broker and waits until it serves clients.
    pub(crate) fn start(&mut self) {
        let log = fs::File::create(self.file_path("broker.log")).expect("the file is created");
        // `SHARED_BROKER` is a static and is never dropped, so a shell supervises the broker. When this
        // process exits, the shell's input closes, and the shell kills the broker and removes its directory.
        let script = r#"java "$@" & read -r keep; kill -9 $!; wait; [ "$keep" ] || rm -r "$0""#;
        let supervisor = Command::new("sh")
            .args(["-c", script])
            .arg(self.directory.path())
            .args(java_command("kafka.Kafka").get_args())
            .arg(self.file_path("server.properties"))
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(log)
            .spawn();
        self.supervisor = Some(supervisor.expect("sh starts"));
        let deadline = Instant::now() + START_TIMEOUT;
        loop {
            let log = fs::read_to_string(self.file_path("broker.log")).unwrap_or_default();
            if log.contains("Kafka Server started") {
                return;
            }
            assert!(
                Instant::now() < deadline && !log.contains("Exiting Kafka"),
                "Kafka did not start:\n{log}"
            );
            std::thread::sleep(Duration::from_millis(100));
        }
    }

    /// Kills the broker and keeps its data.
    pub(crate) fn kill(&mut self) {
        let Some(mut supervisor) = self.supervisor.take() else { return };
        let input = supervisor.stdin.as_mut().expect("the input is a pipe");
        std::io::Write::write_all(input, b"keep\n").expect("the shell is running");
        supervisor.wait().expect("the shell exits");
    }

    /// Returns the command for a tool in `org.apache.kafka.tools`, with space-separated `args`.
    pub(crate) fn tool_command(&self, class: &str, args: &str) -> Command {
        let mut command = java_command(&format!("org.apache.kafka.tools.{class}"));
        command.args(["--bootstrap-server", &self.plaintext_address]).args(args.split_whitespace());
        command
    }

    pub(crate) fn create_topic(&self, topic: &str, args: &str) {
        run_command(&mut self.tool_command("TopicCommand", &format!("--create --topic {topic} {args}")));
    }

    pub(crate) fn configure_topic(&self, topic: &str, setting: &str) {
        let args = format!("--alter --topic {topic} --add-config {setting}");
        run_command(&mut self.tool_command("ConfigCommand", &args));
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        self.kill();
    }
}

fn java_command(class: &str) -> Command {
    let mut command = Command::new("java");
    command.args(JAVA_OPTIONS).arg(&*CLASS_PATH).arg(class);
    command
}

pub(crate) fn run_command(command: &mut Command) {
    let output =
        command.output().unwrap_or_else(|error| panic!("cannot run {command:?} ({error}); run .ci/sinks"));
    let [stdout, stderr] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    assert!(output.status.success(), "{command:?} failed:\n{stdout}{stderr}");
}

/// Returns a free loopback address. Its port is above the test clusters' ports and below the ephemeral range,
/// so that it stays free while the broker is down.
pub(crate) fn free_address() -> String {
    static NEXT_PORT_OFFSET: AtomicU16 = AtomicU16::new(0);
    let first_port = 30_000 + u16::try_from(std::process::id() % 100).expect("below 100") * 20;
    std::iter::repeat_with(|| {
        format!("127.0.0.1:{}", first_port + NEXT_PORT_OFFSET.fetch_add(1, Ordering::Relaxed))
    })
    .take(500)
    .find(|address| TcpListener::bind(address).is_ok())
    .expect("a port is free")
}
