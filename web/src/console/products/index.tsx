import type { JSX } from "preact";
import { PhotosPage } from "../images/photos";
import type { Route } from "../kit";
import { SalePage } from "../sales/page";
import { CancellationPage } from "./cancellation";
import { CodesPage } from "./codes";
import { EntriesPage } from "./entries";
import { ImportPage } from "./import";
import { ProductList } from "./list";
import { ProductPage } from "./product";
import { ReportPage } from "./report";
import "./products.css";

const SALE_PAGES = ["groups", "photos", "codes", "report", "cancellation", "queue", "draw"];

/** These pages belong to Sales in the navigation. Operators have bookmarked their addresses. */
export function isAboutSale([page = ""]: string[]): boolean {
    return SALE_PAGES.includes(page);
}

export function ProductsSection({ route }: { route: Route }): JSX.Element {
    const [page, id] = route.path;
    if (page === "groups" && id) return <SalePage key={id} group={id} />;
    if (page === "photos" && id) return <PhotosPage key={id} group={id} />;
    if (page === "codes" && id) return <CodesPage key={id} group={id} />;
    if (page === "report" && id) return <ReportPage key={id} group={id} />;
    if (page === "cancellation" && id) return <CancellationPage key={id} group={id} />;
    if ((page === "queue" || page === "waitlist" || page === "draw") && id)
        return <EntriesPage kind={page} id={id} />;
    if (page === "import") return <ImportPage />;
    if (page === "items" && id) return <ProductPage key={id} id={id} />;
    return <ProductList search={route.query.get("q")?.trim() ?? ""} isCreating={page === "create"} />;
}
