// The logs of a job as a full page. All settings are part of the URL, so that a view or a moment can be shared.
import { filterString, query } from "../api";
import { ErrorPanel } from "../components/common";
import { type LogSettings, LogViewer } from "../components/logs";
import { shortID } from "../format";
import { useJobAllocs } from "../jobs/allocs";
import { useQuery } from "../live";
import { getParam, jobURL, parseNamespacedID, setParam } from "../router";
import type { AllocListItem, AllocView, JobView } from "../types";

/** How much of the logs before a linked line is shown, in milliseconds. */
const context = 30_000;
/** The number of allocations that are read when one is followed through its replacements. */
const maxReplacements = 10;

const timeParam = (name: string) => (Number.isNaN(new Date(+getParam(name)).getTime()) ? 0 : +getParam(name));

const settingsFromURL = (): LogSettings => ({
  search: getParam("search"),
  errors: getParam("errors") !== "",
  stream: ["stdout", "stderr"].includes(getParam("stream")) ? getParam("stream") : "",
  previous: getParam("previous") !== "",
  from: timeParam("from") || (timeParam("at") && timeParam("at") - context),
  nowrap: getParam("nowrap") !== "",
  raw: getParam("raw") !== "",
});

function saveSettings(update: Partial<LogSettings>) {
  if ("from" in update) for (const name of ["at", "line"]) setParam(name, "");
  for (const [name, value] of Object.entries(update)) setParam(name, value === true ? "1" : String(value || ""));
}

/** Returns the IDs of an allocation and of the latest others with its name, which it replaces or that replace it. */
function useReplacements(id: string, job: string, namespace: string) {
  const { data: alloc, error } = useQuery<AllocView>(
    id ? query(`v1/allocation/${encodeURIComponent(id)}`, { stale: true }) : null,
  );
  const params = {
    filter: `Name == ${filterString(alloc?.Name ?? "")}`,
    sort: "-CreateIndex",
    per_page: maxReplacements,
  };
  const { data: named } = useQuery<AllocListItem[]>(
    alloc ? query(`v1/job/${encodeURIComponent(job)}/allocations`, { namespace, stale: true, ...params }) : null,
  );
  // The allocations of a system job all have the same name, and are replaced on their node.
  const related = named?.filter((a) => !a.JobType.startsWith("sys") || a.NodeID === alloc?.NodeID);
  return { alloc, error, ids: alloc && related && [...new Set([alloc.ID, ...related.map((a) => a.ID)])].sort() };
}

/** The id has the same form as a job's, "web@default". */
export function LogsPage({ id }: { id: string }) {
  const { name, namespace } = parseNamespacedID(id);
  const { data: job, error } = useQuery<JobView>(
    query(`v1/job/${encodeURIComponent(name)}`, { namespace, stale: true }),
  );
  const allocs = useJobAllocs(name, namespace).items;
  const selected = useReplacements(getParam("alloc"), name, namespace);
  if (!job) return error ? <ErrorPanel error={error} /> : null;
  const settings = settingsFromURL();
  const groups = job.TaskGroups ?? [];
  const tasks = [...new Set(groups.flatMap((g) => (g.Tasks ?? []).map((t) => t.Name)))];
  const running = Object.values(job.JobSummary.Summary ?? {}).reduce((n, g) => n + g.Running + g.Starting, 0);
  const implied = settings.from > 0 || job.Status === "dead" || getParam("alloc") !== "";
  const all = implied || getParam("stopped") !== "";
  const options = allocs.filter((a) => a.DesiredStatus === "run" && a.ID !== selected.alloc?.ID);
  const scope = (
    <>
      <select
        class="field"
        aria-label="Allocation"
        value={selected.alloc?.ID ?? (getParam("group") && `group ${getParam("group")}`)}
        onChange={({ currentTarget: { value } }) => {
          setParam("group", value.startsWith("group ") ? value.slice(6) : "");
          setParam("alloc", value.startsWith("group ") ? "" : value);
        }}
      >
        <option value="">All allocations</option>
        {groups.length > 1 && groups.map((g) => <option value={`group ${g.Name}`}>Group {g.Name}</option>)}
        {[...(selected.alloc ? [selected.alloc] : []), ...options]
          .sort((a, b) => a.TaskGroup.localeCompare(b.TaskGroup) || a.Index - b.Index)
          .map((a) => (
            <option key={a.ID} value={a.ID}>
              {`${a.TaskGroup}[${a.Index}] ${shortID(a.ID)} on ${a.NodeName}`}
            </option>
          ))}
      </select>
      {tasks.length > 1 && (
        <select
          class="field"
          aria-label="Task"
          value={getParam("task")}
          onChange={(e) => setParam("task", e.currentTarget.value)}
        >
          <option value="">All tasks</option>
          {tasks.map((t) => (
            <option key={t}>{t}</option>
          ))}
        </select>
      )}
      {!implied && (
        <button class="btn" aria-pressed={all} onClick={() => setParam("stopped", all ? "" : "1")}>
          Include stopped
        </button>
      )}
    </>
  );
  return (
    <div class="logs-page">
      <ul class="crumbs">
        <li>
          <a href="jobs">Jobs</a>
        </li>
        <li>
          <a href={jobURL(name, namespace)}>{name}</a>
        </li>
        <li>{namespace}</li>
      </ul>
      <div class="title">
        <h1>Logs of {job.Name}</h1>
        <div class="buttons actions">{scope}</div>
      </div>
      {selected.error && !selected.alloc && <ErrorPanel error={selected.error} />}
      {(selected.ids || !getParam("alloc")) && (
        <LogViewer
          key={job.Status === "dead"} // the stream ends with the job, so reopen it when the job starts again
          source={{
            job: name,
            namespace,
            allocs: selected.ids,
            all,
            group: getParam("group"),
            task: getParam("task"),
            streams: 2 * tasks.length * (selected.ids?.length ?? Math.max(1, all ? allocs.length : running)),
          }}
          note={selected.alloc && `${selected.alloc.Name} and its replacements`}
          settings={settings}
          onChange={saveSettings}
          moment={getParam("line")}
          fullPage
        />
      )}
    </div>
  );
}
