// What both the console and the sale page know about draws.

export const DRAW_OFFER_SECONDS = 12 * 3600;

/** Returns the time to pay for a product, if its draw sets none. */
export function drawOfferSeconds(product: { offer_seconds?: number | null; hold_seconds: number }): number {
    return product.offer_seconds ?? Math.max(product.hold_seconds, DRAW_OFFER_SECONDS);
}
