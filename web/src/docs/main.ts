// The API reference: RapiDoc, showing this listener's OpenAPI document.

import "rapidoc";
import "./docs.css";

const DOCUMENT_URL = "/openapi.json";

const OPTIONS = {
    "render-style": "focused",
    "color-scheme": "light",
    theme: "indigo",
    radius: "md",
    "show-header": "false",
    "allow-advanced-search": "false",
    "allow-server-selection": "false",
    "info-description-headings-in-navbar": "true",
    "show-method-in-nav-bar": "as-colored-text",
    "nav-item-overflow": "wrap",
    "nav-item-spacing": "compact",
    "show-curl-before-try": "true",
    "schema-style": "table",
    "schema-description-expanded": "true",
    "scroll-behavior": "auto",
};

type Parameter = { required?: boolean; "x-fill-example"?: "no" };
type OpenApi = {
    paths: Record<string, Record<string, { parameters?: Parameter[] }>>;
    components: { securitySchemes: Record<string, unknown> };
};

/** The part of Lit's API that RapiDoc's elements inherit. */
type LitElement = HTMLElement & {
    addController(controller: { hostConnected(): void; hostUpdated(): void }): void;
};
type LitClass = CustomElementConstructor & { addInitializer(run: (element: LitElement) => void): void };

/** Drops regular expressions, which are written for validators and crowd out the descriptions. */
function withoutPatterns(key: string, value: unknown) {
    return key === "pattern" && typeof value === "string" ? undefined : value;
}

/** Adapts the document to the viewer. */
function prepare(api: OpenApi): OpenApi {
    const paths = Object.entries(api.paths);
    const parameters = paths.flatMap(([, item]) => Object.values(item).flatMap((op) => op.parameters ?? []));
    // A request would otherwise be sent with the example of every filter and precondition.
    for (const parameter of parameters) if (!parameter.required) parameter["x-fill-example"] = "no";
    // Readers enter their token in the first form.
    const { token, ...otherSchemes } = api.components.securitySchemes;
    api.components.securitySchemes = { token, ...otherSchemes };
    // Paths are in alphabetical order, which would put the rarely used routes of groups first.
    const rank = (path: string) => Number(path.startsWith("/v1/groups/"));
    return { ...api, paths: Object.fromEntries(paths.sort(([a], [b]) => rank(a) - rank(b))) };
}

/** Names the controls that the viewer leaves unlabelled, and lets the keyboard scroll its code blocks. */
function makeAccessible(root: ShadowRoot) {
    for (const field of root.querySelectorAll<HTMLElement>("[data-pname]"))
        field.ariaLabel = field.dataset.pname!;
    for (const body of root.querySelectorAll("textarea:not([data-pname])")) body.ariaLabel = "Request body";
    for (const block of root.querySelectorAll("pre")) block.tabIndex = 0;
    root.getElementById("nav-bar-btn")?.setAttribute("aria-label", "Menu");
}

/** Applies the page's stylesheet and `makeAccessible` inside the shadow roots of the viewer's elements. */
function extendViewer() {
    const rules = [
        ...(document.querySelector<HTMLLinkElement>("link[rel=stylesheet]")?.sheet?.cssRules ?? []),
    ];
    const styles = new CSSStyleSheet();
    styles.replaceSync(rules.map((rule) => rule.cssText).join(""));
    for (const tag of ["rapi-doc", "api-request", "api-response"]) {
        (customElements.get(tag) as LitClass).addInitializer((host) =>
            host.addController({
                hostConnected: () => host.shadowRoot!.adoptedStyleSheets.push(styles),
                hostUpdated: () => makeAccessible(host.shadowRoot!),
            }),
        );
    }
}

function element<Tag extends keyof HTMLElementTagNameMap>(
    tag: Tag,
    attributes: Record<string, string>,
    ...children: (Node | string)[]
) {
    const created = document.createElement(tag);
    for (const [name, value] of Object.entries(attributes)) created.setAttribute(name, value);
    created.append(...children);
    return created;
}

function header() {
    const icon = document.querySelector<HTMLLinkElement>("link[rel=icon]")?.href ?? "";
    return element(
        "header",
        { class: "site" },
        element("a", { class: "brand", href: "/" }, element("img", { src: icon, alt: "" }), "flashsale"),
        element("a", { href: "/problems" }, "Error codes"),
        element("a", { href: DOCUMENT_URL }, "OpenAPI"),
    );
}

async function show(app: HTMLElement) {
    const status = element("p", { class: "status", role: "status" }, "Loading the API reference…");
    app.append(header(), status);
    try {
        const response = await fetch(DOCUMENT_URL);
        if (!response.ok) throw new Error(`status ${response.status}`);
        const api = prepare(JSON.parse(await response.text(), withoutPatterns) as OpenApi);
        const viewer = element("rapi-doc", OPTIONS);
        status.replaceWith(viewer);
        viewer.loadSpec(api);
    } catch (error) {
        const cause = error instanceof Error ? error.message : String(error);
        status.textContent = `Could not load ${DOCUMENT_URL} (${cause}). Reload the page to try again.`;
    }
}

extendViewer();
void show(document.getElementById("app")!);
