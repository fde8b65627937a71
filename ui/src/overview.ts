// The overview is what the frame counts and every page colours trouble by: one answer for all of them.
import { signal } from "@preact/signals";
import { useView } from "./live";
import type { Overview, Problem } from "./types";

/** Often enough for the age of the data to stay below what is worth mentioning. */
const pause = 3_000;

export const useOverview = () => useView<Overview>("v1/overview?stale", pause);

/** The namespace that lists show; "*" is all. It lasts as long as the tab. */
export const namespace = signal(remembered());

function remembered(): string {
  try {
    return new URLSearchParams(location.search).get("namespace") || sessionStorage.getItem("drover.namespace") || "*";
  } catch {
    return "*";
  }
}

export function chooseNamespace(name: string) {
  namespace.value = name;
  try {
    sessionStorage.setItem("drover.namespace", name);
  } catch {
    // the choice lasts until the page is loaded again
  }
}

/** The problems of the namespace that is shown, and those that have none. */
export function problemsHere(o: Overview | undefined): Problem[] {
  const ns = namespace.value;
  return (o?.Problems ?? []).filter((p) => ns === "*" || !p.Subject.Namespace || p.Subject.Namespace === ns);
}

/** The problems of a job, the worst first. */
export function problemsOf(o: Overview | undefined, id: string, ns: string): Problem[] {
  return (o?.Problems ?? []).filter((p) => p.Subject.Type === "job" && p.Subject.ID === id && p.Subject.Namespace === ns);
}

/** The worst problem of a job. */
export const problemOf = (o: Overview | undefined, id: string, ns: string): Problem | undefined => problemsOf(o, id, ns)[0];
