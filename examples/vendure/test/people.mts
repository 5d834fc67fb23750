// The calls of a storefront and of a merchant to Vendure's APIs.

import type { Vendure } from "./servers.mts";

export interface Order {
    id: string;
    code: string;
    state: string;
    totalWithTax: number;
    lines: { id: string; quantity: number; productVariant: { id: string } }[];
}

const ORDER = "... on Order { id code state totalWithTax lines { id quantity productVariant { id } } }";
const ERROR = "... on ErrorResult { errorCode }";
const RESULT = `{ ${ORDER} ${ERROR} }`;
const CART_RESULT = `{ ${ORDER} ${ERROR} ... on OrderInterceptorError { interceptorError } }`;

class Session {
    private url: string;
    private token = "";
    /** The channel's token, if it is not the default channel. */
    channel = "";

    constructor(url: string) {
        this.url = url;
    }

    /** Returns the only field of the result. Throws both kinds of Vendure's errors, with all their text. */
    async call(query: string) {
        const response = await fetch(this.url, {
            method: "POST",
            headers: {
                "Content-Type": "application/json",
                "vendure-token": this.channel,
                ...(this.token && { Authorization: `Bearer ${this.token}` }),
            },
            body: JSON.stringify({ query }),
        });
        this.token = response.headers.get("vendure-auth-token") ?? this.token;
        const { data, errors } = JSON.parse(await response.text());
        const result = data?.[Object.keys(data)[0]!];
        if (errors || result?.errorCode) throw new Error(JSON.stringify(errors ?? result));
        return result;
    }

    mutate(field: string) {
        return this.call(`mutation { ${field} }`);
    }
}

export class Customer extends Session {
    constructor(vendure: Vendure) {
        super(`${vendure.url}/shop-api`);
    }

    async signIn(name: string) {
        await this.mutate(`authenticate(input: { test: { name: "${name}" } }) { ${ERROR} }`);
        return this;
    }

    cart(): Promise<Order | null> {
        return this.call(`{ activeOrder { ${ORDER} } }`);
    }

    addReservation(id: string): Promise<Order> {
        return this.mutate(`addFlashsaleReservationToOrder(reservationId: "${id}") { ${ORDER} }`);
    }

    add(variant: string, quantity = 1): Promise<Order> {
        return this.mutate(
            `addItemToOrder(productVariantId: ${variant}, quantity: ${quantity}) ${CART_RESULT}`,
        );
    }

    adjust(line: string, quantity: number): Promise<Order> {
        return this.mutate(`adjustOrderLine(orderLineId: ${line}, quantity: ${quantity}) ${CART_RESULT}`);
    }

    transition(state: string): Promise<Order> {
        return this.mutate(`transitionOrderToState(state: "${state}") {
            ${ORDER} ... on OrderStateTransitionError { errorCode transitionError } }`);
    }

    async checkout() {
        await this.mutate(`setOrderShippingMethod(shippingMethodId: [1]) { ${ERROR} }`);
        return this.transition("ArrangingPayment");
    }

    pay(metadata = "{}"): Promise<Order> {
        return this.mutate(`addPaymentToOrder(input: { method: "card", metadata: ${metadata} }) ${RESULT}`);
    }
}

export class Merchant extends Session {
    static async signIn(vendure: Vendure) {
        const merchant = new Merchant(`${vendure.url}/admin-api`);
        await merchant.mutate(`login(username: "admin", password: "only-for-tests") { ${ERROR} }`);
        return merchant;
    }

    async createVariant(name: string, stock: number): Promise<string> {
        const translation = `languageCode: en, name: "${name}"`;
        const product = await this.mutate(
            `createProduct(input: { translations: [{ ${translation}, slug: "${name}", description: "" }] }) { id }`,
        );
        const [variant] = await this.mutate(`createProductVariants(input: [{ productId: ${product.id},
            sku: "${name}", price: 9900, stockOnHand: ${stock}, translations: [{ ${translation} }] }]) { id }`);
        return variant.id;
    }

    mark(variant: string, product: string) {
        const input = `{ id: ${variant}, customFields: { flashsaleProductId: "${product}" } }`;
        return this.mutate(`updateProductVariants(input: [${input}]) { id }`);
    }

    order(id: string): Promise<Order> {
        return this.call(`{ order(id: ${id}) { ${ORDER} } }`);
    }

    cancel(order: Order, quantity?: number): Promise<Order> {
        const lines = quantity
            ? `lines: [{ orderLineId: ${order.lines[0]!.id}, quantity: ${quantity} }]`
            : "";
        return this.mutate(`cancelOrder(input: { orderId: ${order.id} ${lines} }) ${RESULT}`);
    }

    async modify(order: Order, changes: string): Promise<Order> {
        if ((await this.order(order.id)).state !== "Modifying") {
            await this.mutate(`transitionOrderToState(id: ${order.id}, state: "Modifying") ${RESULT}`);
        }
        return this.mutate(
            `modifyOrder(input: { dryRun: false, orderId: ${order.id}, ${changes} }) ${RESULT}`,
        );
    }

    fulfill(order: Order) {
        return this.mutate(`addFulfillmentToOrder(input: {
            lines: [{ orderLineId: ${order.lines[0]!.id}, quantity: 1 }],
            handler: { code: "manual-fulfillment", arguments: [{ name: "method", value: "Parcel" }] }
        }) { ${ERROR} ... on FulfillmentStateTransitionError { transitionError } }`);
    }
}

export const product = (stock: number) =>
    ({
        name: "Sneaker",
        price: { amount: 9900, currency: "usd" },
        payment: "external",
        stock,
    }) as const;
