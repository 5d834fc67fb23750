import type { JSX } from "preact";
import type { Route } from "../kit";
import { CodesPage } from "./codes";
import { GroupPage } from "./group";
import { ImportPage } from "./import";
import { ProductList } from "./list";
import { ProductPage } from "./product";
import "./products.css";

export function ProductsSection({ route }: { route: Route }): JSX.Element {
    const [page, id] = route.path;
    if (page === "groups" && id) return <GroupPage key={id} group={id} />;
    if (page === "codes" && id) return <CodesPage key={id} group={id} />;
    if (page === "import") return <ImportPage />;
    if (page === "items" && id) return <ProductPage key={id} id={id} />;
    return <ProductList search={route.query.get("q")?.trim() ?? ""} isCreating={page === "create"} />;
}
