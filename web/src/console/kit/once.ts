// Protects changes that must not run twice, such as a refund.

import { FlashsaleError, type IdempotentOptions, newIdempotencyKey } from "@flashsale/client";
import { toast } from "./toast";

/** `shown` has the figures in the operator's view that such a change alters. */
type Change = { name: string; shown: number[] };

const EARLIER = "Your earlier submission had succeeded, so this one changed nothing.";

/**
 * Sends a change and reports its result. Until the server confirms the change, the tab keeps its idempotency
 * key. A second submission is therefore safe even after the dialog closes or the page reloads.
 *
 * Once the earlier change is in view, a different one is a new decision, and is made. If it is not in view, or
 * the new one is the same, only the operator knows whether they want both.
 */
export async function sendOnce<T>(
    change: Change,
    success: string | ((result: T) => string),
    send: (options: IdempotentOptions) => Promise<T>,
): Promise<void> {
    const item = `flashsale:${change.name}`;
    const shown = change.shown.join();
    const earlier = sessionStorage.getItem(item);
    const [idempotencyKey = newIdempotencyKey(), earlierShown = shown] = earlier?.split(" ") ?? [];
    const hasViewChanged = shown !== earlierShown;
    sessionStorage.setItem(item, `${idempotencyKey} ${earlierShown}`);

    const response = { isReplay: false };
    const onResponse = ({ headers }: Response): void => {
        response.isReplay = earlier !== null && headers.has("Idempotent-Replayed");
    };
    const askAgain = (cause?: unknown) => new Error(`${EARLIER} To make both, submit it again.`, { cause });

    let result: T;
    try {
        result = await send({ idempotencyKey, onResponse });
    } catch (error) {
        if (!(error instanceof FlashsaleError)) throw error;
        const isOtherChange = error.code === "idempotency_key_reused";
        if (isOtherChange || (earlier === null && !error.outcomeUnknown)) sessionStorage.removeItem(item);
        if (!isOtherChange) throw error;
        if (!hasViewChanged) throw askAgain(error);
        return sendOnce(change, success, send);
    }

    sessionStorage.removeItem(item);
    if (response.isReplay && hasViewChanged) throw askAgain();
    if (response.isReplay) toast(EARLIER);
    else toast(typeof success === "string" ? success : success(result));
}
