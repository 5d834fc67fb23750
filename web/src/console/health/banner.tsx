// What every page shows first when something is wrong with the cluster.

import type { JSX } from "preact";
import type { ClusterProblem } from "@flashsale/client";
import { Notice } from "../../shared/controls";
import { href } from "../kit";
import { OtherConsoles } from "./other-consoles";
import { useHealth } from "./poll";
import { findSilentFaults, type Problem, sentence } from "./problem";

export function Banner({ section }: { section: string }): JSX.Element | null {
    const { load, problem } = useHealth();
    const status = load.data;
    const hasDetails = !!status && !load.error && section !== "cluster";
    const sharing = status?.nodes.filter((node) => node.shared_address) ?? [];
    const faults = status && !load.error ? findSilentFaults(status) : [];
    if (!problem && !status?.open_buyers_exposed && !status?.paused && !sharing.length && !faults.length)
        return null;
    return (
        <section class="banner stack" aria-label="Cluster status">
            {problem && <ProblemNotice key={problem.tone} problem={problem} hasDetails={hasDetails} />}
            <FindingNotices findings={faults} />
            {status?.open_buyers_exposed && (
                <Notice tone="danger">
                    <strong>Anyone can read any buyer's name and address.</strong> Buyers are not
                    authenticated, and other machines can reach this cluster. Set <code>auth.buyers</code> to{" "}
                    <code>"jwt"</code> or <code>"service"</code>.
                </Notice>
            )}
            {sharing[0] && (
                <Notice tone="warning">
                    <p class="title">
                        Buyers share an address on {sharing.length === 1 ? "node" : "nodes"}{" "}
                        {sharing.map((node) => node.id).join(", ")}
                    </p>
                    <p>{sharing[0].shared_address}.</p>
                    <p>
                        <b>What to do:</b> If that address is a proxy or your backend, a sale will refuse most
                        buyers. Correct the settings as in <code>docs/operate/edge.md</code>, under “Shared
                        addresses”.
                    </p>
                </Notice>
            )}
            {/* Products keep their own status while the cluster is paused. */}
            {status?.paused && (
                <Notice tone="warning">
                    Sales and payments are paused after a restore. Run <code>flashsale reconcile</code>,
                    correct the stock, then run <code>flashsale cluster resume</code>.
                </Notice>
            )}
        </section>
    );
}

export function FindingNotices({ findings }: { findings: ClusterProblem[] }): JSX.Element {
    return (
        <>
            {findings.map(({ code, nodes, severity, cause, remedy, runbook }) => (
                <Notice key={`${code} ${nodes.join()}`} tone={severity === "info" ? "info" : "warning"}>
                    <p>{sentence(cause)}</p>
                    <p>
                        <b>What to do:</b> {sentence(remedy)}{" "}
                        {runbook && (
                            <>
                                See <code>{runbook}</code>.
                            </>
                        )}
                    </p>
                </Notice>
            ))}
        </>
    );
}

function ProblemNotice({ problem, hasDetails }: { problem: Problem; hasDetails: boolean }): JSX.Element {
    const { tone, title, facts, advice, mayBeCutOff } = problem;
    return (
        <Notice tone={tone}>
            <p class="title">{title}</p>
            {facts.map((fact) => (
                <p key={fact}>{fact}</p>
            ))}
            <p>
                <b>What to do:</b> {advice} {hasDetails && <a href={href(["cluster"])}>View the cluster</a>}
            </p>
            {mayBeCutOff && <OtherConsoles />}
        </Notice>
    );
}
