// A shell in a running replica of one of an application's processes.
import { useState } from "preact/hooks";
import { filterString, query } from "../api";
import { useMissingPermission } from "../auth";
import { ErrorPanel } from "../components/common";
import { TerminalPanel } from "../components/terminal";
import { useQuery } from "../live";
import { getParam } from "../router";
import type { AllocListItem, AllocView, ApplicationProcess, ApplicationView } from "../types";
import { applicationURL } from "./application";

const maxReplicas = 50;

/** Prefers a process that is ready, and among those the one that serves the web. */
function defaultProcess(app: ApplicationView): ApplicationProcess | undefined {
  const isWeb = (p: ApplicationProcess) => /(^|-)web$/.test(p.Name);
  const isRouted = (p: ApplicationProcess) =>
    app.Routes?.some((r) => [p.Name, p.Group, `${p.Job}-${p.Group}`].includes(r.ServiceName));
  const score = (p: ApplicationProcess) => (p.Ready > 0 ? 4 : 0) + (isWeb(p) ? 2 : 0) + (isRouted(p) ? 1 : 0);
  return [...(app.Processes ?? [])].sort((a, b) => score(b) - score(a))[0];
}

/** Links to a shell in a process, by default the web process. */
export function ShellLink({ app, process }: { app: ApplicationView; process?: ApplicationProcess }) {
  const denied = useMissingPermission("alloc-exec", app.Namespace);
  const target = process ?? defaultProcess(app);
  if (!target) return null;

  const idle = target.Ready === 0 && (target.Sleeping || ["stopped", "complete", "unplaced"].includes(target.State));
  const reason = denied || (idle ? "requires a running replica" : "");
  if (!reason) {
    return (
      <a class="btn" href={query(`${applicationURL(app)}/shell`, { process: target.Name })}>
        Shell
      </a>
    );
  }
  return (
    <button type="button" class="btn" disabled title={reason}>
      Shell<span class="sr"> {reason}</span>
    </button>
  );
}

export function ShellTab({ app }: { app: ApplicationView }) {
  const [fallback] = useState(defaultProcess(app)?.Name);
  const name = getParam("process") || fallback;
  const process = app.Processes?.find((p) => p.Name === name);
  if (process) return <Shell key={name} namespace={app.Namespace} process={process} />;
  return <p class="panel empty">This application has no process {name}.</p>;
}

/** The shell stays in its replica when others start, so that a session is never replaced without notice. */
function Shell({ namespace, process }: { namespace: string; process: ApplicationProcess }) {
  const filter = `TaskGroup == ${filterString(process.Group)} and DesiredStatus == "run" and ClientStatus == "running"`;
  const params = { namespace, stale: true, filter, sort: "-Ready", per_page: maxReplicas };
  const list = useQuery<AllocListItem[]>(query(`v1/job/${encodeURIComponent(process.Job)}/allocations`, params));
  const mainTask = process.Tasks?.[0] ?? "";
  const replicas = list.data?.filter((a) => a.TaskStates?.[mainTask]?.State === "running") ?? [];

  const [id, setID] = useState("");
  if (!id && replicas[0]) setID(replicas[0].ID);
  const { data: alloc, error } = useQuery<AllocView>(id ? query(`v1/allocation/${id}`, { stale: true }) : null);

  if (!id && list.error) return <ErrorPanel error={list.error} />;
  if (!id && list.data && replicas.length === 0) {
    return (
      <p class="panel empty">
        <b>No replica of {process.Name} is running</b>The shell opens when one starts.
      </p>
    );
  }
  return (
    <div class="app-shell">
      <label class="toolbar">
        Shell in
        <select class="field" value={id} onChange={(e) => setID(e.currentTarget.value)}>
          {!replicas.some((a) => a.ID === id) && <option value={id}>{id ? "a stopped replica" : process.Name}</option>}
          {replicas.map((a) => (
            <option key={a.ID} value={a.ID}>{`${process.Name}[${a.Index}] on ${a.NodeName}`}</option>
          ))}
        </select>
      </label>
      {alloc ? <TerminalPanel key={id} alloc={alloc} mainTask={mainTask} /> : error && <ErrorPanel error={error} />}
    </div>
  );
}
