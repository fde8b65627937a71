import "./job.css";
import { filterString, query } from "../api";
import { applicationOfJob, applicationURL } from "../apps/application";
import { useMissingPermission } from "../auth";
import { useQuery } from "../live";
import { useOverview } from "../overview";
import { AllocTable, allocStatus, previousRank } from "../components/alloctable";
import { Ago, Panel, AllocStrip, ErrorPanel, ratioWidth } from "../components/common";
import { isLive, JobActions } from "../components/jobactions";
import { JobTable, countByState, jobStatus } from "../components/jobtable";
import { lazy } from "../components/lazy";
import { Logs } from "../components/logs";
import { Status } from "../components/icons";
import { RestartProgress } from "../components/restarts";
import { Scale } from "../components/scale";
import { StaleVariables } from "../components/stalevariables";
import { Versions } from "../components/versions";
import type { JobAllocs } from "../jobs/allocs";
import { Attention, useJobState } from "../jobs/attention";
import { JobFailure } from "../jobs/failure";
import { JobSummary } from "../jobs/summary";
import { parseNamespacedID, jobURL } from "../router";
import type { AllocListItem, JobListItem, JobView, Overview } from "../types";
import { formatCount, pluralize, formatMiB } from "../format";

const Scaling = lazy(async () => (await import("../components/scaling")).Scaling);
const Advice = lazy(async () => (await import("../components/advice")).Advice);
const JobCharts = lazy(async () => (await import("../jobs/charts")).JobCharts);
const JobVolumes = lazy(async () => (await import("../volumes/jobvolumes")).JobVolumes);

const maxRuns = 20;

/** The job page. The id has Nomad's form, "web@default". */
export function JobPage({ id }: { id: string }) {
  const { name, namespace } = parseNamespacedID(id);
  const { data: overview } = useOverview();
  const { state: loaded, error } = useJobState({ ID: name, Namespace: namespace });
  const noLogs = useMissingPermission("read-logs", namespace);
  if (!loaded) return error ? <ErrorPanel error={error} /> : <p class="dim">Loading…</p>;

  const { job, allocs, found, deployments, failure, failing } = loaded;
  const scaled = (job.TaskGroups ?? []).filter((g) => g.Scaling || g.Tasks?.some((t) => t.ScalingPolicies));
  const { state, label } = jobStatus(job as never, found.Problems?.[0]);
  return (
    <>
      <ul class="crumbs">
        <li>
          <a href="./">Applications</a>
        </li>
        <li>Namespace {namespace}</li>
        <li>
          <a href={applicationURL(applicationOfJob(name, namespace))}>
            {job.Stack || job.ScheduleOf || job.ParentID || job.ID}
          </a>
        </li>
        {job.ParentID && (
          <li>
            <a href={jobURL(job.ParentID, namespace)}>Job {job.ParentID}</a>
          </li>
        )}
        <li>{job.ParentID ? "Run" : "Job"}</li>
      </ul>
      <div class="title">
        <h1>{job.Name}</h1>
        <p>
          <Status state={state}>{label}</Status>
        </p>
        <JobActions job={job} deployments={deployments} />
      </div>
      <RestartProgress namespace={job.Namespace} jobs={[job.ID]} />
      <div class="cols job">
        <div class="stack">
          <div class="stack lead">
            <Attention state={loaded} />
            {(job.Periodic || job.ParameterizedJob) && <Runs job={job} overview={overview} />}
            {allocs.items.length > 0 && !noLogs && <JobLogs job={job} allocs={allocs.items} />}
          </div>
          <Groups job={job} />
          {allocs.items.length > 0 && <Allocs allocs={allocs} />}
          {scaled.length > 0 && !job.Stop && <Scaling job={job} groups={scaled} />}
          {job.TaskGroups?.some((g) => g.Volumes) && <JobVolumes job={job} />}
          <StaleVariables job={job} />
          <Warnings allocs={allocs.items} />
          {!failing && failure && <JobFailure job={job} failure={failure} current={false} />}
          {allocs.items.length > 0 && <JobCharts job={job} />}
        </div>
        <div class="stack">
          <JobSummary job={job} allocs={allocs.items} hosts={found} />
          <Versions job={job} />
          <JobDetails job={job} />
          {job.Status !== "dead" && <Advice job={job} />}
        </div>
      </div>
    </>
  );
}

/** Lists the distinct warnings that nodes have reported for the live allocations. */
function Warnings({ allocs }: { allocs: AllocListItem[] }) {
  const warnings = allocs
    .filter(isLive)
    .flatMap((a) => Object.entries(a.TaskStates ?? {}))
    .flatMap(([task, t]) =>
      (t.Events ?? []).filter((e) => e.Type === "Warning").map((e) => `Task ${task}: ${e.Message}`),
    );
  return warnings.length > 0 ? (
    <Panel title="Warnings">
      {[...new Set(warnings)].map((w) => (
        <p key={w} class="empty wrap">
          {w}
        </p>
      ))}
    </Panel>
  ) : null;
}

/** Lists the child jobs of a periodic or parameterized job. */
function Runs({ job, overview }: { job: JobView; overview?: Overview }) {
  const filter = `ParentID == ${filterString(job.ID)}`;
  const params = { namespace: job.Namespace, prefix: `${job.ID}/`, filter, sort: "-CreateIndex", per_page: maxRuns };
  const { data: runs, total = 0 } = useQuery<JobListItem[]>(query("v1/jobs", { ...params, stale: true }));
  if (!runs) return null;
  const all = query("jobs", { parent: `${job.ID}@${job.Namespace}`, sort: "-SubmitTime" });
  return (
    <Panel title="Runs" note="newest first" end={total > 0 && <a href={all}>All {pluralize(total, "run")}</a>}>
      {runs.length > 0 ? <JobTable jobs={runs} overview={overview} runs /> : <p class="empty">No runs yet.</p>}
    </Panel>
  );
}

function Groups({ job }: { job: JobView }) {
  const summary = job.JobSummary.Summary ?? {};
  const isParent = job.Periodic || job.ParameterizedJob; // the allocations belong to its child jobs
  const batch = job.Type === "batch" || job.Type === "sysbatch";
  const system = job.Type === "system" || job.Type === "sysbatch";
  const groups = Object.values(summary);
  const readyWidth = ratioWidth(groups.map((s) => s.Wanted));
  return (
    <Panel title="Task groups">
      <table>
        <colgroup>
          <col />
          <col class="wide" style={{ width: "40%" }} />
          <col style={{ width: groups.some((s) => s.Sleeping) ? `max(120px, ${readyWidth})` : readyWidth }} />
          <col class="wide" style={{ width: "110px" }} />
          <col style={{ width: "112px" }} />
        </colgroup>
        <thead>
          <tr>
            <th scope="col">Group</th>
            <th scope="col" class="wide">
              Allocations
            </th>
            <th scope="col" class="num">
              {batch ? "Running" : "Ready"}
            </th>
            <th scope="col" class="wide num" title="Memory per allocation in the job file">
              Reserved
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
                <td>
                  {g.Name}
                  {g.Singleton && <span class="dim"> singleton</span>}
                  {g.Ordered && <span class="dim"> ordered</span>}
                </td>
                {s?.Sleeping || g.Schedule ? (
                  <>
                    <td class="wide" />
                    <td class="num">{g.Schedule ? "scheduled" : <Status state="sleeping" />}</td>
                  </>
                ) : (
                  <>
                    <td class="wide">{s && !job.Stop && <AllocStrip states={countByState(job, s)} />}</td>
                    <td class="num">
                      {s && !isParent ? `${formatCount(batch ? s.Running : s.Ready)} of ${formatCount(s.Wanted)}` : ""}
                    </td>
                  </>
                )}
                <td class="wide num dim">{formatMiB(memory)}</td>
                <td class="num">{!system && !job.Stop && !g.Schedule && <Scale job={job} group={g.Name} />}</td>
              </tr>
            );
          })}
        </tbody>
      </table>
    </Panel>
  );
}

function Allocs({ allocs: { items, total } }: { allocs: JobAllocs }) {
  const previous = items.filter((a) => allocStatus(a).rank === previousRank).length;
  return (
    <Panel
      title="Allocations"
      note={previous > 0 ? `includes ${formatCount(previous)} previous` : undefined}
      end={total > items.length ? `${formatCount(items.length)} of ${formatCount(total)}, unhealthy first` : undefined}
    >
      <AllocTable allocs={items} on="job" />
    </Panel>
  );
}

/** Shows the logs of the live allocations, or of the last allocation if none is live. */
function JobLogs({ job, allocs }: { job: JobView; allocs: AllocListItem[] }) {
  const live = allocs.filter(isLive);
  const last = allocs.reduce((a, b) => (a.CreateIndex > b.CreateIndex ? a : b));
  const sources = live.length > 0 ? live : [last];
  const streams = sources.reduce((n, a) => n + 2 * Object.keys(a.TaskStates ?? {}).length, 0);
  return (
    <Logs
      source={{
        job: job.ID,
        namespace: job.Namespace,
        streams,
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
