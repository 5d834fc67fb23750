import type { ClientOptions } from "./options.js";
import { draws, queue, waitlist } from "./resources/access.js";
import { gates } from "./resources/gates.js";
import { brand, images, photos } from "./resources/images.js";
import {
    activity,
    buyers,
    cluster,
    events,
    session,
    signIn,
    sinks,
    stats,
    tokens,
} from "./resources/operation.js";
import { orders, refunds, returns, shopIds } from "./resources/orders.js";
import { groups, products, shop } from "./resources/products.js";
import { codes, quotas } from "./resources/quotas-and-codes.js";
import { paymentConfig, reservations } from "./resources/reservations.js";
import { newShared, type Shared, Transport } from "./transport.js";

/**
 * A client of the flashsale API.
 *
 * ```ts
 * const shop = new Flashsale({ baseUrl: "http://127.0.0.1:8080", token });
 * const hold = await shop.forBuyer("alice").reservations.create("sample", { quantity: 1 });
 * ```
 */
export class Flashsale {
    readonly products: ReturnType<typeof products>;
    readonly groups: ReturnType<typeof groups>;
    readonly images: ReturnType<typeof images>;
    readonly photos: ReturnType<typeof photos>;
    readonly brand: ReturnType<typeof brand>;
    readonly quotas: ReturnType<typeof quotas>;
    readonly codes: ReturnType<typeof codes>;
    readonly shop: ReturnType<typeof shop>;
    readonly reservations: ReturnType<typeof reservations>;
    readonly paymentConfig: ReturnType<typeof paymentConfig>;
    readonly queue: ReturnType<typeof queue>;
    readonly waitlist: ReturnType<typeof waitlist>;
    readonly draws: ReturnType<typeof draws>;
    readonly gates: ReturnType<typeof gates>;
    readonly orders: ReturnType<typeof orders>;
    readonly refunds: ReturnType<typeof refunds>;
    readonly shopIds: ReturnType<typeof shopIds>;
    readonly returns: ReturnType<typeof returns>;
    readonly events: ReturnType<typeof events>;
    readonly sinks: ReturnType<typeof sinks>;
    readonly buyers: ReturnType<typeof buyers>;
    readonly signIn: ReturnType<typeof signIn>;
    readonly cluster: ReturnType<typeof cluster>;
    readonly stats: ReturnType<typeof stats>;
    readonly session: ReturnType<typeof session>;
    readonly activity: ReturnType<typeof activity>;
    readonly tokens: ReturnType<typeof tokens>;
    readonly #options: ClientOptions;
    readonly #shared: Shared;

    constructor(options?: ClientOptions);
    /** @internal */
    constructor(options: ClientOptions, shared: Shared);
    constructor(options: ClientOptions = {}, shared = newShared(options.baseUrl)) {
        this.#options = options;
        this.#shared = shared;
        const transport = new Transport(options, shared);
        this.products = products(transport);
        this.groups = groups(transport);
        this.images = images(transport);
        this.photos = photos(transport);
        this.brand = brand(transport);
        this.quotas = quotas(transport);
        this.codes = codes(transport);
        this.shop = shop(transport);
        this.reservations = reservations(transport);
        this.paymentConfig = paymentConfig(transport);
        this.queue = queue(transport);
        this.waitlist = waitlist(transport);
        this.draws = draws(transport);
        this.gates = gates(transport);
        this.orders = orders(transport);
        this.refunds = refunds(transport);
        this.shopIds = shopIds(transport);
        this.returns = returns(transport);
        this.events = events(transport);
        this.sinks = sinks(transport);
        this.buyers = buyers(transport);
        this.signIn = signIn(transport);
        this.cluster = cluster(transport);
        this.stats = stats(transport);
        this.session = session(transport);
        this.activity = activity(transport);
        this.tokens = tokens(transport);
    }

    /** Returns a client with the same options that acts for the buyer. It is cheap enough to call per request. */
    forBuyer(buyerId: string): Flashsale {
        // Without a buyer, a `service` token would read and cancel the reservations of every buyer.
        if (!buyerId) throw new TypeError("forBuyer needs a buyer id");
        return new Flashsale({ ...this.#options, buyerId }, this.#shared);
    }
}
