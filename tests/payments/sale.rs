//! Fixture for a sale whose product is paid through the provider.

use cluster::{Bank, Cluster, Product, Settings, Shelf, Till, Watcher};

/// The product of every sale.
pub(crate) const PRODUCT: &str = "shoe";

/// A cluster with one product on sale, its provider simulator, a checkout client and a stock sampler.
pub(crate) struct Sale {
    pub(crate) cluster: Cluster,
    pub(crate) bank: Bank,
    pub(crate) till: Till,
    pub(crate) watcher: Watcher,
}

impl Sale {
    /// Starts a sale of `stock` units, with `faults` as the simulator's fault script.
    pub(crate) async fn open(stock: u64, faults: &str) -> Sale {
        Sale::open_with(Settings::banked(), stock, |_| faults.to_owned()).await
    }

    /// Starts a sale with custom settings and a fault script derived from the test's seed.
    pub(crate) async fn open_with(
        settings: Settings,
        stock: u64,
        faults: impl FnOnce(u64) -> String,
    ) -> Sale {
        let mut cluster = Cluster::prepare(settings);
        let bank = Bank::open(&cluster, &faults(cluster.seed)).await;
        cluster.begin().await;
        let product = Product::new(PRODUCT, stock).paid_at_the_bank();
        let shelf = Shelf::open(cluster.api.clone(), product, false).await;
        let watcher = Watcher::watch(&cluster, shelf);
        let till = Till::open(&cluster);
        Sale { cluster, bank, till, watcher }
    }
}
