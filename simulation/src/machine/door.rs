//! The network between clients and nodes, which delays requests and responses.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use engine::{Settled, ShardId, Unsettled};
use raft::shard::request::Ask;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};

use super::standing::Machine;
use crate::chance::Chance;
use crate::clock::Clock;
use crate::transit::Transit;

/// The result of a request, as the client sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Said {
    /// The node returned a definite result.
    Settled(Settled),
    /// The node reported that the request was not executed or that its outcome is unknown.
    Unsettled(Unsettled),
    /// The node was not serving, so the request was not executed.
    Refused,
    /// The connection broke or the request timed out, so the outcome is unknown.
    Lost,
}

/// A request in flight to a node.
struct Letter {
    node: u64,
    shard: ShardId,
    ask: Ask,
    patience: Duration,
    reply: oneshot::Sender<Said>,
    /// Called when the request reaches the node's machine.
    reached: Box<dyn FnOnce()>,
}

/// A response in flight to a client.
struct Answer {
    said: Said,
    reply: oneshot::Sender<Said>,
}

/// All client requests and responses in flight.
pub(crate) struct Mail {
    clock: Clock,
    chance: Chance,
    letters: RefCell<Transit<Letter>>,
    answers: RefCell<Transit<Answer>>,
}

/// Minimum and maximum one-way latency.
const UNDER_WAY: (u64, u64) = (1, 8);

impl Mail {
    pub(crate) fn new(clock: Clock, chance: Chance) -> Rc<Mail> {
        Rc::new(Mail { clock, chance, letters: RefCell::default(), answers: RefCell::default() })
    }

    fn arrival(&self) -> u64 {
        self.clock.now() + self.chance.within(UNDER_WAY.0..=UNDER_WAY.1)
    }

    fn answer(&self, said: Said, reply: oneshot::Sender<Said>) {
        self.answers.borrow_mut().send(self.arrival(), Answer { said, reply });
    }

    /// Delivers the requests and responses that are due.
    pub(crate) fn deliver(self: &Rc<Mail>, machines: &[&Machine]) {
        let now = self.clock.now();
        let due = self.letters.borrow_mut().arrived(now);
        for letter in due {
            let machine = machines.iter().find(|machine| machine.node == letter.node);
            match machine.filter(|machine| machine.serves()) {
                Some(machine) => self.hand_in(machine, letter),
                None => self.answer(Said::Refused, letter.reply),
            }
        }
        let due = self.answers.borrow_mut().arrived(now);
        for Answer { said, reply } in due {
            // The client may have timed out.
            drop(reply.send(said));
        }
    }

    fn hand_in(self: &Rc<Mail>, machine: &Machine, letter: Letter) {
        let (mail, life) = (Rc::clone(self), std::sync::Arc::clone(machine.life()));
        let Letter { shard, ask, patience, reply, reached, .. } = letter;
        let Some(process) = machine.process() else { return };
        reached();
        process.run(move |node| async move {
            let answer = node.ask(shard, ask, Instant::now() + patience).await;
            // A crashed process sends no response. The client sees a broken connection.
            if life.acts() {
                mail.answer(answer.map_or_else(Said::Unsettled, Said::Settled), reply);
            }
        });
    }
}

/// A client's handle for sending requests.
#[derive(Clone)]
pub(crate) struct Door(pub(crate) Rc<Mail>);

impl Door {
    /// Sends `op` to `node`, which has `request_timeout` to process it.
    ///
    /// Calls `on_arrival` when the request reaches the node's machine. A paused node reads it later.
    pub(crate) async fn ask(
        &self,
        node: u64,
        shard: ShardId,
        ask: Ask,
        patience: Duration,
        reached: impl FnOnce() + 'static,
    ) -> Said {
        let (reply, said) = oneshot::channel();
        let letter = Letter { node, shard, ask, patience, reply, reached: Box::new(reached) };
        self.0.letters.borrow_mut().send(self.0.arrival(), letter);
        match timeout(patience + Duration::from_secs(1), said).await {
            Ok(Ok(said)) => said,
            Ok(Err(_)) | Err(_) => Said::Lost,
        }
    }
}
