// The plan of a job: a preview of what registering it would change.
import { useEffect, useState } from "preact/hooks";
import { ApiError, query, write } from "../api";
import type { GroupPlan, Job, JobPlanAnswer } from "../types";
import { pluralize } from "../format";
import { Diff } from "./diff";
import { StatusIcon } from "./icons";
import { PlacementFailures } from "./placementfailures";

const maxNodes = 12;

/** Requests a plan from the scheduler. This does not change the cluster. */
export const fetchPlan = (job: Job, removals = false) =>
  write<JobPlanAnswer>(query(`v1/job/${encodeURIComponent(job.ID)}/plan`, { namespace: job.Namespace }), {
    Job: job,
    ...allowing(removals),
  });

/** Returns the field of a request that lets it remove parts of a project, as --prune does. */
export const allowing = (removals: boolean) => (removals ? { Allow: { Removals: true } } : {});

const sum = (plan: JobPlanAnswer, field: "Place" | "Replace" | "Stop" | "InPlace" | "Unplaced" | "Held" | "Preempt") =>
  (plan.Groups ?? []).reduce((n, g) => n + (g[field] ?? 0), 0);

const nothingFits = "No allocations can be placed now.";

/** Summarizes a plan: "2 allocations will be placed, 4 replaced." */
export function planSummary(plan: JobPlanAnswer): string {
  const parts = [
    [sum(plan, "Place"), "placed"],
    [sum(plan, "Replace"), "replaced"],
    [sum(plan, "InPlace"), "updated in place"],
    [sum(plan, "Stop"), "stopped"],
    [sum(plan, "Held"), "placed later"],
    [sum(plan, "Preempt"), "preempted from other jobs"],
  ] as const;
  const nonZero = parts.filter(([n]) => n > 0);
  if (nonZero.length === 0) return sum(plan, "Unplaced") > 0 ? nothingFits : "No allocations will change.";
  const [first, ...rest] = nonZero;
  const phrases = [
    `${pluralize(first![0], "allocation")} will be ${first![1]}`,
    ...rest.map(([n, verb]) => `${n} ${verb}`),
  ];
  return phrases.join(", ") + ".";
}

/** Lists how many allocations would start and stop on each node. */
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
    <ul class="plan-nodes" aria-label="Nodes">
      {all.slice(0, maxNodes).map(([name, [starts, stops]]) => (
        <li key={name}>
          <b>{name}</b> {[starts && `+${starts}`, stops && `−${stops}`].filter(Boolean).join(" ")}
        </li>
      ))}
      {all.length > maxNodes && <li>and {pluralize(all.length - maxNodes, "more node", "more nodes")}</li>}
    </ul>
  );
}

const notesOf = (g: GroupPlan) =>
  [g.Scaling && `count: ${g.Scaling}`, ...(g.Resizing ?? []), g.Rollout, ...(g.Waits ?? [])].filter(Boolean);

/** Renders a plan. The diff prop controls whether changes to the specification are shown. */
export function Plan({ plan, diff = true }: { plan: JobPlanAnswer; diff?: boolean }) {
  const unplaced = sum(plan, "Unplaced");
  const summary = planSummary(plan);
  const groups = (plan.Groups ?? []).filter((g) => notesOf(g).length > 0);
  return (
    <div class="plan">
      {summary !== nothingFits && (
        <p class="status">
          <StatusIcon state="complete" color="running" /> <b>{summary}</b>
        </p>
      )}
      {unplaced > 0 && (
        <p class="status">
          <StatusIcon state="blocked" /> <b>{pluralize(unplaced, "allocation")} cannot be placed.</b>
        </p>
      )}
      <Nodes plan={plan} />
      {groups.map((g) => (
        <p key={g.TaskGroup} class="dim">
          {g.TaskGroup}: {notesOf(g).join("; ")}
        </p>
      ))}
      {plan.Explanation && <PlacementFailures groups={plan.Explanation.Groups ?? []} />}
      {(plan.Warnings ?? []).map((w) => (
        <p key={w} class="status">
          <StatusIcon state="blocked" /> <span class="wrap">{w}</span>
        </p>
      ))}
      {diff &&
        plan.JobModifyIndex > 0 &&
        (plan.Diff?.length ? (
          <Diff changes={plan.Settings ?? []} />
        ) : (
          <p class="dim">The job specification is unchanged.</p>
        ))}
    </div>
  );
}

/** Shows the plan for a generated job, such as one with a different count. */
export function PlanPreview({ job, diff }: { job: Job; diff?: boolean }) {
  const [plan, setPlan] = useState<JobPlanAnswer>();
  const [error, setError] = useState<ApiError>();
  const text = JSON.stringify(job);
  useEffect(() => {
    let active = true;
    const timer = setTimeout(() => {
      fetchPlan(job).then(
        (p) => {
          if (!active) return;
          setPlan(p);
          setError(undefined);
        },
        (e) => active && setError(e),
      );
    }, 150);
    return () => {
      active = false;
      clearTimeout(timer);
    };
  }, [text]);
  if (error)
    return (
      <p role="alert" class="failed">
        {error.message}. {error.next}
      </p>
    );
  return plan ? <Plan plan={plan} diff={diff} /> : <p class="dim">Planning…</p>;
}
