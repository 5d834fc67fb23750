// The console's words for a sale's mode and state, which its products share.

import type { Access, Product } from "@flashsale/client";
import type { JSX } from "preact";
import { StatusBadge } from "../kit";

export const MODES: Record<Access["mode"], string> = { open: "First come", queue: "Queue", draw: "Raffle" };

export const MODE_SUMMARIES: Record<Access["mode"], string> = {
    open: "The first buyers to reserve get the units.",
    queue: "Buyers wait in line, and can reserve once they are admitted.",
    draw: "Buyers enter, and a verifiable random draw picks the winners.",
};

const AS_SALE_STATE: Partial<Record<Product["status"], string>> = { open: "on_sale", closed: "ended" };

export function ProductBadge({ status }: Pick<Product, "status">): JSX.Element {
    return <StatusBadge status={AS_SALE_STATE[status] ?? status} />;
}
