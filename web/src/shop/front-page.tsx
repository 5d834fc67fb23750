// The shop's front page, /shop, which lists its sales.

import type { FrontPage as Page } from "@flashsale/client";
import type { JSX } from "preact";
import { Badge, Notice } from "../shared/controls";
import { dateTime, money } from "../shared/format";
import { Account } from "./account";
import { Bag, Brand, Legal, Picture } from "./brand";
import { signInLink, signInProblem, tokenIdentity } from "./identity";
import { t } from "./messages";
import { Purchases } from "./purchases";
import { FinishSignIn, ReturningBuyer } from "./sign-in";

type Listed = Page["sales"][number];

function Status({ status, sold_out, draw_status, opens_at }: Listed): JSX.Element {
    if (status === "closed") return <Badge>{t("product.ended")}</Badge>;
    if (sold_out) return <Badge>{t("product.sold_out")}</Badge>;
    if (draw_status === "open") return <Badge tone="success">{t("draw.enter")}</Badge>;
    if (draw_status === "scheduled") return <Badge tone="info">{t("draw.soon.title")}</Badge>;
    if (draw_status === "done" || draw_status === "purged") return <Badge>{t("draw.over.title")}</Badge>;
    if (draw_status) return <Badge>{t("draw.closed.title")}</Badge>;
    if (status === "scheduled" && opens_at)
        return <Badge tone="info">{t("time.starts", { time: dateTime(opens_at) })}</Badge>;
    return status === "open" ? (
        <Badge tone="success">{t("choose.open")}</Badge>
    ) : (
        <Badge>{t("product.paused")}</Badge>
    );
}

function Card({ sale }: { sale: Listed }): JSX.Element {
    const price = money(sale.amount, sale.currency);
    return (
        <li>
            <a href={`/shop/${sale.group}`}>
                <Picture class="cover" url={sale.image_url} fallback={<Bag class="cover placeholder" />} />
                <b>{sale.title}</b>
                <span class="notes">
                    {sale.prices_vary ? t("front.from", { price }) : sale.amount ? price : t("product.free")}
                    <Status {...sale} />
                </span>
            </a>
        </li>
    );
}

export function FrontPage({ page }: { page: Page }): JSX.Element {
    const identity = tokenIdentity();
    return (
        <main class="front stack">
            <Brand />
            <h1>{t("front.title")}</h1>
            {signInLink && <FinishSignIn link={signInLink} />}
            {signInProblem && <Notice tone="warning">{t(`sign_in.${signInProblem}`)}</Notice>}
            {identity && <Purchases key={identity.id} sales={page.sales} />}
            {page.sales.length > 0 ? (
                <ul>
                    {page.sales.map((sale) => (
                        <Card key={sale.group} sale={sale} />
                    ))}
                </ul>
            ) : (
                <p class="muted">{t("front.empty")}</p>
            )}
            {identity ? <Account identity={identity} /> : !signInLink && <ReturningBuyer />}
            <Legal />
        </main>
    );
}
