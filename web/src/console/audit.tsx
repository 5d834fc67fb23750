// The audit. It recounts every order on every replica, so the console never polls it and keeps the last result.

import type { AuditReport } from "@flashsale/client";
import type { JSX } from "preact";
import { Button, Notice } from "../shared/controls";
import { count, dateTime, money } from "../shared/format";
import { checkSession, client, Details, errorMessage, href, Section, Skeleton, Store, useStore } from "./kit";

const LISTED_VIOLATIONS = 100;

type Audit = { running: boolean; result?: { report: AuditReport; time: number }; error?: unknown };

export const lastAudit = new Store<Audit>({ running: false });

export async function runAudit(): Promise<void> {
    const { running, result } = lastAudit.value;
    if (running) return;
    lastAudit.set({ running: true, result });
    try {
        const report = await client.cluster.audit({}, { maxRetries: 0 });
        lastAudit.set({ running: false, result: { report, time: Date.now() } });
    } catch (error) {
        checkSession(error);
        lastAudit.set({ running: false, result, error });
    }
}

/** Returns a phrase such as "node 2" or "nodes 2 and 3". */
export function nodeNames(ids: number[]): string {
    return `${ids.length === 1 ? "node" : "nodes"} ${new Intl.ListFormat("en").format(ids.map(String))}`;
}

export function AuditSection(): JSX.Element {
    const { running, result, error } = useStore(lastAudit);
    return (
        <Section
            title="Audit"
            description="Recounts all reservations, orders and payments, and compares the replicas."
            actions={
                <Button busy={running} onClick={runAudit}>
                    Run audit
                </Button>
            }
        >
            {!!error && <Notice tone="danger">The audit did not finish. {errorMessage(error)}</Notice>}
            {running ? (
                <Skeleton rows={3} />
            ) : result ? (
                <Report {...result} />
            ) : (
                <p class="muted">
                    An audit can take up to a minute, and adds load to every node while it runs.
                </p>
            )}
        </Section>
    );
}

function Report({ report, time }: { report: AuditReport; time: number }): JSX.Element {
    const { ok, violations, reached, not_reached, products, payments, repaired_files, files_not_checked } =
        report;
    const alarms = Object.values(payments.alarms).reduce((total, value) => total + value, 0);
    const captured = payments.takings.map(({ captured, currency }) => money(captured, currency));
    return (
        <>
            {ok ? (
                <Notice tone={not_reached.length ? "warning" : "success"}>
                    <b>The audit passed.</b>{" "}
                    {not_reached.length
                        ? `It could not check ${nodeNames(not_reached)}.`
                        : "Stock, orders and payments agree on every replica."}
                </Notice>
            ) : (
                <Notice tone="danger">
                    <b>The audit failed.</b>{" "}
                    {not_reached.length > 0 && `It could not check ${nodeNames(not_reached)}. `}
                    Keep this result and the nodes' logs, and see “Recovery” in the operations guide.
                    <ul>
                        {violations.slice(0, LISTED_VIOLATIONS).map((violation) => (
                            <li key={violation}>{violation}</li>
                        ))}
                        {violations.length > LISTED_VIOLATIONS && (
                            <li>
                                <code>flashsale audit</code> lists all {count(violations.length)} violations.
                            </li>
                        )}
                    </ul>
                </Notice>
            )}
            {repaired_files.length > 0 && (
                <Notice tone="warning">
                    These damaged files were replaced. Check the disks.
                    <ul>
                        {repaired_files.map((file, index) => (
                            <li key={index}>{file}</li>
                        ))}
                    </ul>
                </Notice>
            )}
            <Details
                items={[
                    ["Finished", dateTime(time)],
                    ["Nodes checked", reached.join(", ")],
                    files_not_checked.length > 0 && ["Files not checked yet", nodeNames(files_not_checked)],
                    ["Products", count(new Set(products.map(({ product_id }) => product_id)).size)],
                    ["Captured payments", count(payments.orders.captured)],
                    captured.length > 0 && ["Captured amount", new Intl.ListFormat("en").format(captured)],
                    ["Payment alarms", alarms ? <a href={href(["alarms"])}>{count(alarms)} open</a> : "None"],
                ]}
            />
        </>
    );
}
