// On the front page: the buyer's open reservations and latest orders in all sales, listed or not.

import { Flashsale, type FrontPage, type Order, type Reservation } from "@flashsale/client";
import type { JSX } from "preact";
import { useEffect, useState } from "preact/hooks";
import { count, isolate } from "../shared/format";
import { isActive } from "./buyer-state";
import { hasCode } from "./errors";
import { t } from "./messages";
import { currentToken, replaceToken } from "./openid";
import { POLL } from "./sale";
import { orderNumber, statusName } from "./steps/order";
import { jitter, onResume, Poller } from "./updates";

const POLL_MS = 60_000;

async function read(): Promise<[Reservation[], Order[]]> {
    const token = await currentToken();
    const { reservations, orders } = new Flashsale({ ...POLL, token });
    try {
        const [held, bought] = await Promise.all([reservations.list(), orders.list()]);
        return [held.data.filter(isActive), bought.data];
    } catch (error) {
        if (hasCode(error, "unauthenticated")) await replaceToken(token);
        throw error;
    }
}

const groupOf = ({ lines }: Reservation | Order) => lines[0]?.product_id.split(".")[0] ?? "";

export function Purchases({ sales }: Pick<FrontPage, "sales">): JSX.Element | null {
    const [[holds, orders], setPurchases] = useState<[Reservation[], Order[]]>([[], []]);
    useEffect(() => {
        const lifetime = new AbortController();
        const poller = new Poller(async () => {
            setPurchases(await read());
            return jitter(POLL_MS);
        }, lifetime.signal);
        poller.wake();
        onResume(() => poller.wake(), lifetime.signal);
        return () => lifetime.abort();
    }, []);

    if (holds.length + orders.length === 0) return null;
    const title = (group: string) => isolate(sales.find((sale) => sale.group === group)?.title ?? group);
    return (
        <section class="history">
            <h2>{t("front.purchases")}</h2>
            <ul>
                {holds.map((hold) => (
                    <li key={hold.id}>
                        {title(groupOf(hold))}
                        <a href={`/shop/${groupOf(hold)}`}>{t("front.finish")}</a>
                    </li>
                ))}
                {orders.map((order) => (
                    <li key={order.id}>
                        {order.lines
                            .map(
                                (line) =>
                                    `${count(line.quantity)} × ${isolate(line.name ?? line.product_id)}`,
                            )
                            .join(", ")}
                        <span class="muted">
                            {statusName(order)} ·{" "}
                            <a href={`/shop/${groupOf(order)}?order=${order.id}`}>
                                <code>{orderNumber(order.id)}</code>
                            </a>
                        </span>
                    </li>
                ))}
            </ul>
        </section>
    );
}
