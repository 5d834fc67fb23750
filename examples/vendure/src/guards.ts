import {
    type FulfillmentProcess,
    type FulfillmentState,
    type Injector,
    type Order,
    type OrderInterceptor,
    type OrderProcess,
    type OrderState,
    type ProductVariant,
    type RequestContext,
} from "@vendure/core";
import { MESSAGES, Refusal } from "./error";
import { heldQuantity, orderedQuantity } from "./hold";
import { Holds } from "./holds";

/** Vendure creates no instances of strategies, so they get their services in `init`. */
class Guard {
    protected holds!: Holds;

    init(injector: Injector) {
        this.holds = injector.get(Holds);
    }
}

/** Tells the buyer early. The checkout checks again, because a cart can change in other ways. */
export class CartGuard extends Guard implements OrderInterceptor {
    willAddItemToOrder: OrderInterceptor["willAddItemToOrder"] = (ctx, order, { productVariant, quantity }) =>
        this.check(ctx, order, productVariant, quantity);

    willAdjustOrderLine: OrderInterceptor["willAdjustOrderLine"] = (ctx, order, { orderLine, quantity }) =>
        this.check(ctx, order, orderLine.productVariant, quantity - orderLine.quantity);

    /** Emptying a cart publishes no event. */
    willRemoveItemFromOrder(ctx: RequestContext, order: Order) {
        return this.holds.wake(ctx, order.id);
    }

    private async check(ctx: RequestContext, order: Order, variant: ProductVariant, increase: number) {
        if (!variant.customFields.flashsaleProductId || increase <= 0) return;
        const held = heldQuantity(await this.holds.find(ctx, order.id), variant.id);
        if (orderedQuantity(order, variant.id) + increase > held)
            return MESSAGES.FLASHSALE_RESERVATION_REQUIRED;
    }
}

export class CheckoutGuard extends Guard implements OrderProcess<never> {
    async onTransitionStart(
        _: OrderState,
        to: OrderState,
        { ctx, order }: { ctx: RequestContext; order: Order },
    ) {
        if (to !== "ArrangingPayment") return;
        try {
            await this.holds.checkout(ctx, order);
        } catch (error) {
            if (error instanceof Refusal) return error.message;
            throw error;
        }
    }

    async onTransitionEnd(
        _: OrderState,
        to: OrderState,
        { ctx, order }: { ctx: RequestContext; order: Order },
    ) {
        if (to === "Cancelled") await this.holds.wake(ctx, order.id);
    }
}

/** A placed order can still lose its units until flashsale has confirmed it. */
export class FulfillmentGuard extends Guard implements FulfillmentProcess<never> {
    async onTransitionStart(
        _: FulfillmentState,
        to: FulfillmentState,
        data: { ctx: RequestContext; orders: Order[] },
    ) {
        if (to === "Cancelled") return;
        for (const order of data.orders) {
            const hold = await this.holds.find(data.ctx, order.id);
            if (hold?.status === "paid" || hold?.status === "refused") {
                return `flashsale has not confirmed order ${order.code}. Do not ship it yet.`;
            }
        }
    }
}
