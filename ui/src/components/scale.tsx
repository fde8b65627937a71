// Manual scaling of a task group.
import { useState } from "preact/hooks";
import { write } from "../api";
import type { JobRef, JobView, TaskGroup } from "../types";
import { formatCount, shellQuote } from "../format";
import { Action } from "./dialog";
import { jobCommand, jobPath, useJob } from "../jobs/address";
import { PlanPreview } from "./plan";
import { jobSpec } from "./submission";

/** Reports whether the autoscaler sets the count of a group. */
export const isAutomatic = (g: TaskGroup) => Boolean(g.Scaling?.Enabled && g.Scaling.Policy);

const scaleCommand = (job: JobRef, group: string, count: number | string) =>
  `${jobCommand("scale", job)} ${shellQuote(group)} ${count}`;

/** Changes the count of a group. It reads the job only while the dialog is open. */
export function Scale(p: { job: JobRef; group: string; title?: string }) {
  const [open, setOpen] = useState(false);
  const { data: job, error } = useJob(open ? p.job : null);
  const group = job?.TaskGroups?.find((g) => g.Name === p.group);
  const [entered, setEntered] = useState<number>();
  const count = entered ?? group?.Count ?? NaN; // the autoscaler may change it while the dialog is open
  const bounds = group?.Scaling;
  const valid = Number.isInteger(count) && count >= (bounds?.Min ?? 0) && count <= (bounds?.Max ?? Infinity);
  const changed = job && group && valid && count !== group.Count;
  return (
    <Action
      label="Scale"
      capability="scale-job"
      namespace={p.job.Namespace}
      title={p.title ?? `Scale group ${p.group}`}
      ready={Boolean(changed)}
      command={scaleCommand(p.job, p.group, valid ? count : "…")}
      onOpen={() => {
        setEntered(undefined);
        setOpen(true);
      }}
      onClose={() => setOpen(false)}
      run={() => write(jobPath(p.job, "/scale"), { Count: count, Target: { Group: p.group } })}
    >
      {error && <p class="failed">{error.message}</p>}
      <label class="form-row">
        <span>Count (currently {group?.Count ?? "…"})</span>
        <input
          class="field"
          type="number"
          min={bounds?.Min ?? 0}
          max={bounds?.Max}
          aria-invalid={group && !valid}
          value={Number.isNaN(count) ? undefined : count}
          onInput={(e) => setEntered(e.currentTarget.valueAsNumber)}
        />
      </label>
      {bounds && (
        <p class={valid ? "" : "failed"} role="status">
          The scaling block allows {formatCount(bounds.Min)} to {formatCount(bounds.Max)} allocations.{" "}
          {changed && isAutomatic(group) && describeOverride(group.Count, count)}
        </p>
      )}
      {changed && <PlanPreview job={withCount(job, group.Name, count)} diff={false} />}
    </Action>
  );
}

function describeOverride(from: number, to: number): string {
  if (to === 0) return "For 30 minutes, requests will not wake the group.";
  return `For 30 minutes, the autoscaler will not go ${to < from ? "above" : "below"} ${formatCount(to)}.`;
}

/**
 * Returns a job whose plan has the effect of scaling one group. It has no scaling blocks, because the plan of a job
 * with them keeps the current counts and wakes sleeping groups.
 */
const withCount = (job: JobView, group: string, count: number) => ({
  ...jobSpec(job),
  TaskGroups: (job.TaskGroups ?? []).map((g) => ({
    ...g,
    Scaling: undefined,
    Count: g.Name === group ? count : g.Count,
  })),
});

/** Ends a user's override of the autoscaler. */
export function ResumeAutoscaling({ job, group }: { job: JobView; group: TaskGroup }) {
  return (
    <Action
      label="Resume autoscaling"
      capability="scale-job"
      namespace={job.Namespace}
      title={`Resume autoscaling of group ${group.Name}?`}
      command={scaleCommand(job, group.Name, "auto")}
      run={() => write(jobPath(job, "/scale"), { Auto: true, Target: { Group: group.Name } })}
    >
      This ends the override. The count follows the load again, within the bounds of the scaling block.
    </Action>
  );
}
