// The capacity search: asks the scheduler where allocations of a given size would fit.
import { useEffect, useState } from "preact/hooks";
import { ApiError, write } from "../api";
import { getParam } from "../router";
import type { Room } from "../types";
import { formatCount, pluralize } from "../format";

/** The resources to search for, taken from the page URL. */
export interface CapacityRequest {
  MemoryMB: number;
  CPU: number;
  Count: number;
}

export function requestFromURL(): CapacityRequest | null {
  const number = (name: string) => Math.max(0, Math.floor(Number(getParam(name))) || 0);
  const request = { MemoryMB: number("need"), CPU: number("cpu"), Count: Math.max(1, number("count")) };
  return request.MemoryMB + request.CPU > 0 ? request : null;
}

const searchDelay = 250; // milliseconds after the last keystroke

/** Runs the capacity search, and repeats it whenever the topology index changes. */
export function useCapacity(request: CapacityRequest | null, index: number): { capacity?: Room; error?: ApiError } {
  const [result, setResult] = useState<{ key?: string; capacity?: Room; error?: ApiError }>({});
  const body = request && JSON.stringify(request);
  useEffect(() => {
    if (!request) return;
    let active = true;
    const timer = setTimeout(
      async () => {
        const next = await write<Room>("v1/room?stale", { ...request, MaxNodes: 10_000 })
          .then((capacity) => ({ capacity }))
          .catch((e) => ({ error: e instanceof ApiError ? e : new ApiError("bug", String(e)) }));
        if (active) setResult({ key: body!, ...next });
      },
      result.key ? searchDelay : 0,
    );
    return () => {
      active = false;
      clearTimeout(timer);
    };
  }, [body, index]);
  return result.key === body ? result : {};
}

/** Formats a request: "512 MiB and 500 MHz". */
export const formatRequest = (a: CapacityRequest) =>
  [a.MemoryMB > 0 && `${formatCount(a.MemoryMB)} MiB`, a.CPU > 0 && `${formatCount(a.CPU)} MHz`]
    .filter(Boolean)
    .join(" and ");

/** Summarizes the result of a capacity search. */
export function capacitySummary(request: CapacityRequest, r: Room): string {
  const miss = r.NearestMiss;
  const nearest = miss ? ` Closest fit is ${miss.NodeName}: ${miss.Failed?.join("; ")}.` : "";
  if (r.Fit === 0) return `No node has ${formatRequest(request)} free.${nearest}`;
  const nodes = `${formatCount(r.NodesFeasible)} of ${pluralize(r.NodesEvaluated, "node")}`;
  const summary = `${pluralize(r.Fit, "allocation")} of ${formatRequest(request)} would fit on ${nodes}.`;
  return r.Fit < r.Count ? `Only ${summary}${nearest}` : summary;
}

/** Returns the equivalent CLI command. */
export const capacityCommand = (a: CapacityRequest) =>
  [
    "drover node room",
    a.MemoryMB > 0 && `--memory ${a.MemoryMB}`,
    a.CPU > 0 && `--cpu ${a.CPU}`,
    a.Count > 1 && `--count ${a.Count}`,
  ]
    .filter(Boolean)
    .join(" ");
