// Protects changes that must not run twice, such as a refund.

import { FlashsaleError, type IdempotentOptions, newIdempotencyKey } from "@flashsale/client";
import { toast } from "./toast";

/**
 * Sends a change and reports its result. Until the server confirms the change, the tab keeps its idempotency
 * key under `name`. A second submission is therefore safe even after the dialog closes or the page reloads.
 */
export async function sendOnce<T>(
    name: string,
    success: string | ((result: T) => string),
    send: (options: IdempotentOptions) => Promise<T>,
): Promise<void> {
    const item = `flashsale:${name}`;
    const earlierKey = sessionStorage.getItem(item);
    const idempotencyKey = earlierKey ?? newIdempotencyKey();
    sessionStorage.setItem(item, idempotencyKey);
    let wasApplied = false;
    const onResponse = ({ headers }: Response): void => {
        wasApplied = earlierKey !== null && headers.has("Idempotent-Replayed");
    };
    let message = "";
    try {
        const result = await send({ idempotencyKey, onResponse });
        message = typeof success === "string" ? success : success(result);
    } catch (error) {
        if (!(error instanceof FlashsaleError)) throw error;
        if (earlierKey === null && !error.outcomeUnknown) sessionStorage.removeItem(item);
        if (error.code !== "idempotency_key_reused") throw error;
        wasApplied = true;
    }
    sessionStorage.removeItem(item);
    toast(wasApplied ? "Your earlier submission had succeeded, so this one changed nothing." : message);
}
