// A small picture of a product.

import type { JSX } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { Bag, Picture } from "./brand";

export function Thumbnail({ url }: { url: string | undefined }): JSX.Element {
    const [wasSeen, setSeen] = useState(false);
    const frame = useRef<HTMLSpanElement>(null);
    // Not every photo has a small copy, and `loading="lazy"` fetches several screens ahead.
    useEffect(() => {
        const observer = new IntersectionObserver((entries) => {
            if (entries.some(({ isIntersecting }) => isIntersecting)) setSeen(true);
        });
        if (frame.current) observer.observe(frame.current);
        return () => observer.disconnect();
    }, []);
    if (!wasSeen) return <span class="thumbnail" ref={frame} />;

    const photo = <Picture class="thumbnail" url={url} fallback={<Bag class="thumbnail" />} />;
    const smallUrl = url?.startsWith("/assets/") ? url.replace("/assets/", "/assets/small-") : null;
    return <Picture class="thumbnail" url={smallUrl} fallback={photo} />;
}
