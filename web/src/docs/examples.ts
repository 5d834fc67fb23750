// Fills in the examples' parameters that a fixed document cannot have: unused buyers and keys, and the ids of what
// the reader has just created.

type Parameter = { name: string; required?: boolean; example?: string; "x-fill-example"?: "yes" | "no" };

export type Operation = { operationId: string; parameters?: Parameter[] };

export type Route = Operation & { path: string };

/** A buyer may have only one unit of the sample, so each example that takes one has its own buyer. */
const BUYERS: Record<string, string> = { purchase: "bob", reserve_cart: "carol" };

/** `crypto.randomUUID` would need HTTPS. */
function randomHex(byteCount: number): string {
    const bytes = crypto.getRandomValues(new Uint8Array(byteCount));
    return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
}

function fill(parameter: Parameter, value: string) {
    parameter.example = value;
    parameter["x-fill-example"] = "yes";
}

/** The values last until the page is reloaded, so sending an example twice shows a replay. */
export function fillUnusedValues(operations: Operation[]) {
    const visit = randomHex(2);
    for (const { operationId, parameters = [] } of operations) {
        const buyer = `${BUYERS[operationId] ?? "alice"}-${visit}`;
        for (const parameter of parameters) {
            // A request would otherwise be sent with the example of every filter and precondition.
            if (!parameter.required) parameter["x-fill-example"] = "no";
            else if (parameter.name === "Buyer-Id") fill(parameter, buyer);
            else if (parameter.name === "Idempotency-Key") fill(parameter, randomHex(16));
        }
    }
}

type Reservation = { id: string; buyer_id: string; order_id: string | null };

function isReservation(body: unknown): body is Reservation {
    return typeof body === "object" && body !== null && "buyer_id" in body && "order_id" in body;
}

/** If a response is a reservation, makes it and its order the subject of the examples that need one. */
export function followReservation(routes: Route[], body: unknown) {
    if (!isReservation(body)) return;

    const ids = { "/v1/reservations/{id}": body.id, "/v1/orders/{id}": body.order_id };
    for (const [prefix, id] of Object.entries(ids)) {
        if (!id) continue;
        const followers = routes.filter(({ path }) => path.startsWith(prefix));
        for (const parameter of followers.flatMap(({ parameters = [] }) => parameters)) {
            if (parameter.name === "id") fill(parameter, id);
            if (parameter.name === "Buyer-Id") fill(parameter, body.buyer_id);
        }
    }
}
