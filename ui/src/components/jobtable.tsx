// The job table, and the display status of a job.
import { query } from "../api";
import { worstJobProblem } from "../overview";
import { jobURL } from "../router";
import type { GroupSummary, JobListItem, Overview, Problem } from "../types";
import { pluralize } from "../format";
import { Ago, AllocStrip } from "./common";
import { conditionIcon, Status, type State } from "./icons";
import { type Column, Table } from "./table";

/**
 * Counts a group's desired allocations by current state. Failed allocations that have been replaced are not counted.
 */
export function countByState(job: Pick<JobListItem, "Type" | "JobSummary">, g: GroupSummary): [State, number][] {
  const type = job.Type;
  if (g.Progress) {
    const p = g.Progress;
    return [
      ["complete", p.Complete],
      ["running", p.Running],
      ["pending", p.Waiting],
      ["failed", p.Failed],
    ];
  }
  const ready = type.endsWith("batch") ? g.Running : Math.min(g.Ready, g.Running);
  const running = Math.min(ready, g.Wanted);
  let remaining = g.Wanted - running;
  const take = (n: number) => {
    const taken = Math.min(n, remaining);
    remaining -= taken;
    return taken;
  };
  const parts: [State, number][] = [
    ["running", running],
    ["pending", take(g.Starting + g.Running - ready)],
    ["unknown", take(g.Unknown)],
    ["blocked", take(g.Queued)],
  ];
  if (type === "sysbatch") return [...parts, ...endedStates(job.JobSummary, take(g.Complete), remaining)];
  return [...parts, [type === "service" ? "failed" : "complete", remaining]];
}

/** A sysbatch job's summary counts interrupted allocations as complete. Only its condition says that there are some. */
function endedStates(summary: JobListItem["JobSummary"], complete: number, failed: number): [State, number][] {
  const code = summary.Condition?.Code ?? "complete";
  const looksComplete = Object.values(summary.Summary ?? {}).every(
    (g) => g.Complete >= g.Wanted && g.Running + g.Starting + g.Unknown + g.Queued === 0,
  );
  const unfinished = looksComplete && code !== "complete" ? Math.min(1, complete) : 0;
  return [
    ["complete", complete - unfinished],
    [unfinished && code !== "failed" ? "unknown" : "failed", failed + unfinished],
  ];
}

/** Counts a job's allocations by state. Allocations in a crash loop count as failed, whatever their momentary state. */
function jobAllocStates(job: JobListItem, problem?: Problem): [State, number][] {
  const sum = new Map<State, number>();
  for (const g of Object.values(job.JobSummary.Summary ?? {})) {
    for (const [state, n] of countByState(job, g)) sum.set(state, (sum.get(state) ?? 0) + n);
  }
  if (problem?.Kind === "failing") {
    let remaining = (problem.Count ?? 0) - (sum.get("failed") ?? 0);
    for (const state of ["pending", "running"] as const) {
      const moved = Math.max(0, Math.min(remaining, sum.get(state) ?? 0));
      sum.set(state, (sum.get(state) ?? 0) - moved);
      sum.set("failed", (sum.get("failed") ?? 0) + moved);
      remaining -= moved;
    }
  }
  return [...sum];
}

/** Returns the icon and label of a job's condition. */
export function jobStatus(job: JobListItem, problem?: Problem): { state: State; label: string } {
  const c = job.JobSummary.Condition;
  if (!c) return { state: "unknown", label: `${job.Status} (details need a server upgrade)` };

  // A condition does not cover every problem, such as a refused resize or a start that takes too long.
  if (problem && ["ok", "info"].includes(c.Severity)) {
    if (problem.Subject.Type !== "job") return { state: "blocked", label: `${c.Summary}; ${problem.Title}` };
    if (problem.JobCondition?.Code === c.Code) return { state: "blocked", label: `${c.Summary}; ${problem.What}` };
  }
  return { state: conditionIcon(c), label: c.Summary };
}

/**
 * Returns the columns of a job table. Set showNamespace if the jobs belong to more than one namespace, and base to link
 * to the pages of another region.
 */
export function jobColumns(overview: Overview | undefined, showNamespace: boolean, base = ""): Column<JobListItem>[] {
  const status = (job: JobListItem) => jobStatus(job, worstJobProblem(overview, job.ID, job.Namespace));
  return [
    {
      title: "Job",
      sortBy: "Name",
      width: "34%",
      tooltip: (job) => job.ID,
      cell: (job) => (
        <>
          <a class="name" href={base + jobURL(job.ID, job.Namespace)}>
            {job.ParentID ? job.ID : job.Name}
          </a>
          {showNamespace && <small> {job.Namespace}</small>}
        </>
      ),
    },
    {
      title: "Allocations",
      class: "wide",
      width: "22%",
      cell: (job) =>
        job.Periodic || job.ParameterizedJob ? (
          <RunsLink job={job} base={base} />
        ) : (
          <AllocStrip
            maxSegments={16}
            states={job.Stop ? [] : jobAllocStates(job, worstJobProblem(overview, job.ID, job.Namespace))}
          />
        ),
    },
    {
      title: "Status",
      sortBy: "Standing",
      tooltip: (job) => status(job).label,
      cell: (job) => {
        const { state, label } = status(job);
        return <Status state={state}>{label}</Status>;
      },
    },
    { title: "Version", sortBy: "-Version", class: "wide num dim", width: "80px", cell: (job) => job.Version },
    {
      title: "Updated",
      sortBy: "-SubmitTime",
      class: "wide num dim",
      width: "88px",
      cell: (job) => <Ago at={job.SubmitTime} />,
    },
  ];
}

export const jobID = (job: { Namespace: string; ID: string }) => `${job.Namespace}/${job.ID}`;

/** Links to the runs of a periodic or parameterized job. */
function RunsLink({ job, base }: { job: JobListItem; base: string }) {
  const c = job.JobSummary.Children;
  const count = c ? c.Pending + c.Running + c.Dead : 0;
  if (count === 0) return <span class="dim">no runs</span>;
  return (
    <a href={query(`${base}jobs`, { parent: `${job.ID}@${job.Namespace}`, sort: "-SubmitTime" })}>
      <u>{pluralize(count, "run")}</u>
    </a>
  );
}

/** A table of jobs that are already loaded. Set runs if they are the runs of one job. */
export function JobTable({ jobs, overview, runs }: { jobs: JobListItem[]; overview?: Overview; runs?: boolean }) {
  const columns = jobColumns(overview, new Set(jobs.map((j) => j.Namespace)).size > 1);
  return <Table columns={runs ? runColumns(columns) : columns} rows={jobs} id={jobID} />;
}

/** Adapts the columns of a job table to runs, which are named without their parent and have only one version. */
export function runColumns(columns: Column<JobListItem>[]): Column<JobListItem>[] {
  const name = (run: JobListItem) => (
    <a class="name" href={jobURL(run.ID, run.Namespace)}>
      {run.ID.slice((run.ParentID ?? "").length + 1)}
    </a>
  );
  const changes: Record<string, Partial<Column<JobListItem>>> = {
    Job: { title: "Run", width: "42%", cell: name },
    Updated: { title: "Started" },
  };
  return columns.filter((c) => c.title !== "Version").map((c) => ({ ...c, ...changes[c.title] }));
}
