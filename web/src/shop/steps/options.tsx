// Choosing an article and one of its variants.

import type { JSX } from "preact";
import { useEffect, useRef } from "preact/hooks";
import { Field } from "../../shared/controls";
import { isolate, money } from "../../shared/format";
import { t } from "../messages";
import { isPhone } from "../phone";
import { type Item, sale } from "../sale";
import { preferredOf, type Selected, selection } from "../selection";
import { Thumbnail } from "../thumbnail";
import { commonStart } from "../variants";

// More than these would push the sizes and the button off a laptop's screen.
const TILES_MAX = 24;
const LIST_MAX = 5;
const PICTURE_LIST_MAX = 3;

const FOCUS_RING_PX = 6;

const photosDiffer = (items: Item[]) => new Set(items.map((item) => sale.photos(item)[0])).size > 1;

/** Returns one variant of each article. */
function articlesWith(item: Item): Item[] {
    const keys = [...new Set(sale.items.map(({ articleKey }) => articleKey))];
    const cut = commonStart(keys);
    return keys.flatMap((key) => {
        const best = preferredOf(sale.variantsOf(key));
        const label = key.slice(cut?.end) || key;
        return best ? { ...best, label, id: key === item.articleKey ? item.id : best.id } : [];
    });
}

export function Variants({ item }: { item: Selected }): JSX.Element {
    return (
        <>
            <Options name="article" item={item} items={articlesWith(item)} />
            <Options name="option" item={item} items={sale.variantsOf(item.articleKey)} />
        </>
    );
}

/** On a phone, the gallery is out of sight from the step, so the articles are also directly below it. */
export function ArticleRow({ item }: { item: Selected }): JSX.Element | null {
    const articles = isPhone() ? articlesWith(item) : [];
    return photosDiffer(articles) ? <Options name="article" item={item} items={articles} isRow /> : null;
}

/** Scrolls only the tile's list. `scrollIntoView` would also move the page. */
function reveal(tile: HTMLElement | null): void {
    // A new tile is not in the document yet.
    requestAnimationFrame(() => {
        const list = tile?.parentElement;
        if (!list) return;
        const frame = list.getBoundingClientRect();
        const { left, width, top, bottom } = tile.getBoundingClientRect();
        const down =
            Math.min(top - frame.top - FOCUS_RING_PX, 0) + Math.max(bottom - frame.bottom + FOCUS_RING_PX, 0);
        list.scrollBy(left - frame.left - (frame.width - width) / 2, down);
    });
}

type OptionsProps = { name: "article" | "option"; item: Selected; items: Item[]; isRow?: boolean };

/** Returns the classes of the radio buttons' list, or null if they would take too much room. */
function layoutOf({ items, isRow }: OptionsProps, hasPictures: boolean): string | null {
    if (items.length > TILES_MAX) return null;
    if (isRow) return "options tiles pictures row";
    if (hasPictures && isPhone()) return null;
    if (hasPictures) return items.length > PICTURE_LIST_MAX ? "options tiles pictures" : "options";
    if (items.every(({ label }) => label.length <= 12)) return "options tiles";
    return items.length > LIST_MAX ? null : "options";
}

/** Takes the buyer to the options each time they try to go on without one. */
function Reminder(): JSX.Element {
    const message = useRef<HTMLParagraphElement>(null);
    const { reminders } = selection;
    useEffect(() => {
        const options = message.current?.closest(".variants");
        options?.querySelector<HTMLElement>("input:enabled, select")?.focus({ preventScroll: true });
        options?.scrollIntoView({ block: "nearest" });
    }, [reminders]);
    return (
        <p class="reminder" role="alert" ref={message}>
            {t("product.choose")}
        </p>
    );
}

function Options(props: OptionsProps): JSX.Element | null {
    const { name, item, items, isRow } = props;
    if (items.length < 2) return null;

    const price = ({ price }: Item) => money(price.amount, price.currency);
    const hasOnePrice = items.every((other) => price(other) === price(item));
    const note = (other: Item) =>
        ({ sold_out: t("product.sold_out"), closed: t("product.unavailable") })[other.status as string] ??
        (hasOnePrice ? "" : price(other));

    const isArticle = name === "article";
    const checkedId = !isArticle && item.needsChoice ? "" : item.id;
    const pick = (other?: Item) =>
        other && (isArticle ? selection.browse(other) : selection.select(other.id));
    const reminder = !checkedId && selection.reminders > 0 && <Reminder />;
    const hasPictures = isArticle && photosDiffer(items);
    const layout = layoutOf(props, hasPictures);
    if (!layout) {
        return (
            <div class="variants">
                {hasPictures && !isRow && <Thumbnail url={sale.photos(item)[0]} />}
                <Field label={t(`product.${name}`)}>
                    {(attributes) => (
                        <select
                            {...attributes}
                            value={checkedId}
                            onInput={({ currentTarget }) =>
                                pick(items.find(({ id }) => id === currentTarget.value))
                            }
                        >
                            {!checkedId && (
                                <option value="" disabled>
                                    {t("product.choose")}
                                </option>
                            )}
                            {items.map((other) => (
                                <option
                                    key={isArticle ? other.articleKey : other.id}
                                    value={other.id}
                                    disabled={other.status === "closed"}
                                >
                                    {[isolate(other.label), note(other)].filter(Boolean).join(" – ")}
                                </option>
                            ))}
                        </select>
                    )}
                </Field>
                {reminder}
            </div>
        );
    }

    return (
        <fieldset class="variants">
            <legend class={isRow ? "visually-hidden" : undefined}>{t(`product.${name}`)}</legend>
            <div class={layout}>
                {items.map((other) => (
                    <label
                        key={isArticle ? other.articleKey : other.id}
                        data-status={other.status}
                        title={hasPictures ? other.articleKey : undefined}
                        ref={hasPictures && other.id === checkedId ? reveal : undefined}
                    >
                        <input
                            type="radio"
                            name={name}
                            checked={other.id === checkedId}
                            disabled={other.status === "closed"}
                            onChange={() => pick(other)}
                        />
                        {hasPictures && <Thumbnail url={sale.photos(other)[0]} />}
                        <span>{other.label}</span> <small>{note(other)}</small>
                    </label>
                ))}
            </div>
            {reminder}
        </fieldset>
    );
}
