// The API client and the operator's session.

import { Flashsale, FlashsaleError } from "@flashsale/client";
import { Store, useStore } from "./store";

// The retries outlast an election. After that, the operator should see the error.
export const client = new Flashsale({ session: true, maxRetries: 4 });

export type Session = { name: string; role: string; cluster: string };

/** `ended` means that the server rejected a session that it had accepted before. */
export const sessionStore = new Store<Session | "unknown" | "signed_out" | "ended">("unknown");

/** Returns the session. Only pages behind the sign-in form call it. `canSupport` allows changes to orders. */
export function useSession(): Session & { canEdit: boolean; canSupport: boolean; canCount: boolean } {
    const state = useStore(sessionStore);
    const session = typeof state === "string" ? { name: "", role: "viewer", cluster: "" } : state;
    const canEdit = session.role === "admin";
    const canCount = canEdit || session.role === "stock";
    return { ...session, canEdit, canCount, canSupport: canEdit || session.role === "support" };
}

/** Returns the HTTP status of a failed request, or 0 if there was no response. */
export function statusOf(error: unknown): number {
    return (error instanceof FlashsaleError && error.status) || 0;
}

/** Returns to the sign-in form if the error means that the session has ended. */
export function checkSession(error: unknown): void {
    if (statusOf(error) === 401 && typeof sessionStore.value !== "string") sessionStore.set("ended");
}

/** Returns a sentence that describes a failure to the operator. */
export function errorMessage(error: unknown): string {
    if (error instanceof FlashsaleError && ["connection_failed", "timeout"].includes(error.code)) {
        return "The server did not respond. Check your connection and try again.";
    }
    const text = (error instanceof Error ? error.message : String(error)).replace(/`([^`]+)`/g, '"$1"');
    // A leading field name, as in "max_active must be", keeps its case.
    return text.replace(/^[a-z](?=[a-z]* )/, (letter) => letter.toUpperCase()).replace(/[^.?]$/, "$&.");
}
