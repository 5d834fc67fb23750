// The shop's pictures, name and legal notices.

import type { ComponentChildren, JSX } from "preact";
import { useState } from "preact/hooks";
import { t } from "./messages";
import { Icon } from "./parts";
import { profile } from "./theme";

/** An image that is replaced if it is missing or does not load. */
export function Picture(props: { url?: string | null; class: string; fallback: JSX.Element }): JSX.Element {
    const [failedUrl, setFailedUrl] = useState<string | null>();
    if (!props.url || props.url === failedUrl) return props.fallback;
    return (
        <img
            class={props.class}
            loading="lazy"
            src={props.url}
            alt=""
            onError={() => setFailedUrl(props.url)}
        />
    );
}

export function Bag(props: { class: string }): JSX.Element {
    return (
        <span class={props.class}>
            <Icon name="bag" />
        </span>
    );
}

export function Brand({ children }: { children?: ComponentChildren }): JSX.Element {
    const { name, logo_url } = profile ?? {};
    return (
        <p class="brand">
            <Picture class="logo" url={logo_url} fallback={<Bag class="mark" />} />
            <span>{name ?? (logo_url ? "" : "Sale")}</span>
            {children}
        </p>
    );
}

export function Legal(): JSX.Element | null {
    const { seller, terms_url, privacy_url, withdrawal_url } = profile ?? {};
    const urls = [
        ["legal.terms", terms_url],
        ["legal.privacy", privacy_url],
        ["legal.withdrawal", withdrawal_url],
    ] as const;
    const links = urls.flatMap(([key, url]) =>
        url ? (
            <a key={key} href={url} target="_blank" rel="noreferrer">
                {t(key)}
            </a>
        ) : (
            []
        ),
    );
    return seller || links.length > 0 ? (
        <div class="legal footnote">
            {links.length > 0 && <p class="links">{links}</p>}
            {seller && <p>{seller}</p>}
        </div>
    ) : null;
}
