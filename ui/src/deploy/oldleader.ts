// A leader that is too old to check manifests may only get those that are independent of the stored jobs.
import { query, read } from "../api";
import type { ApplyPlanAnswer, Job, JobListItem, JobView } from "../types";

type Spec = Pick<Job, "ID" | "Namespace" | "TaskGroups">;

const services = (job: Spec) => (job.TaskGroups ?? []).flatMap((g) => g.Services ?? []);
const hasPolicy = (job: Spec) => job.TaskGroups?.some((g) => g.Networks?.some((n) => n.AllowFrom?.length));

/** Returns the host of each HTTP route, or "" if it may match several. */
const hosts = (job: Spec) =>
  services(job)
    .flatMap((s) => s.Tags ?? [])
    .filter((tag) => /^traefik\.http\.routers\.[^.]+\.rule=/.test(tag))
    .map((tag) => /rule=Host\(`([^`*]+)`/.exec(tag)?.[1] ?? "");

/** Reports whether a policy, Service or route of a stored job may also apply to a new one. */
const mayAffect = (stored: Spec, job: Spec) =>
  (hasPolicy(stored) && !hasPolicy(job)) ||
  services(stored).some((a) => services(job).some((b) => a.Name === b.Name)) ||
  hosts(stored).some((a) => hosts(job).some((b) => a === b || !a || !b));

/** Yields the jobs of a namespace that have the shape of a converted workload, and are not stopped. */
async function* workloads(namespace: string) {
  let next_token = "";
  do {
    const { data, meta } = await read<JobListItem[]>(query("v1/jobs", { namespace, next_token }));
    for (const { ID } of (data ?? []).filter((j) => !j.Stop && !j.ParentID)) {
      const job = (await read<JobView>(query(`v1/job/${encodeURIComponent(ID)}`, { namespace }))).data!;
      if (job.TaskGroups?.length === 1 && job.TaskGroups[0]!.Name === ID) yield job;
    }
    next_token = meta.nextToken;
  } while (next_token);
}

const refusal = (effect: string) =>
  new Error(
    `These manifests ${effect}, and the leader is too old to check them. ` +
      "Use `drover apply`, or upgrade all servers first.",
  );

/** Throws if the planned jobs change a stored job, or may bypass its restrictions. */
export async function refuseUnchecked(entries: { Job: Spec; JobModifyIndex: number }[], plan: ApplyPlanAnswer) {
  const changed = entries.find((e, i) => e.JobModifyIndex && plan.Jobs?.[i]?.Diff?.length);
  if (changed) throw refusal(`change job "${changed.Job.ID}"`);

  for (const namespace of new Set(entries.filter((e) => !e.JobModifyIndex).map((e) => e.Job.Namespace))) {
    const local = entries.filter((e) => e.Job.Namespace === namespace);
    for await (const stored of workloads(namespace)) {
      if (local.some((e) => e.Job.ID === stored.ID)) continue;
      if (local.some((e) => !e.JobModifyIndex && mayAffect(stored, e.Job))) {
        throw refusal(`may share a policy, Service or route with job "${stored.ID}"`);
      }
    }
  }
}
