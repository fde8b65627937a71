// Plans several job files as one atomic change, as `drover apply` does.
import { query, read, write } from "../api";
import { jobSpec } from "../components/submission";
import type { ApplyPlanAnswer, ConvertedJob } from "../types";
import type { JobConvertAnswer, JobListItem, JobParseAnswer, StackListItem } from "../types";
import { pinImages } from "./pin";

/** What to do with a Secret that differs from its variable. */
export type Differing = "refuse" | "update" | "keep";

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
      Release: { Origin: "manifests" },
    },
  };
}

async function stackFields(name: string, namespace: string) {
  const stored = await firstWithPrefix<StackListItem>("v1/stacks", namespace, name);
  return { Stack: name, Namespace: namespace, StackModifyIndex: stored?.Name === name ? stored.ModifyIndex : 0 };
}

/** Returns the leader's plan, and a function that applies exactly the planned jobs and their Secrets. */
export async function planJobSet(conversion: JobConvertAnswer, stack: string, differing: Differing) {
  const files = conversion.Jobs ?? [];
  const secrets = (conversion.Secrets ?? []).map(({ Namespace, Path, Values }) => ({ Namespace, Path, Items: Values }));

  const jobs: Awaited<ReturnType<typeof prepare>>[] = [];
  for (const file of files) jobs.push(await prepare(file)); // an agent limits the parsers that one client can start
  if (jobs[0]) {
    const options = { Variables: differing === "keep" ? [] : secrets }; // for pull secrets
    jobs[0].warnings.push(...(await pinImages(jobs.map((j) => j.entry.Job), options))); // each names its image
  }

  const request = {
    Jobs: jobs.map((j) => j.entry),
    Secrets: secrets,
    Allow: { Secrets: differing === "update", KeptSecrets: differing === "keep" },
    Manifests: conversion.Manifests,
    ...(stack && files[0] && (await stackFields(stack, files[0].Namespace))),
  };
  const send = <T>(path: string) => write<T>(query(path, { namespace: "*" }), request);
  const plan = await send<ApplyPlanAnswer>("v1/jobs/apply/plan");

  return {
    plans: (plan.Jobs ?? []).map((p, i) => ({
      ...p,
      Warnings: [...new Set([...jobs[i]!.warnings, ...(p.Warnings ?? [])])],
    })),
    secrets: plan.Plan?.Secrets ?? [],
    prerequisites: plan.Plan?.Prerequisites ?? [],
    apply: () => send("v1/jobs/apply"),
  };
}

export type JobSet = Awaited<ReturnType<typeof planJobSet>>;
