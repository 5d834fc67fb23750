// An article's photos. The frame has a fixed size, so that nothing moves when one loads.

import type { JSX } from "preact";
import { useRef, useState } from "preact/hooks";
import { Bag } from "./brand";
import { t } from "./messages";

export function Gallery({ name, urls }: { name: string; urls: string[] }): JSX.Element {
    const [broken, setBroken] = useState<string[]>([]);
    const [scrolledTo, setScrolledTo] = useState(0);
    const strip = useRef<HTMLDivElement>(null);
    const photos = urls.filter((url) => !broken.includes(url));
    if (photos.length === 0) return <Bag class="placeholder" />;

    const current = Math.min(scrolledTo, photos.length - 1);
    const hasSeveral = photos.length > 1;
    const label = (index: number) => t("gallery.photo", { number: index + 1, count: photos.length });
    const show = (index: number) => strip.current?.scrollTo(index * strip.current.clientWidth, 0);
    return (
        <div class="gallery">
            <div
                class="strip"
                ref={strip}
                role="group"
                aria-label={t("gallery.title")}
                tabIndex={hasSeveral ? 0 : undefined}
                onScroll={({ currentTarget: { scrollLeft, clientWidth } }) =>
                    setScrolledTo(Math.round(scrollLeft / Math.max(clientWidth, 1)))
                }
                onClick={() => show((current + 1) % photos.length)}
            >
                {photos.map((url, index) => (
                    <div key={url}>
                        {/* With `loading="lazy"`, a browser would fetch most of the strip at once. */}
                        {Math.abs(index - current) <= 1 && (
                            <img
                                src={url}
                                alt={hasSeveral ? `${name}: ${label(index)}` : name}
                                onError={() => setBroken((known) => [...known, url])}
                            />
                        )}
                    </div>
                ))}
            </div>
            {hasSeveral && (
                <div class="dots">
                    {photos.map((url, index) => (
                        <button
                            key={url}
                            type="button"
                            aria-label={label(index)}
                            aria-current={index === current}
                            onClick={() => show(index)}
                        />
                    ))}
                </div>
            )}
        </div>
    );
}
