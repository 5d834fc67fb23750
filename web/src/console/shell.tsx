// The navigation, and the page that the route selects.

import type { JSX } from "preact";
import { useEffect, useErrorBoundary, useRef, useState } from "preact/hooks";
import icon from "../icon.svg";
import { Badge, Button } from "../shared/controls";
import { count, label } from "../shared/format";
import { ActivityPage } from "./activity";
import { AlarmsSection, alarmTotal } from "./alarms";
import { lastAudit } from "./audit";
import { ClusterPage } from "./cluster";
import { GatesSection } from "./gates";
import { Banner } from "./health/banner";
import { HealthContext, useHealthPoll } from "./health/poll";
import { BrandPage } from "./images/brand";
import {
    client,
    Empty,
    errorMessage,
    FormDialog,
    FreshnessContext,
    href,
    PageHeader,
    type Route,
    sessionStore,
    Toasts,
    useRoute,
    useSession,
    useSubmission,
} from "./kit";
import { LivePage } from "./live";
import { type Feed, forgetFeed, useFeed } from "./live/feed";
import { OrdersSection } from "./orders";
import { isAboutSale, ProductsSection } from "./products";
import { SalesSection } from "./sales";
import { StaffPage } from "./staff";

/** The first path segment of each section, and the path of its 16 px icon. */
const SECTIONS = {
    live: "M1 8.5h3L6 3l4 10 2-4.5h3",
    sales: "M2 2h5.5l7 7L9 14.5l-7-7zM5 5h.5",
    products: "M8 1.5 14 4.5v7L8 14.5 2 11.5v-7zM2 4.5l6 3 6-3M8 7.5v7",
    orders: "M3 1.5h10v13l-2.5-1.5L8 14.5 5.5 13 3 14.5zM6 5.5h4M6 8.5h4",
    gates: "M3 14.5V7a5 5 0 0 1 10 0v7.5M8 2v12.5M1.5 14.5h13",
    alarms: "M2.5 11.5 4 9.5V6a4 4 0 0 1 8 0v3.5l1.5 2zM6.5 14h3",
    activity: "M8 4.5V8l2.5 1.5M14.5 8a6.5 6.5 0 1 1-13 0 6.5 6.5 0 0 1 13 0",
    brand: "M2 2.5h12v11H2zM2 11l3.5-3.5 5 6M9 11l2-2 3 3M10.5 5.5h.5",
    staff: "M11 4.5a3 3 0 1 1-6 0 3 3 0 0 1 6 0M2.5 14.5a5.5 4.5 0 0 1 11 0",
    cluster: "M2 2h12v5H2zM2 9h12v5H2zM4.5 4.5H5M4.5 11.5H5",
};

export function Shell(): JSX.Element {
    const { path, query } = useRoute();
    const home = useSession().role === "stock" ? "products" : "live";
    const [section = home, ...rest] = path;
    const feed = useFeed(section === "live" ? (query.get("group") ?? "") : undefined);
    const health = useHealthPoll();
    // The cluster page shows the status itself, which is current also during an outage.
    const freshness = section === "cluster" ? "current" : health.freshness;

    // A new page starts at the top, also for the keyboard and screen readers.
    const main = useRef<HTMLElement>(null);
    const page = href([section, ...rest]);
    useEffect(() => {
        scrollTo(0, 0);
        if (!main.current?.contains(document.activeElement)) main.current?.focus({ preventScroll: true });
    }, [page]);

    return (
        <div class="shell">
            <Sidebar
                section={section === "products" && isAboutSale(rest) ? "sales" : section}
                feed={feed}
                isTestMode={!!health.load.data?.test_mode}
            />
            <main ref={main} class="stack" tabIndex={-1}>
                <HealthContext.Provider value={health}>
                    <FreshnessContext.Provider value={freshness}>
                        <Banner section={section} />
                        <Page key={section} section={section} route={{ path: rest, query }} feed={feed} />
                    </FreshnessContext.Provider>
                </HealthContext.Provider>
            </main>
            <Toasts />
        </div>
    );
}

function Page({ section, route, feed }: { section: string; route: Route; feed: Feed }): JSX.Element {
    const [crash] = useErrorBoundary(reportError) as [unknown, unknown];
    if (crash) {
        return (
            <Empty
                title="This page failed"
                action={<Button onClick={() => location.reload()}>Reload</Button>}
            >
                {errorMessage(crash)}
            </Empty>
        );
    }
    switch (section) {
        case "live":
            return <LivePage feed={feed} />;
        case "sales":
            return <SalesSection route={route} />;
        case "products":
            return <ProductsSection route={route} />;
        case "orders":
            return <OrdersSection route={route} />;
        case "gates":
            return <GatesSection route={route} />;
        case "alarms":
            return <AlarmsSection route={route} feed={feed} />;
        case "activity":
            return <ActivityPage query={route.query} />;
        case "brand":
            return <BrandPage />;
        case "staff":
            return <StaffPage />;
        case "cluster":
            return <ClusterPage />;
        default:
            return (
                <>
                    <PageHeader title="Page not found" />
                    <Empty title="The console has no page at this address">
                        Choose a page from the navigation.
                    </Empty>
                </>
            );
    }
}

type SidebarProps = { section: string; feed: Feed; isTestMode: boolean };

function Sidebar({ section, feed, isTestMode }: SidebarProps): JSX.Element {
    const { cluster, canEdit, role } = useSession();
    const canOpen = (name: string): boolean =>
        role === "stock" ? name === "products" : canEdit || name !== "staff";
    const sections = Object.entries(SECTIONS).filter(([name]) => canOpen(name));
    const alarms = feed.latest ? alarmTotal(feed.latest.alarms) : 0;
    return (
        <header class="sidebar">
            <div class="brand">
                <img src={icon} alt="" />
                <div>
                    flashsale
                    <small title={cluster}>{cluster}</small>
                    {isTestMode && <Badge tone="warning">Test mode</Badge>}
                </div>
            </div>
            <nav aria-label="Console">
                {sections.map(([name, shape]) => (
                    <a
                        key={name}
                        href={href([name], name === "live" ? { group: feed.group } : {})}
                        aria-current={name === section ? "page" : undefined}
                    >
                        <svg viewBox="0 0 16 16" aria-hidden="true">
                            <path d={shape} />
                        </svg>
                        {label(name)}{" "}
                        {name === "alarms" && alarms > 0 && <Badge tone="danger">{count(alarms)}</Badge>}
                    </a>
                ))}
            </nav>
            <Account />
        </header>
    );
}

function Account(): JSX.Element {
    const { name, role, canSupport, canCount } = useSession();
    const { busy, run } = useSubmission();
    const [hasFailed, setFailed] = useState(false);
    return (
        <div class="account">
            <div title={`Signed in as ${name}, with the ${role} role`}>
                <b>{name}</b>
                {canSupport || canCount ? (
                    <Badge>{label(role)}</Badge>
                ) : (
                    <Badge tone="warning">Read-only</Badge>
                )}
            </div>
            <Button variant="plain" busy={busy} onClick={async () => setFailed(!(await run(signOut)))}>
                Sign out
            </Button>
            {hasFailed && (
                <FormDialog
                    title="You are still signed in"
                    submitLabel="Try again"
                    onSubmit={signOut}
                    onClose={() => setFailed(false)}
                >
                    <p>
                        The cluster did not confirm that this session has ended, so it may still work. Try
                        again before you leave this computer.
                    </p>
                </FormDialog>
            )}
        </div>
    );
}

async function signOut(): Promise<void> {
    await client.session.delete({ maxRetries: 1 });
    sessionStore.set("signed_out");
    forgetFeed();
    lastAudit.set({ running: false });
}
