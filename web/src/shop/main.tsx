// The hosted sale page, /shop/{group}. It selects the step from the state of the sale and of the buyer.

import "../shared/base.css";
import "./shop.css";
import "./steps.css";
import "./summary.css";

import { type JSX, render } from "preact";
import { useEffect, useMemo } from "preact/hooks";
import { Button } from "../shared/controls";
import { Account, History } from "./account";
import { Buyer } from "./buyer";
import { Captcha, isChallenged } from "./captcha";
import { signInProblem, testIdentity, tokenIdentity, watchIdentity } from "./identity";
import { SignInLink, Step } from "./parts";
import { type Item, sale } from "./sale";
import { selection } from "./selection";
import { Checkout, Outcome } from "./steps/checkout";
import { Choose } from "./steps/choose";
import { Draw } from "./steps/draw";
import { Queue } from "./steps/queue";
import { Brand, Order, Product } from "./summary";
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
    useEffect(() => {
        if (buyer?.isLoaded) buyer.refresh();
    }, [buyer, mode]);
    const waitlisted = buyer?.waitlists.get(selection.item(buyer)?.id ?? "");
    const isWaiting = [buyer?.place, buyer?.entry, waitlisted].some(
        (turn) => turn?.status === "waiting" || turn?.status === "entered",
    );
    useEffect(() => {
        // The end of a wait can mean that the stock or the mode has changed.
        if (sale.isWaiting && !isWaiting) sale.poller.wake();
        sale.isWaiting = isWaiting;
    }, [isWaiting]);
    return buyer;
}

function Skeleton(): JSX.Element {
    return (
        <div class="stack loading" role="img" aria-label="Loading">
            <div class="skeleton" />
            <div class="skeleton" />
            <div class="skeleton tall" />
        </div>
    );
}

/** The step of a buyer who has no reservation to look at. */
function Browse({ buyer, item }: { buyer: Buyer | null; item: Item | undefined }): JSX.Element {
    if (!buyer && signInProblem) {
        const cause =
            signInProblem === "expired" ? "Your session has expired." : "We could not verify your sign-in.";
        return (
            <Step
                icon="lock"
                title="Sign in again"
                lead={`${cause} Any place or reservation that you have is kept while you sign in.`}
            >
                <SignInLink>Sign in</SignInLink>
            </Step>
        );
    }
    if (buyer?.pending && buyer.busy !== "continue") {
        return (
            <Step
                icon="spinner"
                title="Checking your order"
                lead="This can take a moment. Your order will not be placed twice."
            />
        );
    }
    if (!item) return <Step icon="info" title="The sale has ended" lead="Thank you for your interest." />;
    if (sale.mode === "queue") return <Queue buyer={buyer} item={item} />;
    if (sale.mode === "draw" && sale.draw) return <Draw buyer={buyer} item={item} draw={sale.draw} />;
    return <Choose buyer={buyer} item={item} />;
}

function Unavailable({ canSignIn }: { canSignIn: boolean }): JSX.Element {
    return (
        <main class="unavailable">
            <h1 class="visually-hidden">Sale</h1>
            {sale.isMissing ? (
                <Step
                    icon="bag"
                    title="We can’t find this sale"
                    lead="It may have ended, or the link may be incomplete. Check the link, or return to the shop."
                >
                    {canSignIn && <SignInLink>Sign in to see your order</SignInLink>}
                </Step>
            ) : sale.poller.backoff.isBusy ? (
                <Step
                    icon="people"
                    title="The sale is very busy"
                    lead="This page keeps trying, so there is no need to reload it. You keep any place that you have."
                />
            ) : (
                <Step
                    icon="info"
                    title="We can’t load this sale"
                    lead="Check your connection. This page keeps trying, and you keep any place that you have."
                >
                    <Button onClick={() => sale.poller.wake()}>Try again now</Button>
                </Step>
            )}
        </main>
    );
}

function App(): JSX.Element {
    useUpdates();
    const buyer = useBuyer();
    const failing = [sale.poller.backoff, buyer?.poller.backoff, buyer?.backoff].find(
        (backoff) => backoff && backoff.failures >= FAILURES_TO_REPORT,
    );
    const reservation = buyer?.current;
    const cannotLoad = !sale.page && (failing || sale.poller.backoff.isBusy);
    const mayHaveOrder = buyer && (!buyer.isLoaded || !!reservation || buyer.orders.length > 0);
    if (sale.isMissing ? !mayHaveOrder : cannotLoad)
        return <Unavailable canSignIn={!buyer && !!sale.page?.shop.login_url} />;

    const isLoaded = sale.page && (!buyer || buyer.isLoaded);
    const item = isLoaded ? selection.item(buyer) : undefined;
    const Current = reservation?.status === "held" || reservation?.status === "paying" ? Checkout : Outcome;
    return (
        <>
            <main class="sale" inert={isChallenged()}>
                <div class="summary">
                    {sale.page && <Brand />}
                    {reservation ? (
                        <Order buyer={buyer} reservation={reservation} />
                    ) : (
                        item && <Product item={item} />
                    )}
                    {!isLoaded && <Skeleton />}
                </div>
                <div class="steps">
                    {!isLoaded ? (
                        <Skeleton />
                    ) : buyer && reservation ? (
                        <Current key={reservation.id} buyer={buyer} reservation={reservation} />
                    ) : (
                        <Browse buyer={buyer} item={item} />
                    )}
                    {buyer && !reservation && <History buyer={buyer} shownId={item?.id} />}
                    {buyer && <Account buyer={buyer} />}
                </div>
            </main>
            <div class="connection" role="status">
                {failing && (
                    <p>
                        <span class="spinner" />
                        {failing.isBusy ? "The sale is very busy." : "Reconnecting."} Your progress is saved.
                    </p>
                )}
            </div>
            <Captcha />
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

ignoreRepeatedClicks();
watchIdentity();
sale.start();
render(<App />, document.getElementById("app") ?? document.body);
