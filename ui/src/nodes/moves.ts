// Executes a rebalancing plan. The API only plans: like `drover rebalance`, the client moves an allocation by stopping
// it, and waits for its replacement before it moves the next one of the group.
import { signal } from "@preact/signals";
import { ApiError, filterString, query, read, unreachable, write } from "../api";
import type { AllocListItem, JobView, RebalanceMove, RebalancePlan } from "../types";

const parallel = 4; // groups that move an allocation at the same time
const moveTimeout = 10 * 60_000;
const pollInterval = 1_000;

/** The progress of a rebalancing. */
export interface Progress {
  total: number; // confirmed moves
  moved: number; // allocations that have changed nodes
  log: string[]; // the outcome of each finished move
  active: RebalanceMove[];
  cancelled?: boolean;
  done?: boolean;
  error?: string;
}

/** The rebalancing that this tab is running, or has finished. It continues while other pages are shown. */
export const progress = signal<Progress | undefined>(undefined);

const update = (change: Partial<Progress>) => (progress.value = { ...progress.value!, ...change });

/** Lets the moves in progress finish, and starts no others. */
export const cancel = () => update({ cancelled: true });

export const fetchPlan = async (namespace: string) =>
  (await read<RebalancePlan>(query("v1/rebalance", { namespace }))).data!;

const groupOf = (m: RebalanceMove) => JSON.stringify([m.Namespace, m.JobID, m.TaskGroup]);

const confirmLeaving = (e: Event) => e.preventDefault();

/**
 * Moves allocations in batches. It plans again before each batch, because the cluster may have changed, but never moves
 * more allocations of a group than the user has confirmed.
 */
export async function rebalance(namespace: string, confirmed: RebalanceMove[]) {
  const allowed = new Map<string, number>();
  for (const m of confirmed) allowed.set(groupOf(m), (allowed.get(groupOf(m)) ?? 0) + 1);
  progress.value = { total: confirmed.length, moved: 0, log: [], active: [] };
  addEventListener("beforeunload", confirmLeaving);
  try {
    while (!progress.value.cancelled) {
      const plan = await poll("Planning", () => fetchPlan(namespace));
      const batch = progress.value.cancelled ? [] : nextBatch(plan, allowed);
      if (batch.length === 0) break;
      update({ active: batch });
      for (const m of batch) await write(query(`v1/allocation/${m.AllocID}/stop`, { namespace: m.Namespace }));
      for (const m of batch) await finish(m);
    }
  } catch (e) {
    update({ error: (e as Error).message });
  }
  removeEventListener("beforeunload", confirmLeaving);
  update({ active: [], done: true });
}

/** Returns moves of different groups, and deducts them from allowed. */
function nextBatch(plan: RebalancePlan, allowed: Map<string, number>): RebalanceMove[] {
  const batch = new Map<string, RebalanceMove>();
  for (const m of plan.Moves ?? []) {
    const group = groupOf(m);
    const left = allowed.get(group) ?? 0;
    if (batch.size === parallel || left === 0 || batch.has(group)) continue;
    allowed.set(group, left - 1);
    batch.set(group, m);
  }
  return [...batch.values()];
}

/** Waits for a move and records its outcome. */
async function finish(m: RebalanceMove) {
  const { replacement } = await poll(`Moving ${m.Name}`, () => checkMove(m));
  const changedNode = replacement !== undefined && replacement.NodeID !== m.FromID;
  const outcome = changedNode
    ? `moved from ${m.FromName} to ${replacement.NodeName}`
    : replacement
      ? `was replaced, but on the same node, ${m.FromName}`
      : "stopped and is no longer needed";
  const { moved, log, active } = progress.value!;
  update({
    moved: moved + Number(changedNode),
    log: [...log, `${m.Name} ${outcome}.`],
    active: active.filter((other) => other !== m),
  });
}

/**
 * Returns the result of a move, or what it is waiting for. A move has no replacement if the job was stopped or scaled
 * down in the meantime.
 */
async function checkMove(m: RebalanceMove): Promise<{ replacement?: AllocListItem } | string> {
  const path = (tail: string, filter = "") =>
    query(`v1/job/${encodeURIComponent(m.JobID)}${tail}`, { namespace: m.Namespace, filter });
  const allocs = (await read<AllocListItem[]>(path("/allocations", `Name == ${filterString(m.Name)}`))).data!;
  const replacement = allocs.find((a) => a.ID !== m.AllocID && a.DesiredStatus === "run" && !a.Canary);
  if (!replacement) {
    const job = (await read<JobView>(path(""))).data!;
    const count = job.TaskGroups?.find((g) => g.Name === m.TaskGroup)?.Count ?? 0;
    return job.Stop || m.Index >= count ? {} : "no replacement has been placed";
  }
  if (replacement.ClientStatus !== "running" || replacement.NotReady) {
    return `the replacement is not ready: ${replacement.NotReady || replacement.ClientStatus}`;
  }
  if (!replacement.Healthy) return "the replacement is not healthy yet";
  const oldRuns = allocs.some((a) => a.ID === m.AllocID && ["running", "pending"].includes(a.ClientStatus));
  return oldRuns ? "the old allocation has not stopped yet" : { replacement };
}

const temporaryErrors = [unreachable, "unreachable", "no_leader", "not_leader", "unavailable", "busy", "timeout"];

/** Calls check for as long as it returns a reason to wait, or the cluster is unavailable. */
async function poll<T extends object>(activity: string, check: () => Promise<T | string>): Promise<T> {
  const deadline = Date.now() + moveTimeout;
  for (;;) {
    const result = await check().catch((e) => {
      if (e instanceof ApiError && temporaryErrors.includes(e.code)) return e.message;
      throw e;
    });
    if (typeof result !== "string") return result;
    if (Date.now() > deadline) throw new Error(`${activity} did not finish within 10 minutes: ${result}`);
    await new Promise((done) => setTimeout(done, pollInterval));
  }
}
