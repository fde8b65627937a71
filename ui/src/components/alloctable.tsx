// The allocation table, and the display status of an allocation.
import { allocURL, jobURL, nodeURL } from "../router";
import type { AllocListItem, TaskState } from "../types";
import { pluralize, shortID, formatMiB, withCheckDisplayNames } from "../format";
import { Ago } from "./common";
import { Status, type State } from "./icons";

/** The fields that determine an allocation's display status. */
export interface AllocStatusFields {
  ClientStatus: string;
  DesiredStatus: string;
  JobType: string;
  Health?: string;
  Ready: boolean;
  Healthy: boolean;
  NextAllocation?: string;
  Resizing?: boolean;
  ResizeError?: string;
  TaskStates?: Record<string, TaskState>;
}

const knownStatuses = ["running", "pending", "failed", "lost", "unknown", "complete"];

/** The rank of allocations that are no longer desired. They sort last. */
export const previousRank = 9;

type DisplayStatus = { state: State; label: string; rank: number };

export function allocStatus(a: AllocStatusFields): DisplayStatus {
  const state = (knownStatuses.includes(a.ClientStatus) ? a.ClientStatus : "unknown") as State;
  const live = state === "running" || state === "pending";
  if (a.DesiredStatus !== "run") {
    if (live) return { state: "pending", label: "stopping", rank: 3 };
    if (state === "complete") return { state, label: "stopped", rank: previousRank };
    return { state, label: `${state} (${a.NextAllocation ? "replaced" : "stopped"})`, rank: previousRank };
  }
  if (state === "failed") return { state, label: "failed", rank: 0 };
  if (state === "lost" || state === "unknown")
    return { state, label: state === "lost" ? "lost" : "unreachable", rank: 1 };
  return live ? liveStatus(a) : { state, label: state, rank: 5 };
}

/**
 * Returns the status of a live allocation. The server decides readiness and health; the task states only refine the
 * label.
 */
function liveStatus(a: AllocStatusFields): DisplayStatus {
  const tasks = Object.values(a.TaskStates ?? {});
  const restarts = tasks.reduce((n, t) => n + t.Restarts, 0);
  const batch = a.JobType === "batch" || a.JobType === "sysbatch";
  if (batch ? a.ClientStatus === "running" : a.Ready) {
    if (a.ResizeError) return { state: "blocked", label: "resize refused", rank: 1 };
    if (a.Resizing) return { state: "pending", label: "resizing", rank: 2 };
    const recent = restarts > 0 && !a.Healthy && !batch;
    return recent
      ? { state: "pending", label: `ready, ${pluralize(restarts, "restart")}`, rank: 2 }
      : { state: "running", label: "running", rank: 4 };
  }
  if (tasks.some((t) => t.Restarting)) return { state: "pending", label: "restarting", rank: 2 };
  if (tasks.some((t) => t.Restarts > 0 && t.State === "pending")) {
    return { state: "failed", label: `crashing, ${pluralize(restarts, "restart")}`, rank: 0 };
  }
  if (a.Health === "unhealthy" || tasks.some((t) => t.Checks?.some((c) => c.Status === "critical"))) {
    return { state: "failed", label: "not ready", rank: 0 };
  }
  return { state: "pending", label: "starting", rank: 2 };
}

/** Sorts allocations by severity: failing ones first, then running ones, then previous ones. */
export function sortBySeverity(allocs: AllocListItem[]): AllocListItem[] {
  const ranked = allocs.map((a) => ({ a, rank: allocStatus(a).rank }));
  ranked.sort(
    (x, y) =>
      x.rank - y.rank ||
      x.a.TaskGroup.localeCompare(y.a.TaskGroup) ||
      x.a.Index - y.a.Index ||
      y.a.CreateIndex - x.a.CreateIndex,
  );
  return ranked.map((x) => x.a);
}

/** Renders allocations. The on prop names the page that shows them, whose column is omitted. */
export function AllocTable({ allocs, on }: { allocs: AllocListItem[]; on: "job" | "node" }) {
  return (
    <table>
      <colgroup>
        <col style={{ width: on === "job" ? "var(--alloc-column, 34%)" : "46%" }} />
        <col />
        {on === "job" && <col style={{ width: "var(--node-column, 22%)" }} />}
        <col class="wide" style={{ width: "80px" }} />
        <col class="wide" style={{ width: "68px" }} />
        <col class="wide" style={{ width: "84px" }} />
      </colgroup>
      <thead>
        <tr>
          <th scope="col">Allocation</th>
          <th scope="col">Status</th>
          {on === "job" && <th scope="col">Node</th>}
          <th scope="col" class="wide num">
            Reserved
          </th>
          <th scope="col" class="wide num">
            Version
          </th>
          <th scope="col" class="wide num">
            Age
          </th>
        </tr>
      </thead>
      <tbody>
        {allocs.map((a) => {
          const { state, label } = allocStatus(a);
          return (
            <tr key={a.ID}>
              <td title={a.Name}>
                <a class="name" href={allocURL(a.ID)}>
                  {on === "job" ? `${a.TaskGroup}[${a.Index}]` : a.Name}
                </a>
                {on === "node" && a.Namespace !== "default" && <small> {a.Namespace}</small>}
                <small class="wide"> {shortID(a.ID)}</small>{" "}
                {a.Canary && a.DesiredStatus === "run" && <span class="tag">canary</span>}
              </td>
              <td title={withCheckDisplayNames(a.ClientDescription || a.NotReady || a.ResizeError || label)}>
                <Status state={state}>{label}</Status>
              </td>
              {on === "job" && (
                <td>
                  <a href={nodeURL(a.NodeID)}>{a.NodeName}</a>
                </td>
              )}
              <td class="wide num dim">{formatMiB(a.Resources.MemoryMB)}</td>
              <td class="wide num dim">{a.JobVersion}</td>
              <td class="wide num dim">
                <Ago at={a.CreateTime} />
              </td>
            </tr>
          );
        })}
      </tbody>
    </table>
  );
}

/** Links to the job that an object belongs to. */
export const JobLink = ({ object }: { object: { JobID: string; Namespace: string } }) => (
  <a href={jobURL(object.JobID, object.Namespace)}>{object.JobID}</a>
);
