// Request rate, errors and latency, computed from the latest lines of the nodes' access logs.
import { useEffect, useState } from "preact/hooks";
import { type ApiError, query, request } from "../api";
import type { NodeListItem } from "../types";
import { type NodeLog, parseLog } from "./statistics";

/** The most nodes whose logs are read, and the most lines of each. */
export const [maxNodes, maxLines] = [12, 1000];
const pollInterval = 5_000;
/** Browsers open six connections to a host, and the rest of the page needs some. */
const parallelRequests = 3;

export interface Traffic {
  logs: NodeLog[];
  failures: string[]; // one for each node whose log could not be read
}

type Selection = { namespace: string; service: string };

async function readLog(node: NodeListItem, selection: Selection): Promise<NodeLog> {
  const res = await request(query("v1/ingress/logs", { ...selection, node_id: node.ID, tail: maxLines }));
  // The agent's clock is more likely to agree with the node's than the browser's. Its header omits milliseconds.
  const readAt = Date.parse(res.headers.get("Date") ?? "") + 1000 || Date.now();
  return parseLog(await res.text(), node.Name, readAt, maxLines);
}

/** Polls the access logs of nodes while the page is visible. */
export function useTraffic(nodes: NodeListItem[] | undefined, selection: Selection): Traffic | undefined {
  const [traffic, setTraffic] = useState<Traffic>();
  useEffect(() => {
    if (!nodes) return;
    let timer = 0;
    let active = true;
    const poll = async () => {
      if (!document.hidden) {
        const result: Traffic = { logs: [], failures: [] };
        const queue = [...nodes];
        const work = async () => {
          for (let node; active && (node = queue.shift());) {
            try {
              result.logs.push(await readLog(node, selection));
            } catch (e) {
              result.failures.push(`${node.Name}: ${(e as ApiError).message}`);
            }
          }
        };
        await Promise.all(Array.from({ length: parallelRequests }, work));
        if (active) setTraffic(result);
      }
      if (active) timer = window.setTimeout(poll, pollInterval);
    };
    void poll();
    return () => {
      active = false;
      clearTimeout(timer);
      setTraffic(undefined);
    };
  }, [nodes?.map((n) => n.ID).join(), selection.namespace, selection.service]);
  return traffic;
}
