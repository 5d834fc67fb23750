// The buyer's access code, and what it allows.

import { type CodeCheck, type Flashsale, FlashsaleError } from "@flashsale/client";
import { until } from "./clock";
import { explain, hasCode } from "./errors";
import { t } from "./messages";
import { load, store } from "./storage";
import { notify, SLOW_POLL_MS } from "./updates";

/** Removes a code from the URL's fragment, and returns it. */
export function takeLinkCode(): string | null {
    const fragment = new URLSearchParams(location.hash.slice(1));
    const text = fragment.get("code");
    if (!text) return null;
    fragment.delete("code");
    const rest = String(fragment);
    history.replaceState(history.state, "", location.pathname + location.search + (rest && `#${rest}`));
    return text;
}

export class AccessCode {
    check: CodeCheck | null = null;
    /** Why the code could not be checked. */
    error: string | null = null;
    private checkedAt = -Infinity;
    private readonly storageKey: string;

    constructor(
        private readonly group: string,
        private readonly client: Flashsale,
    ) {
        this.storageKey = `${group} code`;
    }

    /** It is stored, so that it survives a sign-in. */
    get text(): string | null {
        return load<string>(this.storageKey);
    }

    set(text: string | null): void {
        store(this.storageKey, text);
        store(`${this.storageKey} shown`, null);
        Object.assign(this, { check: null, error: null, checkedAt: -Infinity });
        notify();
    }

    /** Returns true once per code, so that what it unlocks does not replace the buyer's choice at each reload. */
    showOnce(): boolean {
        const wasShown = load(`${this.storageKey} shown`);
        store(`${this.storageKey} shown`, true);
        return !wasShown;
    }

    /** Takes a code from the URL's fragment, and returns whether it had one. */
    takeFromLink(): boolean {
        const text = takeLinkCode();
        if (!text) return false;
        this.set(text);
        return true;
    }

    /** Follows the server's clock between checks. */
    get problem(): CodeCheck["problem"] {
        const { problem = null, valid_from, valid_until } = this.check ?? {};
        if (problem === "not_yet_valid" && valid_from && until(valid_from) <= 0) return null;
        return problem ?? (valid_until && until(valid_until) <= 0 ? "expired" : null);
    }

    get skipsQueue(): boolean {
        return !!this.check?.skips_queue && !this.problem;
    }

    /** No CDN can cache a check, so it is repeated only for the stock of hidden products, or if `isUrgent`. */
    async refresh(isUrgent: boolean): Promise<void> {
        const { text, check } = this;
        const isOld = performance.now() - this.checkedAt > SLOW_POLL_MS;
        if (!text || !(isUrgent || (isOld && check?.products.length !== 0))) return;
        this.checkedAt = performance.now();
        try {
            const result = await this.client.codes.check(this.group, { access_code: text });
            if (text === this.text) Object.assign(this, { check: result, error: null });
        } catch (error) {
            if (text !== this.text || !(error instanceof FlashsaleError)) return;
            if (hasCode(error, "access_code_refused", "invalid_request")) {
                this.set(null);
                this.error = t("code.unknown");
            } else if (!check) {
                this.error = explain(error);
            }
        }
    }
}
