import type { OnModuleInit } from "@nestjs/common";
import {
    EventBus,
    IllegalOperationError,
    LanguageCode,
    OrderLineEvent,
    OrderPlacedEvent,
    PaymentStateTransitionEvent,
    PluginCommonModule,
    VendurePlugin,
} from "@vendure/core";
import { CartGuard, CheckoutGuard, FulfillmentGuard } from "./guards";
import { FlashsaleHold } from "./hold";
import { Holds } from "./holds";
import { type FlashsaleOptions, OPTIONS } from "./options";
import { Reconciler } from "./reconciler";
import { schema, ShopResolver } from "./shop-api";

/** Sells the variants that have a `flashsaleProductId` only to buyers with a reservation at flashsale. */
@VendurePlugin({
    compatibility: "^3.8.2",
    imports: [PluginCommonModule],
    entities: [FlashsaleHold],
    providers: [{ provide: OPTIONS, useFactory: () => FlashsalePlugin.options }, Holds, Reconciler],
    shopApiExtensions: { schema, resolvers: [ShopResolver] },
    configuration(config) {
        config.customFields.ProductVariant.push({
            name: "flashsaleProductId",
            type: "string",
            index: true,
            label: [{ languageCode: LanguageCode.en, value: "flashsale product id" }],
        });
        config.orderOptions.orderInterceptors.push(new CartGuard());
        // It goes last, so that a checkout that Vendure refuses does not extend the hold.
        config.orderOptions.process.push(new CheckoutGuard());
        // It goes first, because the default process calls the fulfillment's handler.
        config.shippingOptions.process.unshift(new FulfillmentGuard());
        return config;
    },
})
export class FlashsalePlugin implements OnModuleInit {
    private static options: FlashsaleOptions;

    static init(options: FlashsaleOptions) {
        this.options = options;
        return this;
    }

    constructor(
        private readonly events: EventBus,
        private readonly holds: Holds,
    ) {}

    /** Blocking handlers run in the transaction of their event, so a crash keeps both changes or neither. */
    onModuleInit() {
        this.events.registerBlockingEventHandler({
            event: OrderPlacedEvent,
            id: "flashsale-place",
            handler: ({ ctx, order }) => this.holds.place(ctx, order),
        });
        this.events.registerBlockingEventHandler({
            // A payment that was in flight can arrive after its order was cancelled.
            event: PaymentStateTransitionEvent,
            id: "flashsale-payment",
            handler: ({ ctx, order }) => this.holds.wake(ctx, order.id),
        });
        this.events.registerBlockingEventHandler({
            event: OrderLineEvent,
            id: "flashsale-line",
            handler: async ({ ctx, order, orderLine, type }) => {
                if (type === "deleted" || type === "cancelled") return this.holds.wake(ctx, order.id);
                // An administrator's modification calls no interceptor. It reports a decrease as `cancelled`.
                if (order.state === "Modifying" && orderLine.productVariant.customFields.flashsaleProductId) {
                    throw new IllegalOperationError("A modification cannot add units that flashsale sells.");
                }
            },
        });
    }
}
