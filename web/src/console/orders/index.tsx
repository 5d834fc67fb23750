import type { JSX } from "preact";
import type { Route } from "../kit";
import { readFilter } from "./filter";
import { OrderList } from "./list";
import { OrderPage } from "./order";
import "./orders.css";

export function OrdersSection({ route }: { route: Route }): JSX.Element {
    const [id] = route.path;
    return id ? <OrderPage key={id} id={id} /> : <OrderList filter={readFilter(route.query)} />;
}
