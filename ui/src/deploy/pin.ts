// Pins image tags to the digests that the cluster resolves.
import { query, write } from "../api";
import type { Job, JobPinAnswer } from "../types";

/** The only task to pin, and the variables that will be stored with the jobs. */
type Options = { Group?: string; Task?: string; Variables?: object[] };

/** Writes the digests into the jobs, and returns the warnings. */
export async function pinImages(jobs: Job[], options?: Options): Promise<string[]> {
  const answer = await write<JobPinAnswer>(query("v1/jobs/pin", { namespace: "*" }), { Jobs: jobs, ...options });
  jobs.forEach((job, i) => {
    for (const pin of answer.Pins?.[i] ?? []) {
      const task = job.TaskGroups!.find((g) => g.Name === pin.TaskGroup)!.Tasks!.find((t) => t.Name === pin.Task)!;
      const tag = /:[^/]*$/.test(pin.Image) ? "" : ":latest";
      task.Config = { ...task.Config, image: `${pin.Image}${tag}@${pin.Digest}` };
    }
  });
  return answer.Warnings ?? [];
}
