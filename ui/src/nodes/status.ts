// How a node stands, by the word that the topology has for it.
import type { State } from "../components/icons";

const standings: Record<string, { state: State; words: string }> = {
  ready: { state: "running", words: "ready" },
  draining: { state: "pending", words: "draining" },
  ineligible: { state: "pending", words: "takes no new work" },
  disconnected: { state: "unknown", words: "does not answer" },
  down: { state: "lost", words: "down" },
};

export const standing = (word: string) => standings[word] ?? { state: "pending" as const, words: word };

/** The same of a node as lists have it. */
export function nodeState(n: { Status: string; Drain: boolean; SchedulingEligibility: string }) {
  if (n.Status !== "ready") return standing(n.Status);
  return standing(n.Drain ? "draining" : n.SchedulingEligibility === "eligible" ? "ready" : "ineligible");
}
