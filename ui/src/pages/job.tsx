import "./job.css";
import { query } from "../api";
import { useQuery } from "../live";
import { jobProblems, useOverview } from "../overview";
import { AllocTable, sortBySeverity, allocStatus, previousRank } from "../components/alloctable";
import { Ago, Panel, AllocStrip, ErrorPanel } from "../components/common";
import { isLive, JobActions, Scale } from "../components/jobactions";
import { JobTable, countByState, jobStatus } from "../components/jobtable";
import { Logs } from "../components/logs";
import { Status } from "../components/icons";
import { ProblemItem } from "../components/problem";
import { PlacementFailures } from "../components/placementfailures";
import { DeploymentPanel } from "../components/deployment";
import { StaleVariables } from "../components/stalevariables";
import { Versions } from "../components/versions";
import { parseNamespacedID, jobURL } from "../router";
import type { AllocListItem, DeploymentView, Explanation, JobListItem, JobView, Overview } from "../types";
import { formatCount, pluralize, formatMiB } from "../format";

const maxRows = 200;
const maxRuns = 20;

/** The job page. The id has Nomad's form, "web@default". */
export function JobPage({ id }: { id: string }) {
  const { name, namespace } = parseNamespacedID(id);
  const path = (tail = "") => query(`v1/job/${encodeURIComponent(name)}${tail}`, { namespace, stale: true });
  const { data: overview } = useOverview();
  const { data: job, error } = useQuery<JobView>(path());
  const { data: allocs } = useQuery<AllocListItem[]>(path("/allocations"));
  const { data: deployments } = useQuery<DeploymentView[]>(path("/deployments"));
  if (!job) return error ? <ErrorPanel error={error} /> : null;
  // Shown in the deployment panel.
  const problems = jobProblems(overview, name, namespace).filter((p) => p.Kind !== "promote");
  const { state, label } = jobStatus(job as never, overview);
  const deployment = deployments?.find((d) => d.JobVersion === job.Version);
  return (
    <>
      <ul class="crumbs">
        <li>
          <a href="jobs">Jobs</a>
        </li>
        {job.ParentID && (
          <li>
            <a href={jobURL(job.ParentID, namespace)}>{job.ParentID}</a>
          </li>
        )}
        <li>{namespace}</li>
      </ul>
      <div class="title">
        <h1>{job.Name}</h1>
        <p>
          <Status state={state}>{label}</Status>
        </p>
        <JobActions job={job} allocs={allocs ?? []} />
      </div>
      <div class="cols">
        <div class="stack">
          {problems.length > 0 && (
            <section class="panel" aria-label="Problem">
              <ul>
                {problems.map((p) => (
                  <ProblemItem key={p.Kind} problem={p} onSubjectPage />
                ))}
              </ul>
            </section>
          )}
          {job.Blocked && <Unplaced path={path("/why")} />}
          {deployment && !job.Stop && <DeploymentPanel deployment={deployment} allocs={allocs ?? []} />}
          <Groups job={job} />
          <StaleVariables allocs={allocs ?? []} />
          {(job.Periodic || job.ParameterizedJob) && <Runs job={job} overview={overview} />}
          {allocs && allocs.length > 0 && <Allocs allocs={allocs} />}
          {allocs && allocs.length > 0 && <JobLogs job={job} allocs={allocs} />}
        </div>
        <div class="stack">
          <JobDetails job={job} />
          <Versions job={job} />
        </div>
      </div>
    </>
  );
}

/** Lists the reasons why allocations cannot be placed. */
function Unplaced({ path }: { path: string }) {
  const { data } = useQuery<Explanation>(path);
  const groups = (data?.Groups ?? []).filter((g) => g.Unplaced > 0);
  return groups.length > 0 ? (
    <Panel title="Placement failures">
      <PlacementFailures groups={groups} />
    </Panel>
  ) : null;
}

/** Lists the child jobs of a periodic or parameterized job. */
function Runs({ job, overview }: { job: JobView; overview?: Overview }) {
  const { data } = useQuery<JobListItem[]>(
    query("v1/jobs", { namespace: job.Namespace, prefix: `${job.ID}/`, reverse: true, per_page: maxRuns, stale: true }),
  );
  const runs = (data ?? []).filter((j) => j.ParentID === job.ID);
  return (
    <Panel
      title="Runs"
      note={job.NextRuns?.length ? <>next at {new Date(job.NextRuns[0]! / 1e6).toLocaleString()}</> : undefined}
    >
      {runs.length > 0 ? <JobTable jobs={runs} overview={overview} /> : <p class="empty">No runs yet.</p>}
    </Panel>
  );
}

function Groups({ job }: { job: JobView }) {
  const summary = job.JobSummary.Summary ?? {};
  const isParent = job.Periodic || job.ParameterizedJob; // the allocations belong to its child jobs
  const batch = job.Type === "batch" || job.Type === "sysbatch";
  const system = job.Type === "system" || job.Type === "sysbatch";
  return (
    <Panel title="Task groups">
      <table>
        <colgroup>
          <col style={{ width: "22%" }} />
          <col />
          <col style={{ width: "76px" }} />
          <col class="wide" style={{ width: "110px" }} />
          <col style={{ width: "112px" }} />
        </colgroup>
        <thead>
          <tr>
            <th scope="col">Group</th>
            <th scope="col">Allocations</th>
            <th scope="col" class="num">
              {batch ? "Running" : "Ready"}
            </th>
            <th scope="col" class="wide num" title="Memory per allocation">
              Memory
            </th>
            <th scope="col">
              <span class="sr">Actions</span>
            </th>
          </tr>
        </thead>
        <tbody>
          {(job.TaskGroups ?? []).map((g) => {
            const s = summary[g.Name];
            const memory = (g.Tasks ?? []).reduce((sum, t) => sum + (t.Resources?.MemoryMB ?? 0), 0);
            return (
              <tr key={g.Name}>
                <td>{g.Name}</td>
                <td>{s && !job.Stop && <AllocStrip states={countByState(job.Type, s)} />}</td>
                <td class="num">
                  {s && !isParent ? `${formatCount(batch ? s.Running : s.Ready)} of ${formatCount(s.Wanted)}` : ""}
                </td>
                <td class="wide num dim">{formatMiB(memory)}</td>
                <td class="num">{!system && !job.Stop && <Scale job={job} group={g} />}</td>
              </tr>
            );
          })}
        </tbody>
      </table>
    </Panel>
  );
}

function Allocs({ allocs }: { allocs: AllocListItem[] }) {
  const sorted = sortBySeverity(allocs);
  const previous = sorted.filter((a) => allocStatus(a).rank === previousRank).length;
  return (
    <Panel
      title="Allocations"
      note={previous > 0 ? `includes ${formatCount(previous)} previous` : undefined}
      end={sorted.length > maxRows ? `first ${maxRows} of ${formatCount(sorted.length)}` : undefined}
    >
      <AllocTable allocs={sorted.slice(0, maxRows)} on="job" />
    </Panel>
  );
}

/** Shows the logs of the live allocations, or of the last allocation if none is live. */
function JobLogs({ job, allocs }: { job: JobView; allocs: AllocListItem[] }) {
  const live = allocs.filter(isLive);
  const last = allocs.reduce((a, b) => (a.CreateIndex > b.CreateIndex ? a : b));
  const sources = live.length > 0 ? live : [last];
  const streams = sources.reduce((n, a) => n + 2 * Object.keys(a.TaskStates ?? {}).length, 0);
  // Round up to a power of two, so that a small change in the count does not restart the stream.
  const rounded = 2 ** Math.ceil(Math.log2(Math.max(1, streams)));
  return (
    <Logs
      source={{
        job: job.ID,
        namespace: job.Namespace,
        streams: rounded,
        ...(live.length > 0 ? {} : { allocs: [last.ID] }),
      }}
      note={live.length > 0 ? pluralize(live.length, "allocation") : "last allocation"}
    />
  );
}

function JobDetails({ job }: { job: JobView }) {
  return (
    <Panel title="Job">
      <dl class="properties">
        <dt>Type</dt>
        <dd>{job.Type}</dd>
        <dt>Version</dt>
        <dd>{job.Version}</dd>
        <dt>Updated</dt>
        <dd>
          <Ago at={job.SubmitTime} /> ago
        </dd>
        <dt>Priority</dt>
        <dd>{job.Priority}</dd>
        <dt>Node pool</dt>
        <dd>{job.NodePool}</dd>
        <dt>Datacenters</dt>
        <dd>{(job.Datacenters ?? []).join(", ")}</dd>
        {job.Stack && (
          <>
            <dt>Stack</dt>
            <dd>{job.Stack}</dd>
          </>
        )}
      </dl>
    </Panel>
  );
}
