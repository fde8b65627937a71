import { useState } from "preact/hooks";
import { ApiError, filterString, query, request } from "../api";
import { namespace, useOverview } from "../overview";
import { Action } from "../components/dialog";
import { DeployButton } from "../deploy/button";
import { namespaceFlag } from "../jobs/address";
import { Options } from "../components/menu";
import { useCertificateState } from "../ingress/uncertified";
import { routeTargets } from "../jobs/urls";
import { restartJob } from "../components/jobactions";
import { jobColumns, jobID, runColumns } from "../components/jobtable";
import { type Column, PagedTable } from "../components/table";
import { getParam, jobURL, parseNamespacedID, setParam } from "../router";
import type { JobListItem } from "../types";
import { formatList, pluralize, shellQuote } from "../format";
import "./jobs.css";

/** Maps the values of the URL's state parameter, which bookmarks contain, to the API's Standing values. */
const states: Record<string, string[]> = {
  trouble: ["unplaced", "failing", "missing", "promote"],
  changing: ["rollout", "starting"],
  running: ["running", "scheduled"],
  ended: ["complete", "stopped"],
};

const stateLabels: Record<string, string> = {
  "": "All",
  trouble: "Unhealthy",
  changing: "Deploying",
  running: "Running",
  ended: "Stopped",
};

const types = ["service", "batch", "system", "sysbatch"];

/**
 * Builds the server-side filter expression from the URL. Runs are represented by their parent, unless the user asks for
 * them or for unhealthy jobs.
 */
function filter(parent?: string): string {
  const grouped = !parent && !getParam("runs") && getParam("state") !== "trouble";
  const search = filterString(getParam("search"));
  const byStatus = states[getParam("state")]?.map((s) => `Standing == ${s}`).join(" or ");
  return [
    getParam("search") && `(ID contains ${search} or Name contains ${search} or Stack == ${search})`,
    byStatus && `(${byStatus})`,
    parent && `ParentID == ${filterString(parent)}`,
    grouped && 'ParentID == ""',
    types.includes(getParam("type")) && `Type == ${getParam("type")}`,
  ]
    .filter(Boolean)
    .join(" and ");
}

export function JobsPage() {
  const { data: overview } = useOverview();
  const [total, setTotal] = useState<number>();
  const [selected, setSelected] = useState(new Map<string, JobListItem>());
  const unfiltered = getParam("search") + getParam("state") + getParam("type") === "";
  const showNamespace = namespace.value === "*" && (overview?.Namespaces?.length ?? 0) > 1;
  const parent = getParam("parent") ? parseNamespacedID(getParam("parent")) : undefined;
  const columns = jobColumns(overview, showNamespace);
  const selectColumn: Column<JobListItem> = {
    title: "Select",
    hideTitle: true,
    width: "40px",
    class: "select wide",
    cell: (job) => (
      <input
        type="checkbox"
        aria-label={`Select ${job.Name}`}
        checked={selected.has(jobID(job))}
        onChange={(e) => {
          const next = new Map(selected);
          if (e.currentTarget.checked) next.set(jobID(job), job);
          else next.delete(jobID(job));
          setSelected(next);
        }}
      />
    ),
  };
  return (
    <>
      {parent && (
        <ul class="crumbs">
          <li>
            <a href="jobs">Jobs</a>
          </li>
          <li>
            <a href={jobURL(parent.name, parent.namespace)}>{parent.name}</a>
          </li>
        </ul>
      )}
      <div class="title">
        <h1>{parent ? `Runs of ${parent.name}` : "Jobs"}</h1>
        {total !== undefined && (
          <p>
            {pluralize(total, parent ? "run" : "job")}
            {getParam("sort") ? "" : ", unhealthy first"}
          </p>
        )}
        <DeployButton />
      </div>
      <div class="toolbar">
        <input
          class="field"
          type="search"
          placeholder="Name"
          aria-label="Search jobs by name"
          value={getParam("search")}
          onInput={(e) => setParam("search", e.currentTarget.value)}
        />
        <Options used={["state", "type", "runs"].some(getParam)}>
          <div class="buttons" role="group" aria-label="Status">
            {["", ...Object.keys(states)].map((k) => (
              <button key={k} class="btn" aria-pressed={getParam("state") === k} onClick={() => setParam("state", k)}>
                {stateLabels[k]}
              </button>
            ))}
          </div>
          <select
            class="field"
            aria-label="Type"
            value={getParam("type")}
            onChange={(e) => setParam("type", e.currentTarget.value)}
          >
            <option value="">All types</option>
            {types.map((t) => (
              <option key={t}>{t}</option>
            ))}
          </select>
          {!parent && (
            <button
              class="btn"
              aria-pressed={getParam("runs") !== ""}
              title="List each run of periodic and parameterized jobs"
              onClick={() => setParam("runs", getParam("runs") ? "" : "1")}
            >
              Show runs
            </button>
          )}
        </Options>
      </div>
      {selected.size > 0 && <BulkActions jobs={[...selected.values()]} onDone={() => setSelected(new Map())} />}
      <PagedTable
        label="Jobs"
        defaultSort="Standing"
        columns={[selectColumn, ...(parent ? runColumns(columns) : withDetails(columns))]}
        id={jobID}
        onTotal={setTotal}
        path={query("v1/jobs", {
          stale: true,
          details: !parent,
          namespace: parent?.namespace ?? namespace.value,
          filter: filter(parent?.name),
        })}
        empty={<Empty unfiltered={unfiltered && !parent} />}
      />
    </>
  );
}

const imagesOf = (job: JobListItem) => (job.Images ?? []).map((image) => image.split("@")[0]!);
const targetsOf = (job: JobListItem) => routeTargets(job.Routes ?? []);
const more = (all: unknown[]) => all.length > 1 && <small> +{all.length - 1}</small>;

function FirstURL({ job }: { job: JobListItem }) {
  const { href, label = "" } = targetsOf(job)[0] ?? {};
  const certificate = useCertificateState(label, job.Namespace, job.ID);
  if (certificate === "missing") return <span class="dim">no certificate</span>;
  if (certificate === "unchecked") return <>{label} (certificate not checked)</>;
  if (!href || certificate === undefined) return <>{label}</>;
  return (
    <a href={href} target="_blank" rel="noopener noreferrer">
      <u>{href.replace(/^https?:\/\//, "")}</u>
    </a>
  );
}

const detailColumns: Column<JobListItem>[] = [
  {
    title: "URL",
    class: "wide",
    tooltip: (job) => formatList(targetsOf(job).map((t) => t.label)),
    cell: (job) => [<FirstURL job={job} />, more(targetsOf(job))],
  },
  {
    title: "Image",
    class: "wide",
    tooltip: (job) => formatList(imagesOf(job)),
    // The registry and the path would hide the tag.
    cell: (job) => [imagesOf(job)[0]?.split("/").at(-1), more(imagesOf(job))],
  },
];

/** Adds the URL and the image after the status, and makes room for them. */
function withDetails(columns: Column<JobListItem>[]): Column<JobListItem>[] {
  const widths: Record<string, string> = { Job: "", Allocations: "11%" };
  return columns.flatMap((c) => (c.title === "Status" ? [c, ...detailColumns] : { ...c, width: widths[c.title] ?? c.width }));
}

function Empty({ unfiltered }: { unfiltered: boolean }) {
  return (
    <div class="empty">
      <b>{unfiltered ? "No jobs yet" : "No matching jobs"}</b>
      {unfiltered ? (
        "Each application that you deploy runs as one or more jobs."
      ) : (
        <div class="buttons">
          <button
            class="btn"
            onClick={() => ["search", "state", "type", "parent"].forEach((name) => setParam(name, ""))}
          >
            Clear filters
          </button>
        </div>
      )}
    </div>
  );
}

const countRunning = (jobs: JobListItem[]) =>
  jobs.reduce(
    (sum, j) => Object.values(j.JobSummary.Summary ?? {}).reduce((n, g) => n + g.Running + g.Starting, sum),
    0,
  );

const path = (job: JobListItem, tail = "") =>
  query(`v1/job/${encodeURIComponent(job.ID)}${tail}`, { namespace: job.Namespace });

/** Returns the equivalent CLI commands, one per line. */
function commands(verb: string, jobs: JobListItem[]): string {
  const maxShown = 4;
  const lines = jobs
    .slice(0, maxShown)
    .map((j) => `drover job ${verb} ${shellQuote(j.ID)}${namespaceFlag(j.Namespace)}`);
  return [...lines, ...(jobs.length > maxShown ? [`# and ${jobs.length - maxShown} more`] : [])].join("\n");
}

/** The actions on the selected jobs. */
function BulkActions({ jobs, onDone }: { jobs: JobListItem[]; onDone: () => void }) {
  const jobCount = pluralize(jobs.length, "job");
  const allocs = pluralize(countRunning(jobs), "allocation");
  const finish = (action: (job: JobListItem) => Promise<unknown>) => () => forEachJob(jobs, action).then(onDone);
  return (
    <div class="selection" role="region" aria-label="Selected jobs">
      <b>{jobCount} selected</b>
      <Action
        label="Stop"
        danger
        capability="submit-job"
        namespace={jobs[0]?.Namespace}
        title={`Stop ${jobCount}?`}
        command={commands("stop", jobs)}
        run={finish((job) => request(path(job), { method: "DELETE" }))}
      >
        <p class="loss">
          This stops {allocs}. What {formatList(jobs.map((j) => j.ID))} {jobs.length === 1 ? "holds" : "hold"} in memory
          or wrote outside of volumes is lost.
        </p>
        <p>Volumes are kept, and the jobs can be started again.</p>
      </Action>
      <Action
        label="Restart"
        capability="alloc-lifecycle"
        namespace={jobs[0]?.Namespace}
        title={`Restart ${jobCount}?`}
        command={commands("restart", jobs)}
        run={finish(restartJob)}
      >
        This restarts {allocs} of {formatList(jobs.map((j) => j.ID))}, within each group's disruption budget. They lose
        what they hold in memory and their open connections.
      </Action>
      <button class="btn" onClick={onDone}>
        Clear selection
      </button>
    </div>
  );
}

/** Applies an action to every job, continuing after errors, and throws if any of them failed. */
async function forEachJob(jobs: JobListItem[], action: (job: JobListItem) => Promise<unknown>) {
  const results = await Promise.allSettled(jobs.map(action));
  const failed = results.flatMap((r, i) =>
    r.status === "rejected" ? [{ job: jobs[i]!, error: r.reason as Error }] : [],
  );
  if (failed.length === 0) return;
  const { job, error } = failed[0]!;
  throw new ApiError(
    "partly",
    `Failed for ${failed.length} of ${pluralize(jobs.length, "job")}. Job ${job.ID}: ${error.message}`,
    error instanceof ApiError ? error.next : "",
  );
}
