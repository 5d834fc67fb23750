// The link that a merchant posts.

import type { ComponentChildren, JSX } from "preact";
import { client, useLoad } from "../kit";
import { CopyField } from "../kit/copy";
import { orMissing } from "../kit/search";

/** Returns only a path if the public address is unknown, and null if the group has no page. */
async function findLink(group: string, signal: AbortSignal): Promise<string | null> {
    const { page_url } = await client.groups.retrieve(group, { signal });
    if (!page_url?.startsWith("/")) return page_url ?? null;
    // An `admin` listener does not serve the page.
    const isServedHere = await orMissing(client.shop.settings(group, { signal }));
    return isServedHere ? location.origin + page_url : page_url;
}

/** `children` are further actions. Renders nothing for a group without a sale page. */
export function SaleLink({
    group,
    children,
}: {
    group: string;
    children?: ComponentChildren;
}): JSX.Element | null {
    const { data: link } = useLoad(group, (signal) => findLink(group, signal));
    if (!link) return null;
    if (link.startsWith("/")) {
        return (
            <p class="muted">
                The sale page is at <code>{link}</code> on your public address. Set <code>shop.url</code> in
                the configuration to get the whole link here.
            </p>
        );
    }
    return (
        <CopyField label="Sale page" text={link}>
            <a class="button" href={link} target="_blank" rel="noreferrer">
                Open
            </a>
            {children}
        </CopyField>
    );
}
