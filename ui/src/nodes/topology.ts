// The topology of the API, node by node.
import type { Topology } from "../types";

/** What the agent answers: no column is missing. */
type Whole<T> = T extends object ? { [K in keyof T]: Whole<NonNullable<T[K]>> } : T;
export type Herd = Whole<Topology>;

/** One node. */
export interface Spot {
  at: number; // its place in the columns
  id: string;
  name: string;
  stands: string; // a word that standing() knows
  memory: number;
  free: number;
  cpu: number;
  freeCPU: number;
  from: number; // its allocations are items from … to of their columns
  to: number;
  failing: boolean; // an allocation is
}

export interface Group {
  name: string;
  spots: Spot[];
}

export const groupings = ["datacenter", "pool", "class"] as const;
export type Grouping = (typeof groupings)[number];

const byName = new Intl.Collator("en", { numeric: true });

/** All nodes in groups, both in the order of their names. */
export function groupsOf(t: Herd, by: Grouping): Group[] {
  const n = t.Nodes;
  const failing = t.Words.indexOf("failing");
  const column = { datacenter: n.Datacenter, pool: n.Pool, class: n.Class }[by];
  const groups = new Map<number, Spot[]>();
  let from = 0;
  n.ID.forEach((id, at) => {
    const to = from + n.Allocs[at]!;
    let bad = false;
    for (let i = from; i < to; i++) bad ||= t.Allocs.State[i] === failing;
    const spot = {
      at, id, name: n.Name[at]!, stands: t.Words[n.State[at]!]!, memory: n.MemoryMB[at]!, free: n.FreeMB[at]!,
      cpu: n.CPU[at]!, freeCPU: n.FreeCPU[at]!, from, to, failing: bad,
    };
    const group = groups.get(column[at]!);
    if (group) group.push(spot);
    else groups.set(column[at]!, [spot]);
    from = to;
  });
  return [...groups]
    .map(([word, spots]) => ({ name: t.Words[word] || `no ${by}`, spots: spots.sort((a, b) => byName.compare(a.name, b.name)) }))
    .sort((a, b) => byName.compare(a.name, b.name));
}

/** The place of a job in the topology, by its name, or by name@namespace; -1 for none. */
export const jobAt = (t: Herd, name: string) =>
  name ? t.Jobs.findIndex((j) => j.ID === name || `${j.ID}@${j.Namespace}` === name) : -1;

/** How many allocations of a job are on each node, by the node's place in the columns. */
export function presence(t: Herd, job: number): Uint16Array {
  const on = new Uint16Array(t.Nodes.ID.length);
  if (job < 0) return on;
  let i = 0;
  t.Nodes.Allocs.forEach((n, at) => {
    for (const end = i + n; i < end; i++) if (t.Allocs.Job[i] === job) on[at]!++;
  });
  return on;
}

/** The allocations of a node, one item for each job and state, trouble first, then the chosen job, then by size. */
export function contents(t: Herd, spot: Spot, chosen: number) {
  const by = new Map<string, { job: number; state: string; count: number; memory: number }>();
  for (let i = spot.from; i < spot.to; i++) {
    const job = t.Allocs.Job[i]!;
    const state = t.Words[t.Allocs.State[i]!]!;
    const one = by.get(job + state) ?? { job, state, count: 0, memory: 0 };
    one.count++;
    one.memory += t.Allocs.MemoryMB[i]!;
    by.set(job + state, one);
  }
  const rank = (x: { job: number; state: string }) => (x.state === "failing" ? 2 : 0) + (x.job === chosen ? 1 : 0);
  return [...by.values()].sort((a, b) => rank(b) - rank(a) || b.memory - a.memory);
}
