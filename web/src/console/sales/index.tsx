import type { JSX } from "preact";
import type { Route } from "../kit";
import { SaleList } from "./list";
import { NewSalePage } from "./new-sale";
import "./sales.css";

export function SalesSection({ route }: { route: Route }): JSX.Element {
    return route.path[0] === "new" ? <NewSalePage /> : <SaleList query={route.query} />;
}
