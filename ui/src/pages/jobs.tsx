import { useState } from "preact/hooks";
import { Failure, query, request, write } from "../api";
import { namespace, useOverview } from "../overview";
import { Action } from "../components/dialog";
import { jobColumns, jobID } from "../components/jobtable";
import { type Column, LongTable } from "../components/table";
import { asked, keep } from "../router";
import type { AllocListItem, JobListItem } from "../types";
import { count, counted } from "../format";
import "./jobs.css";

/** What a filter keeps, by how jobs stand. */
const states: Record<string, string[]> = {
  trouble: ["unplaced", "failing", "missing", "promote"],
  changing: ["rollout", "starting"],
  running: ["running", "scheduled"],
  ended: ["complete", "stopped"],
};

const types = ["service", "batch", "system", "sysbatch"];

/** The filter of the address, as the server reads it. */
function filter(): string {
  const search = JSON.stringify(asked("search"));
  const standing = states[asked("state")]?.map((s) => `Standing == ${s}`).join(" or ");
  return [
    asked("search") && `(ID contains ${search} or Name contains ${search})`,
    standing && `(${standing})`,
    types.includes(asked("type")) && `Type == ${asked("type")}`,
  ].filter(Boolean).join(" and ");
}

export function JobsPage() {
  const { data: overview } = useOverview();
  const [total, found] = useState<number>();
  const [chosen, choose] = useState(new Map<string, JobListItem>());
  const all = asked("search") + asked("state") + asked("type") === "";
  const several = namespace.value === "*" && (overview?.Namespaces?.length ?? 0) > 1;
  const box: Column<JobListItem> = {
    title: "Choose", quiet: true, width: "40px", class: "pick wide",
    cell: (job) => (
      <input type="checkbox" aria-label={`Choose ${job.Name}`} checked={chosen.has(jobID(job))}
        onChange={(e) => {
          const next = new Map(chosen);
          if (e.currentTarget.checked) next.set(jobID(job), job);
          else next.delete(jobID(job));
          choose(next);
        }} />
    ),
  };
  return (
    <>
      <div class="title">
        <h1>Jobs</h1>
        {total !== undefined && <p>{count(total)}{asked("sort") ? "" : ", troubled ones first"}</p>}
        <div class="do actions"><a class="btn" href="jobs/run">Run a job</a></div>
      </div>
      <div class="tools">
        <input class="field" type="search" placeholder="Name" aria-label="Search jobs by name" value={asked("search")}
          onInput={(e) => keep("search", e.currentTarget.value)} />
        <div class="do" role="group" aria-label="State">
          {["", ...Object.keys(states)].map((k) => (
            <button key={k} class="btn" aria-pressed={asked("state") === k} onClick={() => keep("state", k)}>
              {k === "" ? "All" : k[0]!.toUpperCase() + k.slice(1)}
            </button>
          ))}
        </div>
        <select class="field" aria-label="Type" value={asked("type")} onChange={(e) => keep("type", e.currentTarget.value)}>
          <option value="">all types</option>
          {types.map((t) => <option key={t}>{t}</option>)}
        </select>
      </div>
      {chosen.size > 0 && <Chosen jobs={[...chosen.values()]} done={() => choose(new Map())} />}
      <LongTable label="Jobs" start="Standing" columns={[box, ...jobColumns(overview, several)]} id={jobID} found={found}
        path={query("v1/jobs", { stale: true, namespace: namespace.value, filter: filter() })}
        empty={<Empty all={all} />} />
    </>
  );
}

function Empty({ all }: { all: boolean }) {
  return (
    <div class="empty">
      <b>{all ? "There are no jobs yet" : "No job is like that"}</b>
      {all ? (
        <code class="mono">drover job init && drover job run hello.nomad.hcl</code>
      ) : (
        <div class="do">
          <button class="btn" onClick={() => ["search", "state", "type"].forEach((name) => keep(name, ""))}>Show all</button>
        </div>
      )}
    </div>
  );
}

const running = (jobs: JobListItem[]) =>
  jobs.reduce((sum, j) => Object.values(j.JobSummary.Summary ?? {}).reduce((n, g) => n + g.Running + g.Starting, sum), 0);

const path = (job: JobListItem, tail = "") =>
  query(`v1/job/${encodeURIComponent(job.ID)}${tail}`, { namespace: job.Namespace });

/** Commands that do the same, a line each. */
function commands(verb: string, jobs: JobListItem[]): string {
  const shown = 4;
  const lines = jobs.slice(0, shown).map((j) =>
    `drover job ${verb} ${j.ID}${j.Namespace === "default" ? "" : ` --namespace ${j.Namespace}`}`);
  return [...lines, ...(jobs.length > shown ? [`# and ${jobs.length - shown} more`] : [])].join("\n");
}

/** What can be done with the chosen jobs together. */
function Chosen({ jobs, done }: { jobs: JobListItem[]; done: () => void }) {
  const some = counted(jobs.length, "job");
  const allocs = counted(running(jobs), "allocation");
  const finish = (act: (job: JobListItem) => Promise<unknown>) => () => each(jobs, act).then(done);
  return (
    <div class="chosen" role="region" aria-label="Chosen jobs">
      <b>{some} chosen</b>
      <Action label="Stop" needs="submit-job" of={jobs[0]?.Namespace} title={`Stop ${some}?`} command={commands("stop", jobs)}
        run={finish((job) => request(path(job), { method: "DELETE" }))}>
        This stops {allocs}. The jobs can be started again.
      </Action>
      <Action label="Restart" needs="alloc-lifecycle" of={jobs[0]?.Namespace} title={`Restart ${some}?`} command={commands("restart", jobs)} run={finish(restart)}>
        This restarts {allocs}, of each job one after the other. The jobs do not change.
      </Action>
      <button class="btn" onClick={done}>Choose none</button>
    </div>
  );
}

async function restart(job: JobListItem) {
  const res = await request(path(job, "/allocations"));
  for (const a of (await res.json()) as AllocListItem[]) {
    if (a.DesiredStatus === "run" && a.ClientStatus === "running") await write(`v1/client/allocation/${a.ID}/restart`, {});
  }
}

/** Does something with every job, also when it fails with some, and then says so. */
async function each(jobs: JobListItem[], act: (job: JobListItem) => Promise<unknown>) {
  const results = await Promise.allSettled(jobs.map(act));
  const failed = results.flatMap((r, i) => (r.status === "rejected" ? [{ job: jobs[i]!, why: r.reason as Error }] : []));
  if (failed.length === 0) return;
  const { job, why } = failed[0]!;
  throw new Failure("partly", `It failed for ${failed.length} of ${counted(jobs.length, "job")}, for ${job.ID}: ${why.message}`,
    why instanceof Failure ? why.next : "");
}
