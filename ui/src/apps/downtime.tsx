// Warns about the downtime that a change of a setting causes.
import { useEffect, useState } from "preact/hooks";
import type { ApiError } from "../api";
import { fetchPlan } from "../components/plan";
import { jobSpec } from "../components/submission";
import type { Job, JobPlanAnswer, Task } from "../types";
import { Downtime } from "./changes";
import { processName, type SettingsJob } from "./envvalues";

/** Returns a job whose plan replaces the allocations of some groups. It is never registered. */
function withChangedTasks({ envFile: _, ...job }: SettingsJob, groups: string[]): Job {
  const spec = jobSpec(job);
  const change = (t: Task) => ({ ...t, Env: { ...t.Env, CHANGED_SETTING: String(job.JobModifyIndex) } });
  return {
    ...spec,
    TaskGroups: spec.TaskGroups!.map((g) => (groups.includes(g.Name) ? { ...g, Tasks: g.Tasks!.map(change) } : g)),
  };
}

/** Asks the scheduler which of the groups are unavailable while their allocations are replaced. */
export function SettingDowntime({ job, groups }: { job: SettingsJob; groups: string[] }) {
  const [result, setResult] = useState<{ plan?: JobPlanAnswer; error?: ApiError }>({});
  useEffect(() => {
    let active = true;
    setResult({});
    fetchPlan(withChangedTasks(job, groups)).then(
      (plan) => active && setResult({ plan }),
      (error) => active && setResult({ error }),
    );
    return () => {
      active = false;
    };
  }, [job.ID, job.JobModifyIndex, JSON.stringify(groups)]);

  if (result.error) return <p class="caution">Cannot tell whether this causes downtime: {result.error.message}.</p>;
  if (!result.plan) return <p class="dim">Checking for downtime…</p>;

  const planned = result.plan.Groups ?? [];
  const unavailable = job.TaskGroups!.filter((g) => planned.some((p) => p.TaskGroup === g.Name && p.Downtime));
  return <Downtime names={unavailable.map((g) => processName(job, g))} />;
}
