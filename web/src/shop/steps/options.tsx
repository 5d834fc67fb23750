// Choosing an article and one of its variants.

import type { JSX } from "preact";
import { Field } from "../../shared/controls";
import { money } from "../../shared/format";
import { Bag, Picture } from "../brand";
import { t } from "../messages";
import { type Item, sale } from "../sale";
import { preferredOf, selection } from "../selection";

const TILES_MAX = 24;

export function Variants({ item }: { item: Item }): JSX.Element {
    const { items } = sale;
    const variantsOf = (key: string) => items.filter(({ articleKey }) => articleKey === key);
    const articles = [...new Set(items.map(({ articleKey }) => articleKey))].flatMap((key) => {
        const best = preferredOf(variantsOf(key));
        return best ? { ...best, label: key, id: key === item.articleKey ? item.id : best.id } : [];
    });
    return (
        <>
            <Options name="article" item={item} items={articles} />
            <Options name="option" item={item} items={variantsOf(item.articleKey)} />
        </>
    );
}

function Options({
    name,
    item,
    items,
}: {
    name: "article" | "option";
    item: Item;
    items: Item[];
}): JSX.Element | null {
    if (items.length < 2) return null;
    const price = ({ price }: Item) => money(price.amount, price.currency);
    const hasOnePrice = items.every((other) => price(other) === price(item));
    const note = (other: Item) =>
        ({ sold_out: t("product.sold_out"), closed: t("product.unavailable") })[other.status as string] ??
        (hasOnePrice ? "" : price(other));
    if (items.length > TILES_MAX) {
        return (
            <div class="variants">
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
    // On a phone, the gallery is out of sight from here.
    const hasPictures = name === "article" && new Set(items.map((other) => sale.photos(other)[0])).size > 1;
    const isList = hasPictures || items.some(({ label }) => label.length > 12);
    return (
        <fieldset class="variants">
            <legend>{t(`product.${name}`)}</legend>
            <div class={isList ? "options" : "options tiles"}>
                {items.map((other) => (
                    <label key={name === "article" ? other.label : other.id} data-status={other.status}>
                        <input
                            type="radio"
                            name={name}
                            checked={other.id === item.id}
                            disabled={other.status === "closed"}
                            onChange={() => selection.select(other.id)}
                        />
                        {hasPictures && (
                            <Picture
                                class="thumbnail"
                                url={sale.photos(other)[0]}
                                fallback={<Bag class="thumbnail" />}
                            />
                        )}
                        <span>{other.label}</span> <small>{note(other)}</small>
                    </label>
                ))}
            </div>
        </fieldset>
    );
}
