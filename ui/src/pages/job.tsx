import "./job.css";
import { query } from "../api";
import { useView } from "../live";
import { problemsOf, useOverview } from "../overview";
import { AllocTable, byTrouble, standingOf } from "../components/alloctable";
import { Ago, Panel, Strip, Trouble } from "../components/common";
import { current, JobActions, Scale } from "../components/jobactions";
import { JobTable, standing, stateOf } from "../components/jobtable";
import { Logs } from "../components/logs";
import { Status } from "../components/icons";
import { ProblemItem } from "../components/problem";
import { Reasons } from "../components/placementfailures";
import { Rollout } from "../components/deployment";
import { StaleVariables } from "../components/stalevariables";
import { Versions } from "../components/versions";
import { jobOf, toJob } from "../router";
import type { AllocListItem, DeploymentView, Explanation, JobListItem, JobView, Overview } from "../types";
import { count, counted, size } from "../format";

const mostRows = 200;
const mostRuns = 20;

/** id is "web@default", as Nomad has it. */
export function JobPage({ id }: { id: string }) {
  const { name, namespace } = jobOf(id);
  const path = (tail = "") => query(`v1/job/${encodeURIComponent(name)}${tail}`, { namespace, stale: true });
  const { data: overview } = useOverview();
  const { data: job, error } = useView<JobView>(path());
  const { data: allocs } = useView<AllocListItem[]>(path("/allocations"));
  const { data: deployments } = useView<DeploymentView[]>(path("/deployments"));
  if (!job) return error ? <Trouble error={error} /> : null;
  const problems = problemsOf(overview, name, namespace).filter((p) => p.Kind !== "promote"); // the deployment shows that
  const { state, words } = stateOf(job as never, overview);
  const rollout = deployments?.find((d) => d.JobVersion === job.Version);
  return (
    <>
      <ul class="crumbs">
        <li><a href="jobs">Jobs</a></li>
        {job.ParentID && <li><a href={toJob(job.ParentID, namespace)}>{job.ParentID}</a></li>}
        <li>{namespace}</li>
      </ul>
      <div class="title">
        <h1>{job.Name}</h1>
        <p><Status state={state}>{words}</Status></p>
        <JobActions job={job} allocs={allocs ?? []} />
      </div>
      <div class="cols">
        <div class="stack">
          {problems.length > 0 && (
            <section class="panel" aria-label="Problem">
              <ul>{problems.map((p) => <ProblemItem key={p.Kind} problem={p} here />)}</ul>
            </section>
          )}
          {job.Blocked && <Unplaced path={path("/why")} />}
          {rollout && !job.Stop && <Rollout deployment={rollout} allocs={allocs ?? []} />}
          <Groups job={job} />
          <StaleVariables allocs={allocs ?? []} />
          {(job.Periodic || job.ParameterizedJob) && <Runs job={job} overview={overview} />}
          {allocs && allocs.length > 0 && <Allocs allocs={allocs} />}
          {allocs && allocs.length > 0 && <JobLogs job={job} allocs={allocs} />}
        </div>
        <div class="stack">
          <Facts job={job} />
          <Versions job={job} />
        </div>
      </div>
    </>
  );
}

/** Every reason why allocations have no place. */
function Unplaced({ path }: { path: string }) {
  const { data } = useView<Explanation>(path);
  const groups = (data?.Groups ?? []).filter((g) => g.Unplaced > 0);
  return groups.length > 0 ? <Panel title="Why allocations have no place"><Reasons groups={groups} /></Panel> : null;
}

/** What the job has started on its schedule, or when it was dispatched. */
function Runs({ job, overview }: { job: JobView; overview?: Overview }) {
  const { data } = useView<JobListItem[]>(
    query("v1/jobs", { namespace: job.Namespace, prefix: `${job.ID}/`, reverse: true, per_page: mostRuns, stale: true }));
  const runs = (data ?? []).filter((j) => j.ParentID === job.ID);
  return (
    <Panel title="Runs" note={job.NextRuns?.length ? <>next at {new Date(job.NextRuns[0]! / 1e6).toLocaleString()}</> : undefined}>
      {runs.length > 0 ? <JobTable jobs={runs} overview={overview} /> : <p class="empty">None has started yet.</p>}
    </Panel>
  );
}

function Groups({ job }: { job: JobView }) {
  const summary = job.JobSummary.Summary ?? {};
  const starts = job.Periodic || job.ParameterizedJob; // runs, which have the allocations
  const batch = job.Type === "batch" || job.Type === "sysbatch";
  const everywhere = job.Type === "system" || job.Type === "sysbatch";
  return (
    <Panel title="Groups">
      <table>
        <colgroup><col style={{ width: "22%" }} /><col /><col style={{ width: "76px" }} /><col class="wide" style={{ width: "110px" }} /><col style={{ width: "112px" }} /></colgroup>
        <thead>
          <tr>
            <th scope="col">Group</th>
            <th scope="col">Allocations</th>
            <th scope="col" class="num">{batch ? "Running" : "Ready"}</th>
            <th scope="col" class="wide num">Memory each</th>
            <th scope="col"><span class="sr">Change</span></th>
          </tr>
        </thead>
        <tbody>
          {(job.TaskGroups ?? []).map((g) => {
            const s = summary[g.Name];
            const memory = (g.Tasks ?? []).reduce((sum, t) => sum + (t.Resources?.MemoryMB ?? 0), 0);
            return (
              <tr key={g.Name}>
                <td>{g.Name}</td>
                <td>{s && !job.Stop && <Strip states={standing(job.Type, s)} />}</td>
                <td class="num">{s && !starts ? `${count(batch ? s.Running : s.Ready)} of ${count(s.Wanted)}` : ""}</td>
                <td class="wide num dim">{size(memory)}</td>
                <td class="num">{!everywhere && !job.Stop && <Scale job={job} group={g} />}</td>
              </tr>
            );
          })}
        </tbody>
      </table>
    </Panel>
  );
}

function Allocs({ allocs }: { allocs: AllocListItem[] }) {
  const sorted = byTrouble(allocs);
  const past = sorted.filter((a) => standingOf(a).rank === 9).length;
  return (
    <Panel title="Allocations" note={past > 0 ? `${counted(past, "of the past", "of the past")} at the end` : undefined}
      end={sorted.length > mostRows ? `the first ${mostRows} of ${count(sorted.length)}` : undefined}>
      <AllocTable allocs={sorted.slice(0, mostRows)} on="job" />
    </Panel>
  );
}

/** The logs of what runs, in one stream; of a job that has ended, those of its last allocation. */
function JobLogs({ job, allocs }: { job: JobView; allocs: AllocListItem[] }) {
  const live = allocs.filter(current);
  const last = allocs.reduce((a, b) => (a.CreateIndex > b.CreateIndex ? a : b));
  const of = live.length > 0 ? live : [last];
  const streams = of.reduce((n, a) => n + 2 * Object.keys(a.TaskStates ?? {}).length, 0);
  // A job that grows a little is still read by the same stream.
  const about = 2 ** Math.ceil(Math.log2(Math.max(1, streams)));
  return (
    <Logs of={{ job: job.ID, namespace: job.Namespace, streams: about, ...(live.length > 0 ? {} : { allocs: [last.ID] }) }}
      note={live.length > 0 ? `of ${counted(live.length, "allocation")}` : "of the last allocation"} />
  );
}

function Facts({ job }: { job: JobView }) {
  return (
    <Panel title="Job">
      <dl class="facts">
        <dt>Type</dt><dd>{job.Type}</dd>
        <dt>Version</dt><dd>{job.Version}</dd>
        <dt>Changed</dt><dd><Ago at={job.SubmitTime} /> ago</dd>
        <dt>Priority</dt><dd>{job.Priority}</dd>
        <dt>Node pool</dt><dd>{job.NodePool}</dd>
        <dt>Datacenters</dt><dd>{(job.Datacenters ?? []).join(", ")}</dd>
        {job.Stack && (<><dt>Stack</dt><dd>{job.Stack}</dd></>)}
      </dl>
    </Panel>
  );
}
