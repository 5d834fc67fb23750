//! HTTP client that sends a request to one node, or retries it across nodes until the response is definite.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use reqwest::Method;
use serde_json::Value;

/// Default request timeout. A node waits at most five seconds for a shard.
const ANSWER_WITHIN: Duration = Duration::from_secs(6);
/// Delay before retrying on the next node.
const PAUSE: Duration = Duration::from_millis(20);

/// An HTTP request that can be resent unchanged.
#[derive(Clone, Debug)]
pub struct Errand {
    pub method: Method,
    pub path: String,
    pub buyer: Option<String>,
    pub key: Option<String>,
    pub token: Option<&'static str>,
    pub body: Option<Value>,
}

/// An HTTP response from a node.
#[derive(Clone, Debug)]
pub struct Answer {
    pub node: u64,
    pub status: u16,
    pub replayed: bool,
    pub body: Value,
}

/// A request that received no response.
#[derive(Clone, Debug)]
pub struct Lost {
    /// Whether the request may have reached the node.
    pub may_have_happened: bool,
    pub why: String,
}

/// Result of retrying a request until a definite response or the deadline.
#[derive(Clone, Debug)]
pub struct Sent {
    /// The definite response, or `None` if the deadline passed.
    pub answer: Option<Answer>,
    /// Whether any send had an unknown outcome.
    pub unsure: bool,
    pub sends: u32,
    pub began: Instant,
    pub ended: Instant,
    /// Time of the first 503 or 504 response.
    pub put_off: Option<Instant>,
    /// Descriptions of the failed sends.
    pub heard: Vec<String>,
}

/// HTTP client for the nodes of a cluster.
#[derive(Clone, Debug)]
pub struct Door {
    nodes: Vec<(u64, SocketAddr)>,
    /// Ids of the current members, shared between clones.
    members: Arc<Mutex<Vec<u64>>>,
    http: reqwest::Client,
}

impl Errand {
    /// Creates an anonymous request without a body.
    pub fn new(method: Method, path: impl Into<String>) -> Errand {
        Errand { method, path: path.into(), buyer: None, key: None, token: None, body: None }
    }

    /// Sets the `Buyer-Id` header.
    pub fn by(mut self, buyer: impl Into<String>) -> Errand {
        self.buyer = Some(buyer.into());
        self
    }

    /// Sets the `Idempotency-Key` header.
    pub fn key(mut self, key: impl Into<String>) -> Errand {
        self.key = Some(key.into());
        self
    }

    /// Sets the bearer token.
    pub fn token(mut self, token: &'static str) -> Errand {
        self.token = Some(token);
        self
    }

    /// Sets the JSON body.
    pub fn body(mut self, body: Value) -> Errand {
        self.body = Some(body);
        self
    }
}

impl Answer {
    /// Returns a string field of the body, or an empty string if it is missing.
    pub fn text(&self, field: &str) -> &str {
        self.body[field].as_str().unwrap_or_default()
    }

    /// Returns whether the status is 2xx.
    pub fn is_done(&self) -> bool {
        (200..300).contains(&self.status)
    }

    /// Returns whether the response is final. A 503 means that nothing happened, and a 504 that the outcome
    /// is unknown.
    pub fn is_definite(&self) -> bool {
        !matches!(self.status, 503 | 504)
    }
}

impl Door {
    /// Creates a client. All `nodes` are members until [`ClusterClient::set_members`] is called.
    pub fn new(nodes: Vec<(u64, SocketAddr)>) -> Door {
        let members = Arc::new(Mutex::new(nodes.iter().map(|&(node, _)| node).collect()));
        let http =
            reqwest::Client::builder().no_proxy().timeout(ANSWER_WITHIN).build().expect("HTTP client builds");
        Door { nodes, members, http }
    }

    /// Returns a client for the same nodes with a different request timeout.
    pub fn answering_within(&self, patience: Duration) -> Door {
        let http =
            reqwest::Client::builder().no_proxy().timeout(patience).build().expect("HTTP client builds");
        Door { nodes: self.nodes.clone(), members: Arc::clone(&self.members), http }
    }

    /// Returns the ids of the current members.
    pub fn members(&self) -> Vec<u64> {
        self.members.lock().expect("lock is not poisoned").clone()
    }

    /// Sets which nodes are members of the cluster.
    pub fn set_members(&self, nodes: impl IntoIterator<Item = u64>) {
        *self.members.lock().expect("lock is not poisoned") = nodes.into_iter().collect();
    }

    /// Replaces `old` with `new` in the member list.
    pub fn replaced(&self, old: u64, new: u64) {
        let mut members = self.members.lock().expect("lock is not poisoned");
        *members.iter_mut().find(|node| **node == old).expect("node is in the cluster") = new;
        members.sort_unstable();
    }

    /// Sends a request to a node once.
    pub async fn send(&self, node: u64, errand: &Errand) -> Result<Answer, Lost> {
        let response = self.request(self.address(node), errand).send().await.map_err(|error| lost(&error))?;
        let status = response.status().as_u16();
        let replayed = response.headers().get("idempotent-replayed").is_some_and(|value| value == "true");
        let body = response.bytes().await.map_err(|error| lost(&error))?;
        let body = serde_json::from_slice(&body).unwrap_or(Value::Null);
        Ok(Answer { node, status, replayed, body })
    }

    /// Sends a request once and returns the raw body, or `None` unless the status is 2xx.
    pub async fn text(&self, node: u64, errand: &Errand) -> Option<String> {
        let response = self.request(self.address(node), errand).send().await.ok()?;
        if response.status().is_success() { response.text().await.ok() } else { None }
    }

    /// Sends a request to each node in turn, starting at `first`, until the response is definite or `timeout`
    /// has passed.
    pub async fn settle(&self, first: u64, errand: &Errand, within: Duration) -> Sent {
        let began = Instant::now();
        let mut sent = Sent {
            answer: None,
            unsure: false,
            sends: 0,
            began,
            ended: began,
            put_off: None,
            heard: Vec::new(),
        };
        let start = self.nodes.iter().position(|(id, _)| *id == first).unwrap_or(0);
        for (node, _) in self.nodes.iter().cycle().skip(start) {
            sent.sends += 1;
            match self.send(*node, errand).await {
                Ok(answer) if answer.is_definite() => {
                    sent.answer = Some(answer);
                    break;
                }
                Ok(answer) => {
                    sent.unsure |= answer.status == 504;
                    sent.put_off.get_or_insert_with(Instant::now);
                    sent.heard.push(format!("{node}: {}", answer.status));
                }
                Err(lost) => {
                    sent.unsure |= lost.may_have_happened;
                    sent.heard.push(format!("{node}: {}", lost.why));
                }
            }
            if began.elapsed() > within {
                break;
            }
            tokio::time::sleep(PAUSE).await;
        }
        sent.ended = Instant::now();
        sent
    }

    fn address(&self, node: u64) -> SocketAddr {
        self.nodes.iter().find(|(id, _)| *id == node).expect("node is in the cluster").1
    }

    fn request(&self, address: SocketAddr, errand: &Errand) -> reqwest::RequestBuilder {
        let mut request =
            self.http.request(errand.method.clone(), format!("http://{address}{}", errand.path));
        if let Some(buyer) = &errand.buyer {
            request = request.header("Buyer-Id", buyer);
        }
        if let Some(key) = &errand.key {
            request = request.header("Idempotency-Key", key);
        }
        if let Some(token) = errand.token {
            request = request.bearer_auth(token);
        }
        match &errand.body {
            Some(body) => request.json(body),
            None => request,
        }
    }
}

fn lost(error: &reqwest::Error) -> Lost {
    let mut cause: &dyn std::error::Error = error;
    while let Some(deeper) = cause.source() {
        cause = deeper;
    }
    Lost { may_have_happened: !error.is_connect(), why: cause.to_string() }
}
