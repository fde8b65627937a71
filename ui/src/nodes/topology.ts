// Converts the API's column-oriented topology into one record per node.
import type { Topology } from "../types";

/** Removes null and undefined from all fields: the agent sends every column but Site. */
type DeepNonNullable<T> = T extends object ? { [K in keyof T]: DeepNonNullable<NonNullable<T[K]>> } : T;
export type ClusterTopology = DeepNonNullable<Topology>;

/** One node of the topology. */
export interface MapNode {
  index: number; // index into the node columns
  id: string;
  name: string;
  state: string; // a key for nodeStatus()
  memory: number;
  free: number;
  cpu: number;
  freeCPU: number;
  from: number; // the node's allocations are the range [from, to) of the allocation columns
  to: number;
  failing: boolean; // at least one allocation is failing
}

export interface NodeGroup {
  name: string;
  nodes: MapNode[];
}

const groupings = ["site", "datacenter", "pool", "class"] as const;
export type Grouping = (typeof groupings)[number];

/** Returns the ways to group a cluster's nodes. The first is the default. */
export const groupingsOf = (topology: ClusterTopology) => groupings.filter((g) => g !== "site" || topology.Nodes.Site);

const byName = new Intl.Collator("en", { numeric: true });

/** Groups the nodes. Groups and nodes are sorted by name. */
export function groupNodes(topology: ClusterTopology, by: Grouping): NodeGroup[] {
  const n = topology.Nodes;
  const failing = topology.Words.indexOf("failing");
  const column = { site: n.Site ?? [], datacenter: n.Datacenter, pool: n.Pool, class: n.Class }[by];
  const groups = new Map<number, MapNode[]>();
  let from = 0;
  n.ID.forEach((id, index) => {
    const to = from + n.Allocs[index]!;
    let hasFailing = false;
    for (let i = from; i < to; i++) hasFailing ||= topology.Allocs.State[i] === failing;
    const node = {
      index,
      id,
      name: n.Name[index]!,
      state: topology.Words[n.State[index]!]!,
      memory: n.MemoryMB[index]!,
      free: n.FreeMB[index]!,
      cpu: n.CPU[index]!,
      freeCPU: n.FreeCPU[index]!,
      from,
      to,
      failing: hasFailing,
    };
    const group = groups.get(column[index]!);
    if (group) group.push(node);
    else groups.set(column[index]!, [node]);
    from = to;
  });
  return [...groups]
    .map(([word, nodes]) => ({
      name: topology.Words[word] || `no ${by}`,
      nodes: nodes.sort((a, b) => byName.compare(a.name, b.name)),
    }))
    .sort((a, b) => byName.compare(a.name, b.name));
}

/** Returns the index of a job in the topology by its name or name@namespace, or -1 if it is not found. */
export const findJobIndex = (topology: ClusterTopology, name: string) =>
  name ? topology.Jobs.findIndex((j) => j.ID === name || `${j.ID}@${j.Namespace}` === name) : -1;

/** Returns the number of a job's allocations on each node, by node index. */
export function allocCountsByNode(topology: ClusterTopology, job: number): Uint16Array {
  const counts = new Uint16Array(topology.Nodes.ID.length);
  if (job < 0) return counts;
  let i = 0;
  topology.Nodes.Allocs.forEach((n, index) => {
    for (const end = i + n; i < end; i++) if (topology.Allocs.Job[i] === job) counts[index]!++;
  });
  return counts;
}

/**
 * Groups a node's allocations by job and state. Failing ones come first, then the highlighted job, then the rest by
 * memory.
 */
export function summarizeAllocs(topology: ClusterTopology, node: MapNode, highlightedJob: number) {
  const entries = new Map<string, { job: number; state: string; count: number; memory: number }>();
  for (let i = node.from; i < node.to; i++) {
    const job = topology.Allocs.Job[i]!;
    const state = topology.Words[topology.Allocs.State[i]!]!;
    const entry = entries.get(job + state) ?? { job, state, count: 0, memory: 0 };
    entry.count++;
    entry.memory += topology.Allocs.MemoryMB[i]!;
    entries.set(job + state, entry);
  }
  const rank = (x: { job: number; state: string }) =>
    (x.state === "failing" ? 2 : 0) + (x.job === highlightedJob ? 1 : 0);
  return [...entries.values()].sort((a, b) => rank(b) - rank(a) || b.memory - a.memory);
}
