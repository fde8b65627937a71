/** Returns a topology with the given number of nodes and of allocations per node. */
export function largeTopology(nodes, allocsPerNode) {
  const times = (n, f) => Array.from({ length: n }, (_, i) => f(i));
  const free = (i) => 1_000 + ((i * 7_919) % 20_000);
  return {
    Index: 1,
    Words: ["ams", "fra", "hel", "default", "", "ready", "down", "running", "failing"],
    Jobs: times(100, (i) => ({ ID: `job-${i}`, Namespace: "default" })),
    Nodes: {
      ID: times(nodes, (i) => `00000000-0000-4000-8000-${String(i).padStart(12, "0")}`),
      Name: times(nodes, (i) => `n${i}`),
      Datacenter: times(nodes, (i) => i % 3),
      Pool: times(nodes, () => 3),
      Class: times(nodes, () => 4),
      State: times(nodes, (i) => (i % 1_000 === 999 ? 6 : 5)),
      CPU: times(nodes, () => 16_000),
      FreeCPU: times(nodes, free),
      MemoryMB: times(nodes, () => 32_768),
      FreeMB: times(nodes, free),
      Allocs: times(nodes, () => allocsPerNode),
    },
    Allocs: {
      Job: times(nodes * allocsPerNode, (i) => (i * 31) % 100),
      State: times(nodes * allocsPerNode, (i) => (i % 9_999 === 0 ? 8 : 7)),
      MemoryMB: times(nodes * allocsPerNode, () => 512),
    },
  };
}
