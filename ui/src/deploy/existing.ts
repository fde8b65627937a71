// Changes to an existing job through the generator.
import { ApiError, query, read, write } from "../api";
import { allowing } from "../components/plan";
import { jobSpec } from "../components/submission";
import { jobPath } from "../jobs/address";
import type {
  Job,
  JobGenerateAnswer,
  JobSettings,
  JobSubmission,
  JobVersionsAnswer,
  JobView,
  Submission,
} from "../types";
import type { Request } from "./generate";

/** The version that the user saw. A change is refused if someone else changes the job in the meantime. */
export interface Base {
  job: JobView;
  source?: Submission;
  /** The versions since the first that was rolled back, so that the generator can keep its migration. */
  versions?: Job[];
}

/** Returns the tasks that `drover deploy` can change, main tasks first. */
export function editableTasks(job: JobView) {
  if (job.ParentID || job.Purge || job.Type.endsWith("batch")) return [];
  return (job.TaskGroups ?? [])
    .flatMap((group) => (group.Tasks ?? []).map((task) => ({ id: `${group.Name}/${task.Name}`, group, task })))
    .filter(({ task }) => task.Config?.image)
    .sort((a, b) => Number(Boolean(a.task.Lifecycle)) - Number(Boolean(b.task.Lifecycle)));
}

export async function readBase(job: JobView): Promise<Base> {
  const stored = (await read<JobVersionsAnswer>(jobPath(job, "/versions"))).data!.Versions ?? [];
  const rollback = stored.map((v) => v.Cause).lastIndexOf("auto_reverted");
  const versions = rollback < 0 ? undefined : stored.slice(0, rollback + 2);
  if (!job.HasSubmission) return { job, versions };
  const text = (await read<JobSubmission>(`${jobPath(job, "/submission")}&version=${job.Version}`)).data!;
  const { Source, Format, Variables = "", VariableFlags } = text;
  return { job, versions, source: { Source, Format, Variables, VariableFlags } };
}

export function changeRequest({ job, source, versions }: Base, settings: Partial<JobSettings>): Request {
  const { Version, CreateIndex, Stack = "", TaskGroups, Scaled, Rollout, Cause = "" } = job;
  return {
    Namespace: job.Namespace,
    Job: { ...jobSpec(job), Version, CreateIndex, Stack, TaskGroups: TaskGroups ?? [], Scaled, Rollout, Cause },
    Submission: source,
    Versions: versions,
    Settings: settings,
  };
}

export const changeWarnings = (job: JobView, result?: JobGenerateAnswer) => [
  ...(result?.Warnings ?? []),
  ...(job.Stop ? ["The job is stopped, and will be started."] : []),
];

/** Fails if a job has changed since it was read. */
export async function checkUnchanged(job: JobView) {
  const now = (await read<JobView>(jobPath(job))).data!;
  if (now.JobModifyIndex === job.JobModifyIndex) return;
  const message = `the job ${job.ID} was changed in the meantime, so nothing was deployed`;
  throw new ApiError("conflict", message, "Reload the page, and make your change again.");
}

export const registerChange = (job: JobView, result: JobGenerateAnswer, removals = false) =>
  write(query("v1/jobs", { namespace: job.Namespace }), {
    Job: result.Job,
    Submission: result.Submission,
    // The change keeps the job's origin, but is not part of its commit.
    Release: job.Release && { ...job.Release, Commit: "", Dirty: false },
    Pin: "off",
    EnforceIndex: true,
    JobModifyIndex: job.JobModifyIndex,
    ...allowing(removals),
  });
