// Plans several job files as one atomic change, as `drover apply` does.
import { query, read, write } from "../api";
import { jobSpec } from "../components/submission";
import type { ApplyCheckAnswer, ApplyPlanAnswer, ConvertedJob } from "../types";
import type { JobConvertAnswer, JobListItem, JobParseAnswer, StackListItem } from "../types";
import { pinImages } from "./pin";

/** Returns the first entry whose name has the prefix. An exact match sorts first. */
async function firstWithPrefix<T>(path: string, namespace: string, prefix: string) {
  const { data } = await read<T[]>(query(path, { namespace, prefix, per_page: 1 }));
  return data?.[0];
}

async function prepare({ Namespace: namespace, Name, JobHCL }: ConvertedJob) {
  const parsed = await write<JobParseAnswer>(query("v1/jobs/parse", { namespace }), { JobHCL });
  const stored = await firstWithPrefix<JobListItem>("v1/jobs", namespace, Name);

  return {
    warnings: (parsed.Warnings ?? []).map((w) => w.Message),
    entry: {
      Job: jobSpec(parsed),
      JobModifyIndex: stored?.ID === Name ? stored.JobModifyIndex : 0,
      Submission: { Source: JobHCL, Format: "hcl2" },
    },
  };
}

async function stackFields(name: string, namespace: string) {
  const stored = await firstWithPrefix<StackListItem>("v1/stacks", namespace, name);
  return { Stack: name, Namespace: namespace, StackModifyIndex: stored?.Name === name ? stored.ModifyIndex : 0 };
}

/** Returns each job's plan, what the cluster lacks, and a function that registers exactly the planned jobs. */
export async function planJobSet(files: ConvertedJob[], manifests: JobConvertAnswer["Manifests"], stack: string) {
  const jobs: Awaited<ReturnType<typeof prepare>>[] = [];
  for (const file of files) jobs.push(await prepare(file)); // an agent limits the parsers that one client can start
  const unresolved = await pinImages(jobs.map((j) => j.entry.Job));
  jobs[0]?.warnings.push(...unresolved); // each names its image

  const request = {
    Jobs: jobs.map((j) => j.entry),
    Manifests: manifests,
    ...(stack && (await stackFields(stack, files[0]!.Namespace))),
  };
  const send = <T>(path: string) => write<T>(query(path, { namespace: "*" }), request);
  const plan = await send<ApplyPlanAnswer>("v1/jobs/apply/plan");
  const check = await send<ApplyCheckAnswer>("v1/jobs/apply/check");

  return {
    plans: (plan.Jobs ?? []).map((p, i) => ({
      ...p,
      Warnings: [...new Set([...jobs[i]!.warnings, ...(p.Warnings ?? [])])],
    })),
    prerequisites: check.Prerequisites ?? [],
    apply: () => send("v1/jobs/apply"),
  };
}

export type JobSet = Awaited<ReturnType<typeof planJobSet>>;
