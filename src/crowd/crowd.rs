//! The load generator's thread and the state shared by its tasks.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Instant;

use tokio::sync::oneshot;
use tokio::task::LocalSet;
use tokio_util::sync::CancellationToken;

use super::Error;
use super::books::Books;
use super::buyer::Visit;
use super::desk::Desk;
use super::errand::Errands;
use super::lines::Nodes;
use super::outage::Outage;
use super::progress::Progress;
use super::sale::Sale;
use crate::client::Endpoint;

/// Maximum concurrent checkout requests (pay, poll, cancel), separate from the limit on attempts.
const SEATS: usize = 48;
/// Checkout queue length above which new arrivals are paused.
const QUEUE_MAX: usize = 200;

/// State shared by all simulated buyers.
pub(crate) struct Crowd {
    pub(crate) sale: Sale,
    pub(super) errands: Errands,
    /// Clients for reservation attempts.
    pub(crate) door: Desk,
    /// Clients for paying, polling and cancelling holds.
    pub(super) till: Desk,
    /// Client for the provider's card authentication pages.
    pub(super) bank: reqwest::Client,
    pub(crate) progress: Arc<Progress>,
    pub(crate) outage: Arc<Outage>,
    /// Buyers who will try again if units become available.
    pub(crate) waiting: RefCell<VecDeque<Visit>>,
    /// The number of unfinished attempts and holds.
    busy: Cell<usize>,
    /// Cancelled once all buyers have arrived.
    pub(crate) closing: CancellationToken,
    pub(crate) books: RefCell<Books>,
}

/// The inputs of a load generator run.
#[derive(Debug)]
pub(crate) struct Invitation {
    pub(crate) sale: Sale,
    pub(crate) nodes: Vec<Endpoint>,
    pub(crate) progress: Arc<Progress>,
    pub(crate) outage: Arc<Outage>,
}

/// Starts the load generator on a dedicated thread, so that other work cannot delay it.
///
/// `drive` schedules the arrivals and returns when all buyers have finished. The returned future then yields
/// the statistics.
pub(crate) fn send_in<F>(
    invitation: Invitation,
    let_in: F,
) -> Result<impl Future<Output = Result<Books, Error>>, Error>
where
    F: AsyncFnOnce(&Rc<Crowd>) + Send + 'static,
{
    let (ended, books) = oneshot::channel();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|source| Error::Runtime { source })?;
    let thread = std::thread::Builder::new().name("crowd".to_owned());
    let spawned = thread.spawn(move || {
        let books = LocalSet::new().block_on(&runtime, buy(invitation, let_in));
        // The receiver is gone only if the command was interrupted.
        let _ = ended.send(books);
    });
    spawned.map_err(|source| Error::Runtime { source })?;
    let early = || Error::Thread { reason: "exited without a result".to_owned() };
    Ok(async move { books.await.unwrap_or_else(|_| Err(early())) })
}

async fn buy(invitation: Invitation, let_in: impl AsyncFnOnce(&Rc<Crowd>)) -> Result<Books, Error> {
    let Invitation { sale, nodes, progress, outage } = invitation;
    let nodes = Rc::new(Nodes::new(nodes));
    // The authentication page redirects to the shop's return URL, which does not exist.
    let bank = reqwest::Client::builder().redirect(reqwest::redirect::Policy::none()).build();
    let bank = bank.map_err(|error| Error::Thread { reason: error.to_string() })?;
    let crowd = Rc::new(Crowd {
        errands: Errands::of(&sale),
        door: Desk::new(Rc::clone(&nodes), sale.at_once),
        till: Desk::new(nodes, SEATS),
        sale,
        bank,
        progress,
        outage,
        waiting: RefCell::default(),
        busy: Cell::new(0),
        closing: CancellationToken::new(),
        books: RefCell::new(Books::new()),
    });
    crowd.books.borrow_mut().began = Instant::now();
    let_in(&crowd).await;
    let mut books = crowd.books.replace(Books::new());
    books.ended = Instant::now();
    Ok(books)
}

impl Crowd {
    /// Counts an attempt or hold as in flight.
    pub(super) fn begin(&self) {
        self.busy.set(self.busy.get() + 1);
    }

    /// Counts an attempt or hold as finished.
    pub(super) fn end(&self) {
        self.busy.set(self.busy.get().saturating_sub(1));
    }

    /// Returns whether no attempt or hold is in flight.
    pub(crate) fn is_idle(&self) -> bool {
        self.busy.get() == 0
    }

    /// Returns whether the checkout queue is so long that holds could expire in it.
    pub(crate) fn is_overrun(&self) -> bool {
        self.till.waiting() > QUEUE_MAX
    }
}
