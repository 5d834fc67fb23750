//! Fixture for a sale whose product is paid through the provider.

use cluster::{Checkout, Cluster, Product, ProductRotation, ProviderSimulator, Settings, StockSampler};

/// The product of every sale.
pub(crate) const PRODUCT: &str = "shoe";

/// A cluster with one product on sale, its provider simulator, a checkout client and a stock sampler.
pub(crate) struct SaleFixture {
    pub(crate) cluster: Cluster,
    pub(crate) provider: ProviderSimulator,
    pub(crate) checkout: Checkout,
    pub(crate) sampler: StockSampler,
}

impl SaleFixture {
    /// Starts a sale of `stock` units, with `faults` as the simulator's fault script.
    pub(crate) async fn start(stock: u64, faults: &str) -> SaleFixture {
        SaleFixture::start_with(Settings::with_provider(), stock, |_| faults.to_owned()).await
    }

    /// Starts a sale with custom settings and a fault script derived from the test's seed.
    pub(crate) async fn start_with(
        settings: Settings,
        stock: u64,
        faults: impl FnOnce(u64) -> String,
    ) -> SaleFixture {
        let mut cluster = Cluster::prepare(settings);
        let provider = ProviderSimulator::start(&cluster, &faults(cluster.seed)).await;
        cluster.start_all().await;
        let product = Product::new(PRODUCT, stock).with_provider_payment();
        let products = ProductRotation::start(cluster.api.clone(), product, false).await;
        let sampler = StockSampler::start(&cluster, products);
        let checkout = Checkout::new(&cluster);
        SaleFixture { cluster, provider, checkout, sampler }
    }
}
