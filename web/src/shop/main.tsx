// The hosted sale page, /shop/{group}, and the front page. It selects the step from the state of the sale and of the buyer.

import "../shared/base.css";
import "./shop.css";
import "./steps.css";
import "./summary.css";
import "./phone.css";
import "./shortcut.css";

import { type JSX, render } from "preact";
import { useEffect, useLayoutEffect, useMemo, useRef } from "preact/hooks";
import { Badge, Button, Notice } from "../shared/controls";
import { Account, History } from "./account";
import { basket } from "./basket";
import { Brand, Legal } from "./brand";
import { Buyer } from "./buyer";
import { Captcha, isChallenged } from "./captcha";
import { CodeEntry } from "./code-entry";
import { signInLink, signInProblem, testIdentity, tokenIdentity, watchIdentity } from "./identity";
import { openLinkedOrder } from "./linked-choice";
import { t } from "./messages";
import { isReturningFromProvider, renewInBackground, returnFromProvider } from "./openid";
import { Step } from "./parts";
import { FrontPage } from "./front-page";
import { follow } from "./queue-place";
import { sale } from "./sale";
import { type Selected, selection } from "./selection";
import { Shortcut } from "./shortcut";
import { canSignIn, FinishSignIn, ReturningBuyer, SignIn } from "./sign-in";
import { Checkout, Outcome } from "./steps/checkout";
import { Choose } from "./steps/choose";
import { Draw } from "./steps/draw";
import { OrderDetails } from "./steps/order";
import { Queue } from "./steps/queue";
import { Order, Product } from "./summary";
import { useUpdates } from "./updates";

/** One failed poll is usual during a failover, and not worth a message. */
const FAILURES_TO_REPORT = 2;

function useBuyer(): Buyer | null {
    const kind = sale.page?.identity;
    const identity = kind === "jwt" ? tokenIdentity() : kind === "test" ? testIdentity() : null;
    // eslint-disable-next-line react-hooks/exhaustive-deps -- A renewed token keeps the buyer's state.
    const buyer = useMemo(() => identity && new Buyer(identity), [identity?.id]);
    if (buyer && identity) buyer.identity = identity;
    useEffect(() => () => buyer?.close(), [buyer]);

    const { mode } = sale;
    // Another round can be another draw, without the buyer's entry.
    const round = sale.draw?.round;
    // A deferred effect could run after a new buyer's first read, and repeat it.
    useLayoutEffect(() => {
        if (buyer?.isLoaded) buyer.refresh();
    }, [buyer, mode, round]);
    const isFar = !!follow(buyer?.place ?? null);
    const wasFar = useRef(false);
    useEffect(() => {
        if (wasFar.current && !isFar) buyer?.poller.wake();
        wasFar.current = isFar;
    }, [buyer, isFar]);
    const waitlisted = buyer?.waitlists.get(selection.item(buyer)?.id ?? "");
    const isWaiting = [buyer?.place, buyer?.entry, waitlisted].some(
        (turn) => turn?.status === "waiting" || turn?.status === "entered",
    );
    const hasTurn = buyer?.place?.status === "admitted";
    useEffect(() => {
        // The end of a wait can mean that the stock or the mode has changed.
        if ((sale.isWaiting && !isWaiting) || (hasTurn && !sale.hasTurn)) sale.expectChange();
        Object.assign(sale, { isWaiting, hasTurn });
    }, [isWaiting, hasTurn]);
    return buyer;
}

function Skeleton(): JSX.Element {
    return (
        <div class="stack loading" role="img" aria-label={t("page.loading")}>
            <div class="skeleton" />
            <div class="skeleton" />
            <div class="skeleton tall" />
        </div>
    );
}

/** The step of a buyer who has no reservation to look at. */
function Browse({ buyer, item }: { buyer: Buyer | null; item: Selected | undefined }): JSX.Element {
    if (!buyer && signInProblem) {
        return (
            <Step icon="lock" title={t("sign_in.again")} lead={t(`sign_in.${signInProblem}`)}>
                <SignIn label="sign_in.button" />
            </Step>
        );
    }
    if (buyer?.pending && buyer.busy !== "continue") {
        return <Step icon="spinner" title={t("choose.checking.title")} lead={t("choose.checking.lead")} />;
    }
    if (sale.isCancelled)
        return <Step icon="info" title={t("page.cancelled.title")} lead={t("page.cancelled.lead")} />;
    if (!item && sale.hasCodes && sale.page?.products.length === 0)
        return <Step icon="lock" title={t("code.needed.title")} lead={t("code.needed.lead")} />;
    if (!item) return <Step icon="info" title={t("choose.ended.title")} lead={t("choose.ended.lead")} />;
    // A turn runs out also while the buyer looks at something that needs none.
    const hasTurn = sale.mode === "queue" && buyer?.place?.status === "admitted";
    if (hasTurn || sale.needsTurn([item, ...basket.items])) return <Queue buyer={buyer} item={item} />;
    if (sale.mode === "draw" && sale.draw) return <Draw buyer={buyer} item={item} draw={sale.draw} />;
    return <Choose buyer={buyer} item={item} />;
}

function Unavailable({ buyer }: { buyer: Buyer | null }): JSX.Element {
    const reason = sale.isCancelled ? "cancelled" : "missing";
    const { cause } = sale.poller.backoff;
    return (
        <main class="unavailable">
            {sale.isCancelled && <Brand />}
            <h1 class="visually-hidden">{t("page.sale")}</h1>
            {sale.isMissing ? (
                <Step icon="bag" title={t(`page.${reason}.title`)} lead={t(`page.${reason}.lead`)}>
                    {!buyer && canSignIn() && <SignIn label="sign_in.to_see_order" />}
                    {buyer && <Account identity={buyer.identity} />}
                </Step>
            ) : cause !== "offline" ? (
                <Step
                    icon={cause === "busy" ? "people" : "clock"}
                    title={t(`page.${cause}.title`)}
                    lead={t("page.busy.lead")}
                />
            ) : (
                <Step icon="info" title={t("page.offline.title")} lead={t("page.offline.lead")}>
                    <Button onClick={() => sale.poller.wake()}>{t("page.retry")}</Button>
                </Step>
            )}
            <Legal />
        </main>
    );
}

function App(): JSX.Element {
    useUpdates();
    const buyer = useBuyer();
    const failing = [sale.poller.backoff, buyer?.poller.backoff, buyer?.backoff].find(
        (backoff) => backoff && backoff.failures >= FAILURES_TO_REPORT,
    );
    if (sale.frontPage) return <FrontPage page={sale.frontPage} />;

    if (buyer) openLinkedOrder(buyer.orders);
    const { orderId } = selection;
    const order = buyer?.orders.find(({ id }) => id === orderId);
    const reservation = orderId ? null : buyer?.current;
    const cannotLoad = !sale.page && (failing || sale.poller.backoff.cause !== "offline");
    const mayHaveOrder =
        (sale.page && (orderId ?? signInLink)) ||
        (buyer && (!buyer.isLoaded || !!reservation || buyer.orders.length > 0));
    if (sale.isMissing ? !mayHaveOrder : cannotLoad) return <Unavailable buyer={buyer} />;

    const isLoaded = sale.page && (!buyer || buyer.isLoaded);
    const item = isLoaded ? selection.item(buyer) : undefined;
    const Current = reservation?.status === "held" || reservation?.status === "paying" ? Checkout : Outcome;
    return (
        <>
            <main class="sale" inert={isChallenged()}>
                <div class="summary">
                    {sale.page && (
                        <Brand>
                            {sale.page.test_mode && <Badge tone="warning">{t("page.test_mode")}</Badge>}
                        </Brand>
                    )}
                    {reservation ? (
                        <Order
                            purchase={buyer?.order?.exchanges ? buyer.order : reservation}
                            order={buyer?.order}
                            isPaid={
                                reservation.status === "paid" &&
                                !buyer?.uncapturedId &&
                                buyer?.order?.status !== "cancelled"
                            }
                        />
                    ) : order ? (
                        <Order
                            purchase={order}
                            order={order}
                            isPaid={order.capture === "captured" || order.capture === "external"}
                        />
                    ) : item ? (
                        <Product item={item} />
                    ) : (
                        isLoaded && <h1>{sale.settings?.title ?? t("page.sale")}</h1>
                    )}
                    {!isLoaded && <Skeleton />}
                </div>
                <div class="steps" id="steps">
                    {sale.isCancelled && (orderId ?? reservation) && (
                        <Notice tone="warning">{t("page.cancelled.title")}</Notice>
                    )}
                    {!isLoaded ? (
                        <Skeleton />
                    ) : signInLink ? (
                        <FinishSignIn link={signInLink} />
                    ) : orderId ? (
                        <OrderDetails buyer={buyer} order={order} />
                    ) : buyer && reservation ? (
                        <Current key={reservation.id} buyer={buyer} reservation={reservation} />
                    ) : (
                        <>
                            <Browse buyer={buyer} item={item} />
                            {!sale.isMissing && <CodeEntry item={item} />}
                        </>
                    )}
                    {buyer && !reservation && !order && <History buyer={buyer} shownId={item?.id} />}
                    {buyer ? (
                        <Account identity={buyer.identity} />
                    ) : (
                        isLoaded && !signInLink && <ReturningBuyer />
                    )}
                    <Legal />
                </div>
                {!reservation && !orderId && <Shortcut />}
            </main>
            <div class="connection" role="status">
                {failing && (
                    <p>
                        <span class="spinner" />
                        {t(`page.saved_${failing.cause}`)}
                    </p>
                )}
            </div>
            <Captcha config={sale.page?.captcha} />
        </>
    );
}

/** The second click of a double click on a button would land on the next step, which can have "Pay" there. */
function ignoreRepeatedClicks(): void {
    let startedOnButton = false;
    const listener = (event: MouseEvent) => {
        if (event.detail < 2) {
            startedOnButton = (event.target as Element).closest(".button") !== null;
        } else if (startedOnButton) {
            event.preventDefault();
            event.stopPropagation();
        }
    };
    addEventListener("mousedown", listener, true);
    addEventListener("click", listener, true);
}

const root = document.getElementById("app") ?? document.body;
if (isReturningFromProvider()) {
    render(
        <main class="unavailable">
            <Skeleton />
        </main>,
        root,
    );
    void returnFromProvider();
} else {
    ignoreRepeatedClicks();
    sale.start();
    watchIdentity();
    renewInBackground();
    render(<App />, root);
}
