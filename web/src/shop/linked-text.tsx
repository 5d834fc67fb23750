// The seller's plain text, in which only http(s) URLs and `[text](URL)` become links.

import type { ComponentChild, JSX } from "preact";

/** Brackets belong to a URL only in pairs, so that it can stand in parentheses. */
const ADDRESS = String.raw`https?://(?:[^\s<>"“”„«»，。、（）()[\]]|\([^\s()]*\)|\[[^\s[\]]*\])+`;
/** Punctuation at the end of a bare URL belongs to the sentence. */
const LINK = new RegExp(String.raw`\[([^[\]\n]+)\]\((${ADDRESS})\)|\b${ADDRESS}(?<![.,;:!?'‘’…*])`, "gi");

export function LinkedText({ text }: { text: string }): JSX.Element {
    const parts: ComponentChild[] = [];
    let end = 0;
    for (const match of text.matchAll(LINK)) {
        const [source, label = source, url = source] = match;
        parts.push(
            text.slice(end, match.index),
            // A new tab keeps this page open for the buyer's turn.
            <a href={url} target="_blank" rel="noreferrer">
                {label}
            </a>,
        );
        end = match.index + source.length;
    }
    return <p class="description">{[...parts, text.slice(end)]}</p>;
}
