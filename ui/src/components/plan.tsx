// What registering a job would do, before it is done.
import { useEffect, useState } from "preact/hooks";
import { Failure, query, write } from "../api";
import type { Job, JobPlanAnswer } from "../types";
import { counted } from "../format";
import { Diff } from "./diff";
import { Mark } from "./icons";
import { Reasons } from "./placementfailures";

const mostNodes = 12;

/** Asks the scheduler. Nothing is changed. */
export const planOf = (job: Job) =>
  write<JobPlanAnswer>(query(`v1/job/${encodeURIComponent(job.ID)}/plan`, { namespace: job.Namespace }), { Job: job });

const sum = (plan: JobPlanAnswer, of: "Place" | "Replace" | "Stop" | "InPlace" | "Unplaced" | "Held" | "Preempt") =>
  (plan.Groups ?? []).reduce((n, g) => n + (g[of] ?? 0), 0);

/** "2 allocations are placed, 4 replaced one by one" */
export function verdict(plan: JobPlanAnswer): string {
  const parts = [
    [sum(plan, "Place"), "placed"], [sum(plan, "Replace"), "replaced"], [sum(plan, "InPlace"), "changed without a restart"],
    [sum(plan, "Stop"), "stopped"], [sum(plan, "Held"), "placed later"], [sum(plan, "Preempt"), "of other jobs stopped"],
  ] as const;
  const said = parts.filter(([n]) => n > 0);
  if (said.length === 0) return sum(plan, "Unplaced") > 0 ? "Nothing can be placed now." : "No allocation changes.";
  const [first, ...rest] = said;
  const words = [`${counted(first![0], "allocation")} ${first![0] === 1 ? "is" : "are"} ${first![1]}`, ...rest.map(([n, what]) => `${n} ${what}`)];
  return words.join(", ") + ".";
}

/** How many allocations come to each node, and how many end there. */
function Nodes({ plan }: { plan: JobPlanAnswer }) {
  const nodes = new Map<string, [number, number]>();
  const add = (name: string, i: 0 | 1) => {
    const n = nodes.get(name) ?? [0, 0];
    n[i]++;
    nodes.set(name, n);
  };
  for (const p of plan.Placements ?? []) add(p.NodeName, 0);
  for (const p of plan.Stops ?? []) add(p.NodeName, 1);
  if (nodes.size === 0) return null;
  const all = [...nodes].sort(([a], [b]) => a.localeCompare(b));
  return (
    <ul class="where" aria-label="Nodes">
      {all.slice(0, mostNodes).map(([name, [come, go]]) => (
        <li key={name}>
          <b>{name}</b> {[come && `+${come}`, go && `−${go}`].filter(Boolean).join(" ")}
        </li>
      ))}
      {all.length > mostNodes && <li>and {counted(all.length - mostNodes, "more node", "more nodes")}</li>}
    </ul>
  );
}

/** diff: whether to show what changes in the specification. */
export function Plan({ plan, diff = true }: { plan: JobPlanAnswer; diff?: boolean }) {
  const unplaced = sum(plan, "Unplaced");
  const groups = (plan.Groups ?? []).filter((g) => g.Rollout || g.Waits?.length);
  return (
    <div class="plan">
      <p class="st"><Mark state="complete" colour="running" /> <b>{verdict(plan)}</b></p>
      {unplaced > 0 && <p class="st"><Mark state="blocked" /> <b>{counted(unplaced, "allocation")} without a place.</b></p>}
      <Nodes plan={plan} />
      {groups.map((g) => (
        <p key={g.TaskGroup} class="dim">{g.TaskGroup}: {[g.Rollout, ...(g.Waits ?? [])].filter(Boolean).join("; ")}</p>
      ))}
      {plan.Explanation && <Reasons groups={plan.Explanation.Groups ?? []} />}
      {(plan.Warnings ?? []).map((w) => <p key={w} class="st"><Mark state="lost" /> <span class="wrap">{w}</span></p>)}
      {diff && plan.JobModifyIndex > 0 && (plan.Diff?.length ? <Diff lines={plan.Diff} /> : <p class="dim">The job is as it was.</p>)}
    </div>
  );
}

/** The plan of a job that is not edited but made: of an older version, or of another count. */
export function Preview({ job, diff }: { job: Job; diff?: boolean }) {
  const [plan, setPlan] = useState<JobPlanAnswer>();
  const [error, setError] = useState<Failure>();
  const text = JSON.stringify(job);
  useEffect(() => {
    let mine = true;
    const timer = setTimeout(() => {
      planOf(job).then((p) => mine && (setPlan(p), setError(undefined)), (e) => mine && setError(e));
    }, 150);
    return () => ((mine = false), clearTimeout(timer));
  }, [text]);
  if (error) return <p role="alert" class="failed">{error.message}. {error.next}</p>;
  return plan ? <Plan plan={plan} diff={diff} /> : <p class="dim">Looking for what it would do…</p>;
}
