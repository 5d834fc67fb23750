//! Builds the HTTP services of a node from its configuration and backend.

use std::sync::{Arc, Mutex, PoisonError};

use prometheus_client::registry::Registry;
use tokio::sync::Semaphore;

use crate::app::{App, Parts};
use crate::challenge::Challenger;
use crate::config::{Buyers, Config, Operators, Serving};
use crate::context::{Context, Shared};
use crate::cors::Cors;
use crate::drain::Drain;
use crate::identity::Identity;
use crate::limits::Limiter;
use crate::metrics::Metrics;
use crate::port::{Lists, Operations, Payments, Sale};
use crate::ports::House;
use crate::routes::{Audience, EVENTS_AT_ONCE, express, router};
use crate::streams::{Streams, Tickets};

/// The HTTP API of a node.
pub struct Gateway<S, L, O, P> {
    context: Context<House<S, L, O, P>>,
    operators: Operators,
    in_flight_max: usize,
    cors: Cors,
    serving: Serving,
}

impl<S: Sale, L: Lists, O: Operations, P: Payments> Gateway<S, L, O, P> {
    /// Creates a gateway and registers its metrics. `/metrics` reads the registry on each request, so other
    /// components can register theirs before or after this call.
    pub fn new(
        config: Config,
        house: House<S, L, O, P>,
        registry: Arc<Mutex<Registry>>,
    ) -> Gateway<S, L, O, P> {
        let metrics = Metrics::register(&mut registry.lock().unwrap_or_else(PoisonError::into_inner));
        let limiter = Arc::new(Limiter::new(
            config.limits,
            config.challenges.suspicious,
            config.tokens.clone(),
            house.sale.shards(),
            &metrics,
        ));
        let context = Context::new(Shared {
            cluster: config.cluster,
            tickets: Tickets::new(house.sale.shards()),
            streams: Streams::new(config.streams_max, metrics.streams.clone()),
            ports: house,
            limiter,
            challenger: Challenger::new(config.challenges, metrics.clone()),
            identity: Identity::new(config.buyers, config.tokens),
            metrics,
            registry,
            drain: Drain::default(),
            request_deadline: config.request_deadline,
            body_bytes_max: config.body_bytes_max,
            events_at_once: Semaphore::new(EVENTS_AT_ONCE),
        });
        let Config { operators, in_flight_max, cors, serving, .. } = config;
        Gateway { context, operators, in_flight_max, cors, serving }
    }

    /// Returns the service for the public listener.
    pub fn app(&self) -> App {
        match self.operators {
            Operators::WithBuyers => self.app_for(Audience::All, "public", self.cors.clone()),
            Operators::Apart => self.app_for(Audience::Buyers, "public", self.cors.clone()),
        }
    }

    /// Returns the service for the admin listener. It has its own in-flight limit, so load on the public
    /// listener does not affect it. It has no rate limits and allows no cross-origin requests.
    pub fn admin_app(&self) -> App {
        self.app_for(Audience::Operators, "admin", Cors::default())
    }

    /// Returns the flag that makes `/readyz` fail. [`serve`](crate::serve) sets it on the shutdown signal; a
    /// node with earlier shutdown steps sets it itself.
    pub fn drain(&self) -> Drain {
        self.context.drain.clone()
    }

    /// Returns the buyer authentication mode, including the JWT verifier if one is configured.
    pub fn buyers(&self) -> &Buyers {
        self.context.identity.buyers()
    }

    fn app_for(&self, audience: Audience, listener: &'static str, cors: Cors) -> App {
        let limiter = (audience != Audience::Operators).then(|| Arc::clone(&self.context.limiter));
        App::new(Parts {
            router: router(&self.context, audience),
            express: express(&self.context, audience),
            limiter,
            metrics: self.context.metrics.clone(),
            listener,
            in_flight_max: self.in_flight_max,
            drain: self.context.drain.clone(),
            cors,
            serving: self.serving.clone(),
            streams: Arc::new(self.context.clone()),
        })
    }
}
