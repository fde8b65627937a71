// The measured usage of nodes. Only the nodes on screen are measured, all in one request.
import { signal } from "@preact/signals";
import { useEffect, useRef } from "preact/hooks";
import { query } from "../api";
import { formatBytes } from "../format";
import { useQuery } from "../live";
import type { NodeStats } from "../types";

const maxNodes = 100; // per request
const pollInterval = 10_000;
const minInterval = 5_000;
const scrollDelay = 200; // milliseconds without scrolling until the nodes on screen are requested

const onScreen = new Map<Element, string>();
const wanted = signal("");
const measured = signal(new Map<string, NodeStats>());
let timer = 0;

function updateWanted() {
  clearTimeout(timer);
  timer = window.setTimeout(() => {
    wanted.value = [...new Set(onScreen.values())].slice(0, maxNodes).sort().join(",");
  }, scrollDelay);
}

const observer = new IntersectionObserver((entries) => {
  for (const { target, isIntersecting } of entries) {
    if (isIntersecting) onScreen.set(target, (target as HTMLElement).dataset["node"]!);
    else onScreen.delete(target);
  }
  updateWanted();
});

/** Keeps the meters of a page up to date. */
export function UsagePoller() {
  const path = wanted.value ? query("v1/nodes/stats", { stale: true, nodes: wanted.value }) : null;
  const { data, error } = useQuery<NodeStats[]>(path, pollInterval, minInterval);
  useEffect(() => {
    const latest = error ? wanted.value.split(",").map((NodeID) => ({ NodeID, Error: error.message })) : data;
    if (latest) measured.value = new Map(latest.map((s) => [s.NodeID, s]));
  }, [data, error]);
  return null;
}

/** Shows how much memory or CPU a node is using. The page must have a UsagePoller. */
export function UsageMeter({ node, resource }: { node: string; resource: "memory" | "cpu" }) {
  const box = useRef<HTMLSpanElement>(null);
  useEffect(() => {
    const element = box.current!;
    observer.observe(element);
    return () => {
      observer.unobserve(element);
      onScreen.delete(element);
      updateWanted();
    };
  }, [node]);
  const result = measured.value.get(node);
  const s = result?.Stats;
  const share = s && (resource === "cpu" ? s.CPUPercent : (100 * s.MemUsed) / Math.max(1, s.MemTotal));
  const detail =
    s && (resource === "cpu" ? `of ${s.Cores} cores` : `${formatBytes(s.MemUsed)} of ${formatBytes(s.MemTotal)}`);
  return (
    <span ref={box} class="meter" data-node={node} title={result?.Error ?? detail}>
      {result?.Error ? (
        <span class="dim">unknown</span>
      ) : (
        <>
          <span class="bar" aria-hidden="true">
            <i class={share! >= 90 ? "high" : undefined} style={{ width: `${share ?? 0}%` }} />
          </span>
          <span>{share === undefined ? "" : `${Math.round(share)}%`}</span>
        </>
      )}
    </span>
  );
}
