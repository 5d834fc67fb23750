// Choosing an article and one of its variants.

import type { JSX } from "preact";
import { Field } from "../../shared/controls";
import { money } from "../../shared/format";
import { t } from "../messages";
import { isPhone } from "../phone";
import { type Item, sale } from "../sale";
import { preferredOf, selection } from "../selection";
import { Thumbnail } from "../thumbnail";

const TILES_MAX = 24;

const variantsOf = (key: string) => sale.items.filter(({ articleKey }) => articleKey === key);
const photosDiffer = (items: Item[]) => new Set(items.map((item) => sale.photos(item)[0])).size > 1;

/** Returns one variant of each article. */
function articlesWith(item: Item): Item[] {
    return [...new Set(sale.items.map(({ articleKey }) => articleKey))].flatMap((key) => {
        const best = preferredOf(variantsOf(key));
        return best ? { ...best, label: key, id: key === item.articleKey ? item.id : best.id } : [];
    });
}

export function Variants({ item }: { item: Item }): JSX.Element {
    return (
        <>
            <Options name="article" item={item} items={articlesWith(item)} />
            <Options name="option" item={item} items={variantsOf(item.articleKey)} />
        </>
    );
}

/** On a phone, the gallery is out of sight from the step, so the articles are also directly below it. */
export function ArticleRow({ item }: { item: Item }): JSX.Element | null {
    const articles = isPhone() ? articlesWith(item) : [];
    return photosDiffer(articles) ? <Options name="article" item={item} items={articles} isRow /> : null;
}

/** `scrollIntoView` would also move the page. */
function centerInRow(tile: HTMLElement | null): void {
    // A new tile is not in the document yet.
    requestAnimationFrame(() => {
        if (!tile) return;
        const { left, width } = tile.getBoundingClientRect();
        tile.parentElement?.scrollBy(left - (innerWidth - width) / 2, 0);
    });
}

type OptionsProps = { name: "article" | "option"; item: Item; items: Item[]; isRow?: boolean };

function Options({ name, item, items, isRow }: OptionsProps): JSX.Element | null {
    if (items.length < 2) return null;
    const price = ({ price }: Item) => money(price.amount, price.currency);
    const hasOnePrice = items.every((other) => price(other) === price(item));
    const note = (other: Item) =>
        ({ sold_out: t("product.sold_out"), closed: t("product.unavailable") })[other.status as string] ??
        (hasOnePrice ? "" : price(other));
    const hasPictures = name === "article" && photosDiffer(items);
    const repeatsRow = hasPictures && isPhone() && !isRow;
    if (items.length > TILES_MAX || repeatsRow) {
        return (
            <div class="variants">
                {repeatsRow && <Thumbnail url={sale.photos(item)[0]} />}
                <Field label={t(`product.${name}`)}>
                    {(attributes) => (
                        <select
                            {...attributes}
                            value={item.id}
                            onInput={(event) => selection.select(event.currentTarget.value)}
                        >
                            {items.map((other) => (
                                <option
                                    key={name === "article" ? other.label : other.id}
                                    value={other.id}
                                    disabled={other.status === "closed"}
                                >
                                    {[other.label, note(other)].filter(Boolean).join(" – ")}
                                </option>
                            ))}
                        </select>
                    )}
                </Field>
            </div>
        );
    }

    const isList = hasPictures || items.some(({ label }) => label.length > 12);
    return (
        <fieldset class="variants">
            <legend class={isRow ? "visually-hidden" : undefined}>{t(`product.${name}`)}</legend>
            <div class={isRow ? "options tiles row" : isList ? "options" : "options tiles"}>
                {items.map((other) => (
                    <label
                        key={name === "article" ? other.label : other.id}
                        data-status={other.status}
                        ref={isRow && other.id === item.id ? centerInRow : undefined}
                    >
                        <input
                            type="radio"
                            name={name}
                            checked={other.id === item.id}
                            disabled={other.status === "closed"}
                            onChange={() => selection.select(other.id)}
                        />
                        {hasPictures && <Thumbnail url={sale.photos(other)[0]} />}
                        <span>{other.label}</span> <small>{note(other)}</small>
                    </label>
                ))}
            </div>
        </fieldset>
    );
}
