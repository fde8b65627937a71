// A table of allocations, and how one stands in words.
import { toAlloc, toJob, toNode } from "../router";
import type { AllocListItem, TaskState } from "../types";
import { counted, short, size } from "../format";
import { Ago } from "./common";
import { Status, type State } from "./icons";

/** What an allocation is known by: its status, the server's verdict on its readiness, and its tasks. */
export interface Standing {
  ClientStatus: string;
  DesiredStatus: string;
  JobType: string;
  Health?: string;
  Ready: boolean;
  Healthy: boolean;
  TaskStates?: Record<string, TaskState>;
}

const known = ["running", "pending", "failed", "lost", "unknown", "complete"];

type Words = { state: State; words: string; rank: number };

export function standingOf(a: Standing): Words {
  const state = (known.includes(a.ClientStatus) ? a.ClientStatus : "unknown") as State;
  const live = state === "running" || state === "pending";
  if (a.DesiredStatus !== "run") {
    return { state: live ? "pending" : "complete", words: live ? "stopping" : `was ${state}`, rank: live ? 3 : 9 };
  }
  if (state === "failed") return { state, words: "failed", rank: 0 };
  if (state === "lost" || state === "unknown") return { state, words: state === "lost" ? "lost" : "out of reach", rank: 1 };
  return live ? readiness(a) : { state, words: state, rank: 5 };
}

/** The server decides whether an allocation is ready or healthy. Its tasks only choose the words for one that is not. */
function readiness(a: Standing): Words {
  const tasks = Object.values(a.TaskStates ?? {});
  const restarts = tasks.reduce((n, t) => n + t.Restarts, 0);
  const batch = a.JobType === "batch" || a.JobType === "sysbatch";
  if (batch ? a.ClientStatus === "running" : a.Ready) {
    const recent = restarts > 0 && !a.Healthy && !batch;
    return recent ? { state: "pending", words: `ready, ${counted(restarts, "restart")}`, rank: 2 } : { state: "running", words: "running", rank: 4 };
  }
  if (tasks.some((t) => t.Restarting)) return { state: "pending", words: "restarting", rank: 2 };
  if (tasks.some((t) => t.Restarts > 0 && t.State === "pending")) {
    return { state: "failed", words: `crashing, ${counted(restarts, "restart")}`, rank: 0 };
  }
  if (a.Health === "unhealthy" || tasks.some((t) => t.Checks?.some((c) => c.Status === "critical"))) {
    return { state: "failed", words: "not ready", rank: 0 };
  }
  return { state: "pending", words: "starting", rank: 2 };
}

/** Those that matter first: trouble, then what runs, then the past. */
export function byTrouble(allocs: AllocListItem[]): AllocListItem[] {
  const ranked = allocs.map((a) => ({ a, rank: standingOf(a).rank }));
  ranked.sort((x, y) => x.rank - y.rank || x.a.TaskGroup.localeCompare(y.a.TaskGroup) || x.a.Index - y.a.Index ||
    y.a.CreateIndex - x.a.CreateIndex);
  return ranked.map((x) => x.a);
}

/** on: whose allocations they are; that column is left out. */
export function AllocTable({ allocs, on }: { allocs: AllocListItem[]; on: "job" | "node" }) {
  return (
    <table>
      <colgroup>
        <col style={{ width: on === "job" ? "34%" : "46%" }} />
        <col />
        {on === "job" && <col style={{ width: "20%" }} />}
        <col class="wide" style={{ width: "80px" }} />
        <col class="wide" style={{ width: "68px" }} />
        <col class="wide" style={{ width: "68px" }} />
      </colgroup>
      <thead>
        <tr>
          <th scope="col">Allocation</th>
          <th scope="col">State</th>
          {on === "job" && <th scope="col">Node</th>}
          <th scope="col" class="wide num">Memory</th>
          <th scope="col" class="wide num">Version</th>
          <th scope="col" class="wide num">Age</th>
        </tr>
      </thead>
      <tbody>
        {allocs.map((a) => {
          const { state, words } = standingOf(a);
          return (
            <tr key={a.ID}>
              <td title={a.Name}>
                <a class="name" href={toAlloc(a.ID)}>{on === "job" ? `${a.TaskGroup}[${a.Index}]` : a.Name}</a>
                <small class="wide"> {short(a.ID)}</small>
              </td>
              <td title={a.ClientDescription || a.NotReady || words}><Status state={state}>{words}</Status></td>
              {on === "job" && <td><a href={toNode(a.NodeID)}>{a.NodeName}</a></td>}
              <td class="wide num dim">{size(a.Resources.MemoryMB)}</td>
              <td class="wide num dim">{a.JobVersion}</td>
              <td class="wide num dim"><Ago at={a.CreateTime} /></td>
            </tr>
          );
        })}
      </tbody>
    </table>
  );
}

/** The way to a job from something of it. */
export const JobLink = ({ of }: { of: { JobID: string; Namespace: string } }) => (
  <a href={toJob(of.JobID, of.Namespace)}>{of.JobID}</a>
);
