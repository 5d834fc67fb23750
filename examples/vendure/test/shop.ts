// A Vendure server as a merchant would write it. .ci/vendure compiles it in a project that has installed the
// plugin's tarball. It takes its settings as JSON, and sends its port to the parent process.

import type { Server } from "node:http";
import type { AddressInfo } from "node:net";
import { type FlashsaleOptions, FlashsalePlugin } from "@flashsale/vendure-plugin";
import {
    type AuthenticationStrategy,
    bootstrap,
    bootstrapWorker,
    DefaultLogger,
    ExternalAuthenticationService,
    LanguageCode,
    LogLevel,
    PaymentMethodHandler,
    Populator,
    type VendureConfig,
} from "@vendure/core";
import { gql } from "graphql-tag";

export interface Settings {
    socketDirectory: string;
    database: string;
    port: number;
    isNew: boolean;
    isWorker?: boolean;
    providerUrl: string;
    /** Without it, Vendure runs alone. */
    flashsale?: FlashsaleOptions;
    /** Whether buyer ids are an identity provider's, which are the customers' names. */
    hasOwnBuyerIds?: boolean;
}

const settings: Settings = JSON.parse(process.argv[2]!);

/** The test is the payment provider, so it sees every movement of money and can delay it. */
async function provider(action: string, order: string, amount: number) {
    const response = await fetch(`${settings.providerUrl}/${action}/${order}/${amount}`, { method: "POST" });
    if (response.status >= 500) throw new Error("the payment provider is down");
    return response.ok;
}

const card = new PaymentMethodHandler({
    code: "card",
    description: [],
    args: {},
    async createPayment(_, order, amount, __, metadata) {
        if (!(await provider("charge", order.code, amount))) return { amount, state: "Declined" };
        return { amount, state: metadata.authorizeOnly ? "Authorized" : "Settled" };
    },
    settlePayment: () => ({ success: true }),
    async cancelPayment(_, order, payment) {
        await provider("refund", order.code, payment.amount);
        return { success: true };
    },
    async createRefund(_, __, amount, order) {
        return { state: (await provider("refund", order.code, amount)) ? "Settled" : "Failed" };
    },
});

let external: ExternalAuthenticationService;

/** Signs in by name, because hashing passwords would take most of the tests' time. */
const byName: AuthenticationStrategy<{ name: string }> = {
    name: "test",
    init: (injector) => void (external = injector.get(ExternalAuthenticationService)),
    defineInputType: () => gql("input TestAuthInput { name: String! }"),
    authenticate: async (ctx, { name }) =>
        (await external.findCustomerUser(ctx, "test", name)) ??
        external.createCustomerAndUser(ctx, {
            strategy: "test",
            externalIdentifier: name,
            verified: true,
            emailAddress: `${name}@example.com`,
            firstName: name,
            lastName: name,
        }),
};

const config: VendureConfig = {
    apiOptions: { hostname: "127.0.0.1", port: settings.port },
    authOptions: {
        tokenMethod: "bearer",
        shopAuthenticationStrategy: [byName],
        superadminCredentials: { identifier: "admin", password: "only-for-tests" },
    },
    dbConnectionOptions: {
        type: "postgres",
        host: settings.socketDirectory,
        username: "postgres",
        database: settings.database,
        synchronize: settings.isNew,
    },
    paymentOptions: { paymentMethodHandlers: [card] },
    logger: new DefaultLogger({ level: LogLevel.Error }),
};

if (settings.flashsale) {
    const options = settings.flashsale;
    if (settings.hasOwnBuyerIds) options.buyerId = (ctx) => ctx.session!.user!.identifier.split("@")[0]!;
    config.plugins = [FlashsalePlugin.init(options)];
} else {
    // By default, Vendure allocates stock after the payment, and concurrent checkouts oversell.
    config.orderOptions = {
        stockAllocationStrategy: { shouldAllocateStock: (_, __, to) => to === "ArrangingPayment" },
    };
}

async function main() {
    if (settings.isWorker) return bootstrapWorker(config).then(() => process.send!(0));
    const app = await bootstrap(config);
    if (settings.isNew) {
        await app.get(Populator).populateInitialData({
            defaultLanguage: LanguageCode.en,
            defaultZone: "Europe",
            countries: [{ code: "DE", name: "Germany", zone: "Europe" }],
            taxRates: [{ name: "Standard", percentage: 19 }],
            shippingMethods: [{ name: "Parcel", price: 500 }],
            paymentMethods: [{ name: "card", handler: { code: "card", arguments: [] } }],
            collections: [],
        });
    }
    process.send!(((app.getHttpServer() as Server).address() as AddressInfo).port);
}

process.on("disconnect", () => process.exit());
void main();
