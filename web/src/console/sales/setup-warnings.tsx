// What the server finds missing in a sale's setup, with the remedies.

import type { Group } from "@flashsale/client";
import type { JSX } from "preact";
import { label, plural } from "../../shared/format";
import { useSession } from "../kit";
import { DialogButton } from "../kit/form";
import { LimitDialog } from "./limit";
import type { SaleProps } from "./model";
import { ResumeDialog } from "./overview";

type Code = NonNullable<Group["setup_warnings"]>[number];

const TEXTS: Record<Code, [problem: string, remedy: string]> = {
    test_keys: [
        "Payments are in test mode.",
        "Orders collect no money. Put your payment provider's live keys in the server's configuration.",
    ],
    paused_products: ["Some products are paused.", "Nobody can buy them until you resume them."],
    no_payment_provider: [
        "Buyers cannot pay on the sale page.",
        "Add a payment provider to the server's configuration, unless your own shop collects the payments.",
    ],
    no_mail_server: [
        "Buyers get no mail.",
        "For order confirmations and other notices, add a mail server to the server's configuration.",
    ],
    no_limit: ["There is no limit per customer.", "One customer can buy every size."],
};

export function SetupWarnings({ sale, onChange }: SaleProps): JSX.Element | null {
    const { canEdit } = useSession();
    const { state, paused, totals, setup_warnings = [] } = sale.settings;
    // The overview offers "Resume sale" then.
    const isPaused = !!paused || sale.products.every(({ status }) => status === "paused");
    const codes = setup_warnings.filter((code) => code !== "paused_products" || !isPaused);
    if (codes.length === 0) return null;

    function item(code: Code): JSX.Element {
        // A newer node can know more codes.
        const [problem, remedy] = TEXTS[code] ?? [label(code), ""];
        return (
            <li key={code}>
                <strong>{problem}</strong> {remedy}{" "}
                <DialogButton label="Set a limit" hidden={!canEdit || code !== "no_limit"}>
                    {(close) => <LimitDialog sale={sale} onChange={onChange} onClose={close} />}
                </DialogButton>
                <DialogButton label="Resume all" hidden={!canEdit || code !== "paused_products"}>
                    {(close) => <ResumeDialog sale={sale} onChange={onChange} onClose={close} />}
                </DialogButton>
            </li>
        );
    }

    // Once buyers can order, the figures matter more.
    const hasBuyers = !!totals && totals.stock.held + totals.stock.sold > 0;
    const isEarly = !hasBuyers && (state === "scheduled" || state === "paused" || state === "entries_open");
    return (
        <details class="notice setup-warnings" data-tone="warning" open={isEarly}>
            <summary>{plural(codes.length, "warning")} about the setup</summary>
            <ul>{codes.map(item)}</ul>
        </details>
    );
}
