// Whether the page has one column. The stylesheets use the same width.

import { notify } from "./updates";

const query = matchMedia("(width < 900px)");
query.addEventListener("change", notify);

export function isPhone(): boolean {
    return query.matches;
}
