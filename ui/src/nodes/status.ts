// The display status of a node, by the state name that the API uses.
import type { State } from "../components/icons";

const statuses: Record<string, { state: State; label: string }> = {
  ready: { state: "running", label: "ready" },
  draining: { state: "pending", label: "draining" },
  ineligible: { state: "pending", label: "ineligible" },
  disconnected: { state: "unknown", label: "unreachable" },
  down: { state: "lost", label: "down" },
};

export const nodeStatus = (name: string) => statuses[name] ?? { state: "pending" as const, label: name };

/** Returns the display status of a node from the node API. */
export function statusOfNode(n: { Status: string; Drain: boolean; SchedulingEligibility: string }) {
  if (n.Status !== "ready") return nodeStatus(n.Status);
  return nodeStatus(n.Drain ? "draining" : n.SchedulingEligibility === "eligible" ? "ready" : "ineligible");
}
