//! A client that detects outages by sending requests back to back.

use std::time::{Duration, Instant};

use cluster::{Api, Placing};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

/// A task that reserves one unit after another, each for a new buyer.
pub(crate) struct Buyer {
    leaves: oneshot::Sender<()>,
    asking: JoinHandle<Duration>,
}

impl Buyer {
    /// Starts sending requests to `nodes` and waits for the first definite response.
    pub(crate) async fn enter(api: Api, nodes: [u64; 2], product: &str) -> Buyer {
        let (leaves, left) = oneshot::channel();
        let (begins, began) = oneshot::channel();
        let asking = tokio::spawn(ask(api, nodes, product.to_owned(), begins, left));
        began.await.expect("probe task exited early");
        Buyer { leaves, asking }
    }

    /// Stops after one more complete request and returns the longest gap between two definite responses.
    pub(crate) async fn leave(self) -> Duration {
        self.leaves.send(()).expect("probe task exited early");
        self.asking.await.expect("probe task panicked")
    }
}

async fn ask(
    api: Api,
    nodes: [u64; 2],
    product: String,
    begins: oneshot::Sender<()>,
    mut left: oneshot::Receiver<()>,
) -> Duration {
    let first = Instant::now();
    let (mut begins, mut last, mut longest) = (Some(begins), None, Duration::ZERO);
    for number in 0_u64.. {
        let leaves = left.try_recv().is_ok();
        let buyer = format!("buyer-{:?}-{number}", first)
            .replace(|letter: char| !letter.is_ascii_alphanumeric(), "-");
        let errand = Placing { product: product.clone(), buyer, key: "hold".to_owned() }.errand();
        let mut turns = nodes.into_iter().cycle();
        loop {
            let node = turns.next().expect("a cycle never ends");
            if api.door.send(node, &errand).await.is_ok_and(|answer| answer.is_definite()) {
                break;
            }
        }
        let now = Instant::now();
        longest = longest.max(last.map_or(Duration::ZERO, |last| now - last));
        last = Some(now);
        // The receiver may have been dropped.
        begins.take().map(|begins| begins.send(()));
        if leaves {
            return longest;
        }
    }
    unreachable!("request numbers are never exhausted")
}
