//! Moves work from an HTTP thread to the main thread, and the replies back, in batches (ADR 19).
//!
//! Waking a task on another thread costs a system call, and often a context switch. A thread that has called
//! [`start`] pays that once per batch in each direction. On any other thread, nothing here has an effect.

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::mem::take;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Wake, Waker};
use std::time::{Duration, Instant};

use futures_util::FutureExt;
use raft::fatal_exit::abort_on_panic;
use tokio::runtime::Handle;
use tokio::sync::Notify;

/// A batch stops growing at this age, even if each turn of the thread still adds to it.
const BATCH_AGE_MAX: Duration = Duration::from_millis(1);

thread_local! {
    static LINK: Cell<Option<&'static Link>> = const { Cell::new(None) };
    static OUTBOX: RefCell<Outbox> = const { RefCell::new(Outbox { batches: Vec::new(), item_count: 0 }) };
}

/// A queue that the main thread drains.
pub(crate) trait Destination<T>: 'static {
    fn accept(&self, items: impl ExactSizeIterator<Item = T>);
}

/// What one HTTP thread shares with the main thread.
#[derive(Default)]
struct Link {
    has_items: Notify,
    replies: Mutex<Vec<Arc<ReplyWaker>>>,
    has_first_reply: Notify,
    has_replies: Notify,
}

struct Outbox {
    batches: Vec<Box<dyn AnyBatch>>,
    item_count: usize,
}

struct Batch<D, T> {
    destination: Arc<D>,
    items: Vec<T>,
}

trait AnyBatch: Any {
    fn hand_over(self: Box<Self>);
}

impl<D: Destination<T>, T: 'static> AnyBatch for Batch<D, T> {
    fn hand_over(self: Box<Self>) {
        self.destination.accept(self.items.into_iter());
    }
}

/// Makes the calling thread, which must run the single-threaded runtime `own`, work in batches for the rest of its life.
pub fn start(own: &Handle, main: &Handle) {
    // Leaked, so that the two threads do not contend for a reference count with every reply.
    let link: &Link = Box::leak(Box::default());
    LINK.set(Some(link));

    own.spawn(abort_on_panic(link.send_batches().boxed()));
    own.spawn(abort_on_panic(link.wake_requests().boxed()));
    main.spawn(abort_on_panic(link.announce_replies().boxed()));
}

/// Adds `item` to this thread's next batch for `destination`.
#[inline]
pub(crate) fn send<D: Destination<T>, T: 'static>(destination: &Arc<D>, item: T) {
    let Some(link) = LINK.get() else { return destination.accept(std::iter::once(item)) };

    OUTBOX.with_borrow_mut(|outbox| {
        outbox.item_count += 1;
        if outbox.item_count == 1 {
            link.has_items.notify_one();
        }

        let mut batches = outbox
            .batches
            .iter_mut()
            .filter_map(|batch| <dyn Any>::downcast_mut::<Batch<D, T>>(&mut **batch));
        match batches.find(|batch| Arc::ptr_eq(&batch.destination, destination)) {
            Some(batch) => batch.items.push(item),
            None => outbox
                .batches
                .push(Box::new(Batch { destination: Arc::clone(destination), items: vec![item] })),
        }
    });
}

/// Waits for a reply from the main thread, which wakes this thread once for all replies that it sends together.
#[inline]
pub(crate) fn receive<F: Future + Unpin>(mut reply: F) -> impl Future<Output = F::Output> {
    poll_fn(move |context| {
        let Some(link) = LINK.get() else { return reply.poll_unpin(context) };
        let waker = Waker::from(Arc::new(ReplyWaker { request: context.waker().clone(), link }));
        reply.poll_unpin(&mut Context::from_waker(&waker))
    })
}

struct ReplyWaker {
    request: Waker,
    link: &'static Link,
}

impl Wake for ReplyWaker {
    fn wake(self: Arc<Self>) {
        let link = self.link;
        let mut replies = link.replies();
        replies.push(self);
        if replies.len() == 1 {
            link.has_first_reply.notify_one();
        }
    }
}

impl Link {
    /// Hands the batches over as soon as the thread has no more to add. No timer is involved, so a lone request leaves
    /// at once.
    async fn send_batches(&self) {
        let item_count = || OUTBOX.with_borrow(|outbox| outbox.item_count);
        loop {
            self.has_items.notified().await;

            let started_at = Instant::now();
            let mut counted = 0;
            while counted < item_count() && started_at.elapsed() < BATCH_AGE_MAX {
                counted = item_count();
                // This resumes after the runtime has polled its sockets and run their tasks.
                tokio::task::yield_now().await;
            }

            let outbox = OUTBOX.replace(Outbox { batches: Vec::new(), item_count: 0 });
            for batch in outbox.batches {
                batch.hand_over();
            }
        }
    }

    /// Runs on the main thread, and so only after the task that sent the first reply has sent its others. If that task
    /// woke the HTTP thread itself, the two threads would take turns with one reply each.
    async fn announce_replies(&self) {
        loop {
            self.has_first_reply.notified().await;
            self.has_replies.notify_one();
        }
    }

    async fn wake_requests(&self) {
        loop {
            self.has_replies.notified().await;
            let replies = take(&mut *self.replies());
            for reply in replies {
                reply.request.wake_by_ref();
            }
        }
    }

    fn replies(&self) -> MutexGuard<'_, Vec<Arc<ReplyWaker>>> {
        self.replies.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use futures_util::future::join_all;
    use tokio::runtime::Builder;
    use tokio::sync::{mpsc, oneshot};

    use super::*;

    type Request = (usize, oneshot::Sender<usize>);

    impl Destination<Request> for mpsc::UnboundedSender<Vec<Request>> {
        fn accept(&self, requests: impl ExactSizeIterator<Item = Request>) {
            drop(self.send(requests.collect()));
        }
    }

    #[tokio::test]
    async fn requests_and_replies_cross_together_and_need_no_timer() {
        let (queue, mut batches) = mpsc::unbounded_channel::<Vec<Request>>();
        let (link_sender, link) = oneshot::channel();
        let main = Handle::current();
        let http_thread = std::thread::spawn(move || {
            // A timer would panic in this runtime.
            let runtime = Builder::new_current_thread().build().expect("a runtime");
            start(runtime.handle(), &main);
            assert!(link_sender.send(LINK.get().expect("it has started")).is_ok());

            let queue = Arc::new(queue);
            let ask = |number| {
                let (reply_to, reply) = oneshot::channel();
                send(&queue, (number, reply_to));
                receive(reply).map(|reply| reply.expect("a reply"))
            };
            for count in [1, 20] {
                assert_eq!(runtime.block_on(join_all((0..count).map(ask))), Vec::from_iter(0..count));
            }
        });

        let link = link.await.expect("the thread runs");
        for count in [1, 20] {
            let batch = batches.recv().await.expect("a batch");
            assert!(batch.iter().map(|(number, _)| *number).eq(0..count));
            for (number, reply_to) in batch {
                reply_to.send(number).expect("the request waits");
            }
            assert_eq!(link.replies().len(), count, "no request wakes before this task yields");
        }

        assert!(batches.recv().await.is_none());
        http_thread.join().expect("each request gets its own reply");
    }
}
