//! Interacts with the user who watches `demo --watch` in the web console: prints the console's link, and
//! pauses before and after the sale.

use std::io::IsTerminal;

use cli::output;
use cli::up::LocalCluster;
use tokio::sync::mpsc;

use super::Error;
use super::leader_kill::find_leader;
use super::watch_pace::WatchPace;

pub(super) struct WatchPrompts {
    pace: WatchPace,
    /// Receives a message when the user presses Enter. `None` if stdin is not a terminal.
    enter_presses: Option<mpsc::Receiver<()>>,
}

impl WatchPrompts {
    pub(super) fn new(pace: WatchPace) -> WatchPrompts {
        WatchPrompts { pace, enter_presses: std::io::stdin().is_terminal().then(spawn_enter_key_reader) }
    }

    /// Prints the console's link and waits until the sale may start. Returns the id of the node that serves
    /// the link. The demo will kill the leader of the shard that sells its product, so the link uses another
    /// node.
    pub(super) async fn print_link_and_wait(&mut self, cluster: &LocalCluster) -> Result<u64, Error> {
        let (shard, leader) = find_leader(&cluster.api_client()?).await?;
        // Leadership of shard N may still move to its preferred leader, the node at index N. Pick a node that
        // is neither the preferred nor the current leader.
        let others = cluster.nodes.iter().cycle().skip(usize::from(shard.0) + 1);
        let node = others.take(2).find(|node| Some(node.id) != leader).expect("the demo has three nodes");
        // The token is safe to print: it is read-only, and the cluster listens on loopback and ends with the
        // demo.
        let token = cluster.viewer_token.expose();
        output::print_note(format_args!("open the console: {}/console#token={token}", node.url()));

        if self.enter_presses.is_some() {
            self.prompt("press Enter to start the sale").await;
        } else {
            match self.pace.countdown().as_secs() {
                0 => output::print_note("the sale starts now"),
                seconds => output::print_note(format_args!("the sale starts in {seconds} s")),
            }
            tokio::time::sleep(self.pace.countdown()).await;
        }
        Ok(node.id)
    }

    /// On a terminal, waits until the user has finished with the console.
    pub(super) async fn wait_before_shutdown(&mut self) {
        self.prompt("the console stays open; press Enter or Ctrl-C to stop the cluster").await;
    }

    /// Waits for Enter or the end of the input. Returns at once without a terminal.
    async fn prompt(&mut self, text: &str) {
        let Some(enter_presses) = &mut self.enter_presses else { return };
        // Discard any earlier key press, so that it does not answer this prompt.
        let _ = enter_presses.try_recv();
        output::print_note(text);
        enter_presses.recv().await;
    }
}

/// Returns a channel that signals each press of Enter. Stdin is read on a detached thread, because a blocked
/// read on the runtime's pool would delay the exit.
fn spawn_enter_key_reader() -> mpsc::Receiver<()> {
    let (sender, receiver) = mpsc::channel(1);
    std::thread::spawn(move || {
        for _ in std::io::stdin().lines().map_while(Result::ok) {
            // If the channel is full, a key press is already waiting, so this one can be dropped.
            let _ = sender.try_send(());
        }
    });
    receiver
}
