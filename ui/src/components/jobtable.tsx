// A table of jobs, and how a job stands in words.
import { query } from "../api";
import { useView } from "../live";
import { problemOf } from "../overview";
import { toJob } from "../router";
import type { GroupSummary, JobListItem, JobRef, Overview, Problem } from "../types";
import { counted } from "../format";
import { Ago, Strip } from "./common";
import { Status, type State } from "./icons";
import { type Column, Table } from "./table";

const longest = 1_000; // characters that a filter may have

/** Some jobs by name: as many as one filter can name. */
export function useJobs(refs: JobRef[]): JobListItem[] {
  let filter = "";
  for (const r of refs) {
    const one = `(ID == ${JSON.stringify(r.ID)} and Namespace == ${JSON.stringify(r.Namespace)})`;
    if (filter.length + one.length < longest) filter += filter ? ` or ${one}` : one;
  }
  const path = filter ? query("v1/jobs", { stale: true, namespace: "*", sort: "Standing", filter }) : null;
  return useView<JobListItem[]>(path).data ?? [];
}

/** The allocations that a group wants, by how they are now. What failed in the past and was replaced is none of them. */
export function standing(type: string, g: GroupSummary): [State, number][] {
  if (g.Progress) {
    const p = g.Progress;
    return [["complete", p.Complete], ["running", p.Running], ["pending", p.Waiting], ["failed", p.Failed]];
  }
  const ready = type.endsWith("batch") ? g.Running : Math.min(g.Ready, g.Running);
  const running = Math.min(ready, g.Wanted);
  let left = g.Wanted - running;
  const take = (n: number) => {
    const taken = Math.min(n, left);
    left -= taken;
    return taken;
  };
  const parts: [State, number][] = [
    ["running", running], ["pending", take(g.Starting + g.Running - ready)], ["unknown", take(g.Unknown)], ["blocked", take(g.Queued)],
  ];
  return [...parts, [type === "service" ? "failed" : "complete", left]];
}

/** The allocations of a job; those that keep failing are failed, whatever they are at the moment. */
function strip(job: JobListItem, problem?: Problem): [State, number][] {
  const sum = new Map<State, number>();
  for (const g of Object.values(job.JobSummary.Summary ?? {})) {
    for (const [state, n] of standing(job.Type, g)) sum.set(state, (sum.get(state) ?? 0) + n);
  }
  if (problem?.Kind === "failing") {
    let left = (problem.Count ?? 0) - (sum.get("failed") ?? 0);
    for (const state of ["pending", "running"] as const) {
      const moved = Math.max(0, Math.min(left, sum.get(state) ?? 0));
      sum.set(state, (sum.get(state) ?? 0) - moved);
      sum.set("failed", (sum.get("failed") ?? 0) + moved);
      left -= moved;
    }
  }
  return [...sum];
}

/** The shape of each standing that the server knows. */
const shapes: Record<string, State> = {
  unplaced: "blocked", failing: "failed", missing: "unknown", promote: "pending", rollout: "pending", starting: "pending",
  complete: "complete", stopped: "complete",
};

/** How a job stands, in words. */
export function stateOf(job: JobListItem, overview?: Overview): { state: State; words: string } {
  const problem = problemOf(overview, job.ID, job.Namespace);
  if (problem) {
    const words = problem.What.replace(/ allocations?\b/, "").replace(/^its (has|is)?/, "");
    const state = problem.Kind === "unplaced" ? "blocked" : problem.Kind === "promote" ? "pending" : "failed";
    return { state, words };
  }
  if (job.Stop) return { state: "complete", words: "stopped" };
  if (job.Periodic || job.ParameterizedJob) {
    const runs = job.JobSummary.Children?.Running ?? 0;
    return { state: "running", words: runs ? counted(runs, "run") : "waits for its time" };
  }
  const of = new Map(strip(job));
  if (of.get("blocked")) return { state: "blocked", words: `${of.get("blocked")} without a place` };
  if (of.get("failed")) return { state: "failed", words: `${of.get("failed")} failed` };
  if (of.get("unknown")) return { state: "unknown", words: `${of.get("unknown")} out of reach` };
  if (job.Standing === "failing") return { state: "failed", words: "failing" };
  if (overview?.Rollouts?.some((r) => r.ID === job.ID && r.Namespace === job.Namespace)) {
    return { state: "pending", words: `version ${job.Version} rolls out` };
  }
  if (of.get("pending")) return { state: "pending", words: `${of.get("pending")} starting` };
  if (job.Status === "dead") return { state: "complete", words: "complete" };
  return { state: shapes[job.Standing] ?? "running", words: "running" };
}

/** The columns of a list of jobs. several: they are of more than one namespace. */
export function jobColumns(overview: Overview | undefined, several: boolean): Column<JobListItem>[] {
  return [
    {
      title: "Job", by: "Name", width: "34%", hint: (job) => job.ID,
      cell: (job) => (
        <>
          <a class="name" href={toJob(job.ID, job.Namespace)}>{job.Name}</a>
          {several && <small class="wide"> {job.Namespace}</small>}
        </>
      ),
    },
    {
      title: "Allocations", class: "wide", width: "22%",
      cell: (job) => <Strip states={job.Stop ? [] : strip(job, problemOf(overview, job.ID, job.Namespace))} />,
    },
    {
      title: "State", by: "Standing", hint: (job) => stateOf(job, overview).words,
      cell: (job) => {
        const { state, words } = stateOf(job, overview);
        return <Status state={state}>{words}</Status>;
      },
    },
    { title: "Version", by: "-Version", class: "wide num dim", width: "80px", cell: (job) => job.Version },
    { title: "Changed", by: "-SubmitTime", class: "wide num dim", width: "88px", cell: (job) => <Ago at={job.SubmitTime} /> },
  ];
}

export const jobID = (job: { Namespace: string; ID: string }) => `${job.Namespace}/${job.ID}`;

/** A table of some jobs that are all here. */
export function JobTable({ jobs, overview }: { jobs: JobListItem[]; overview?: Overview }) {
  return <Table columns={jobColumns(overview, new Set(jobs.map((j) => j.Namespace)).size > 1)} rows={jobs} id={jobID} />;
}
