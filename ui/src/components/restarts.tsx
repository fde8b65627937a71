// The progress of restarts and rebalancings, which the leader carries out.
import "./restarts.css";
import { signal } from "@preact/signals";
import { useState } from "preact/hooks";
import { query, write } from "../api";
import { capitalize, formatCount, pluralize } from "../format";
import { refresh, useQuery } from "../live";
import type { Restart, RestartAnswer, RestartStep } from "../types";
import { Panel, Summary } from "./common";

const pollInterval = 3_000;
const maxSteps = 50; // that a panel lists

/** The restarts that this tab has started or seen in progress. Their results stay until they are dismissed. */
const followed = signal<string[]>([]);

/** Sends the request for a restart or a rebalancing, and shows its progress from then on. */
export async function startRestart(path: string, request: object): Promise<RestartAnswer> {
  const response = await write<RestartAnswer>(path, request);
  followed.value = [...followed.value, response.Restart!.ID];
  return response;
}

const stepsWith = (r: Restart, ...statuses: string[]) => (r.Steps ?? []).filter((s) => statuses.includes(s.Status));

const isOpen = (r: Restart) => r.Status === "running" || r.Status === "paused";

export const inProgress = (r: Restart) => isOpen(r) || stepsWith(r, "active").length > 0;

/** Returns the recent restarts and rebalancings of a namespace. They cause no events, so they are polled. */
export const useRestarts = (namespace: string): Restart[] =>
  useQuery<Restart[]>(query("v1/restarts", { namespace, stale: true }), pollInterval).data ?? [];

/** Shows the restarts of some jobs or, without jobs, the rebalancings. */
export function RestartProgress({ namespace, jobs }: { namespace: string; jobs?: string[] }) {
  const matches = (r: Restart) => (jobs ? !r.Rebalance && jobs.includes(r.JobID ?? "") : r.Rebalance);
  const all = useRestarts(namespace).filter(matches);

  const unknown = all.filter((r) => inProgress(r) && !followed.value.includes(r.ID));
  if (unknown.length > 0) followed.value = [...followed.value, ...unknown.map((r) => r.ID)];

  return (
    <>
      {all
        .filter((r) => followed.value.includes(r.ID))
        .map((r) => (
          <Progress key={r.ID} restart={r} />
        ))}
    </>
  );
}

function Progress({ restart: r }: { restart: Restart }) {
  const [error, setError] = useState("");
  const steer = (action: string) =>
    write(`v1/restart/${r.ID}/${action}`).then(refresh, (e: Error) => setError(`${capitalize(e.message)}.`));
  const dismiss = () => (followed.value = followed.value.filter((id) => id !== r.ID));

  const button = inProgress(r) ? (
    <button type="button" class="btn" disabled={!isOpen(r)} onClick={() => steer("cancel")}>
      Cancel remaining {r.Rebalance ? "moves" : "restarts"}
    </button>
  ) : (
    <button type="button" class="btn" onClick={dismiss}>
      Dismiss
    </button>
  );

  const begun = stepsWith(r, "active", "done", "failed").toReversed().slice(0, maxSteps);
  const done = stepsWith(r, "done").filter((s) => !r.Rebalance || s.ToID !== s.NodeID);
  return (
    <div class="restarts">
      <Panel title={r.Rebalance ? "Rebalancing" : `Restart of ${r.JobID}`} end={button}>
        {begun.length > 0 && (
          <ul tabIndex={0} aria-label={r.Rebalance ? "Moves" : "Restarts"}>
            {begun.map((s) => (
              <li key={s.AllocID}>
                {s.Name} {describeStep(r, s)}
              </li>
            ))}
          </ul>
        )}
        <div role="status">
          <Summary state={r.Status === "failed" ? "failed" : inProgress(r) ? "pending" : "complete"}>
            <b>
              {r.Rebalance ? "Moved" : "Restarted"} {formatCount(done.length)} of{" "}
              {pluralize(r.Steps?.length ?? 0, "allocation")}.
            </b>{" "}
            {error || describe(r)}
          </Summary>
        </div>
      </Panel>
    </div>
  );
}

function describeStep(r: Restart, s: RestartStep): string {
  if (s.Status === "failed") return `has failed: ${s.Reason}`;
  if (s.Status === "active") {
    return `${r.Rebalance ? `is moving from ${s.NodeName}` : "is restarting"}${s.Reason ? `: ${s.Reason}` : "…"}`;
  }
  if (!r.Rebalance) return "restarted.";
  return s.ToID === s.NodeID
    ? `was replaced, but on the same node, ${s.NodeName}.`
    : `moved from ${s.NodeName} to ${s.ToName}.`;
}

function describe(r: Restart): string {
  const others = r.Rebalance ? "The other moves" : "The other restarts";
  switch (r.Status) {
    case "running":
      return r.AwaitsVersion ? "The newest build is being deployed." : "The cluster continues if you close this tab.";
    case "paused":
      return "It waits for a confirmation in the CLI.";
    case "failed":
      return `It has failed: ${r.Description}`;
    case "cancelled":
      return inProgress(r) ? "Waiting for those in progress." : `${others} were cancelled.`;
  }
  return stepsWith(r, "skipped").length > 0 ? `${others} no longer apply, as the cluster changed.` : "";
}
