// The cluster overview. The navigation and all pages share one query for their counts and problems.
import { signal } from "@preact/signals";
import { useSelf } from "./auth";
import { useQuery } from "./live";
import { perRegion } from "./region";
import type { Overview, Problem } from "./types";

/** The polling interval. It is short enough that data is not marked as stale between polls. */
const pollInterval = 3_000;

export const useOverview = () => useQuery<Overview>("v1/overview?stale", pollInterval);

const namespaceKey = perRegion("drover.namespace");

/** The namespace that lists are filtered by; "*" selects all. It is stored per tab. */
export const namespace = signal(initialNamespace());

function initialNamespace(): string {
  try {
    return new URLSearchParams(location.search).get("namespace") || sessionStorage.getItem(namespaceKey) || "*";
  } catch {
    return "*";
  }
}

export function selectNamespace(name: string) {
  namespace.value = name;
  try {
    sessionStorage.setItem(namespaceKey, name);
  } catch {
    // Storage is unavailable, so the selection lasts until the page is reloaded.
  }
}

/** Returns the namespace for new objects: the selected one, or else one that the user has access to. */
export function useTargetNamespace(): string {
  const own = useSelf().data?.Namespaces ?? [];
  if (namespace.value !== "*") return namespace.value;
  return own.includes("default") ? "default" : (own[0] ?? "default");
}

/** Reports whether a problem concerns the selected namespace or the whole cluster. */
export const inSelectedNamespace = ({ Subject: s }: Problem) =>
  !s.Namespace || ["*", s.Namespace].includes(namespace.value);

export const visibleProblems = (o: Overview | undefined): Problem[] => (o?.Problems ?? []).filter(inSelectedNamespace);

/** Returns the problems that are not consequences of another one in the list. */
export function rootProblems(problems: Problem[]): Problem[] {
  return problems.filter((p) => !p.Cause || !problems.some((x) => x.ID === p.Cause));
}

/** Returns the problems of a job, most severe first, and then those of other subjects that affect it. */
export function jobProblems(o: Overview | undefined, id: string, ns: string): Problem[] {
  const isJob = (j: { ID: string; Namespace?: string }) => j.ID === id && j.Namespace === ns;
  const all = o?.Problems ?? [];
  const own = all.filter((p) => p.Subject.Type === "job" && isJob(p.Subject));
  return [...own, ...all.filter((p) => !own.includes(p) && p.Jobs?.some(isJob))];
}

/** Returns the most severe problem of a job. */
export const worstJobProblem = (o: Overview | undefined, id: string, ns: string): Problem | undefined =>
  jobProblems(o, id, ns)[0];
