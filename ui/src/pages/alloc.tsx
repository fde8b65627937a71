import "./alloc.css";
import { useState } from "preact/hooks";
import { query, write } from "../api";
import { useQuery } from "../live";
import { JobLink, allocStatus } from "../components/alloctable";
import { ByPrefix } from "../components/byprefix";
import { Ago, Panel, ErrorPanel } from "../components/common";
import { Checks } from "../components/checks";
import { Action } from "../components/dialog";
import { lazy } from "../components/lazy";
import { Logs } from "../components/logs";
import { Status } from "../components/icons";
import { Placement } from "../components/placement";
import { Resize, resizeStatus } from "../components/resize";
import { LastFailure, TaskEvents, Tasks } from "../components/tasks";
import { TerminalPanel } from "../components/terminal";
import { currentLocation, allocURL, nodeURL } from "../router";
import type { AllocView } from "../types";
import { shortID, formatMiB, formatMHz, withCheckDisplayNames, shellQuote } from "../format";

const Files = lazy(async () => (await import("../components/files")).Files);
const Usage = lazy(async () => (await import("../components/usage")).Usage);

/** The tabs of an allocation, by URL segment. In Nomad's URLs a task name may precede the segment. */
const tabs = { "": "Overview", exec: "Terminal", fs: "Files" };
type Tab = keyof typeof tabs;

export const AllocPage = ({ id }: { id: string }) => (
  <ByPrefix id={id} list="v1/allocations" noun="allocation" page={Allocation} />
);

function Allocation({ id }: { id: string }) {
  const { data: a, error } = useQuery<AllocView>(query(`v1/allocation/${encodeURIComponent(id)}`, { stale: true }));
  if (!a) return error ? <ErrorPanel error={error} /> : null;
  const { state, label } = allocStatus({ ...a, ...resizeStatus(a) });
  const rest = currentLocation.value.path.slice(2);
  const at = rest.findIndex((part) => part !== "" && Object.hasOwn(tabs, part));
  const tab = (rest[at] ?? "") as Tab;
  return (
    <>
      <ul class="crumbs">
        <li>
          <a href="jobs">Jobs</a>
        </li>
        <li>
          <JobLink object={a} />
        </li>
        <li>{a.Namespace}</li>
      </ul>
      <div class="title">
        <h1>{a.Name}</h1>
        <p>
          <Status state={state}>{label}</Status>
        </p>
        {a.Canary && a.DesiredStatus === "run" && <span class="tag">canary</span>}
        {a.DesiredStatus === "run" && ["running", "pending"].includes(a.ClientStatus) && <Actions alloc={a} />}
      </div>
      <nav class="tabs" aria-label="Allocation">
        {Object.entries(tabs).map(([part, title]) => (
          <a
            key={part}
            href={part ? `${allocURL(a.ID)}/${part}` : allocURL(a.ID)}
            aria-current={part === tab ? "page" : undefined}
          >
            {title}
          </a>
        ))}
      </nav>
      {tab === "exec" ? (
        <TerminalPanel alloc={a} />
      ) : tab === "fs" ? (
        <Files alloc={a} path={rest.slice(at + 1)} />
      ) : (
        <AllocOverview alloc={a} />
      )}
    </>
  );
}

const signals = ["SIGHUP", "SIGINT", "SIGQUIT", "SIGTERM", "SIGUSR1", "SIGUSR2", "SIGKILL"];

/** The actions on a live allocation. */
function Actions({ alloc: a }: { alloc: AllocView }) {
  const tasks = Object.keys(a.TaskStates ?? {}).sort();
  const [task, setTask] = useState("");
  const [signal, setSignal] = useState("SIGHUP");
  const id = shortID(a.ID);
  const taskSelect = tasks.length > 1 && (
    <select class="field" aria-label="Task" value={task} onChange={(e) => setTask(e.currentTarget.value)}>
      <option value="">All tasks</option>
      {tasks.map((t) => (
        <option key={t}>{t}</option>
      ))}
    </select>
  );
  const disk = a.Job?.TaskGroups?.find((g) => g.Name === a.TaskGroup)?.EphemeralDisk;
  const target = task ? `task ${task}` : tasks.length > 1 ? "all tasks" : "the task";
  return (
    <div class="buttons actions">
      <Action
        label="Restart"
        capability="alloc-lifecycle"
        namespace={a.Namespace}
        title={`Restart ${a.Name}?`}
        command={`drover alloc restart ${id}${task && ` ${shellQuote(task)}`}`}
        run={() => write(`v1/client/allocation/${a.ID}/restart`, task ? { TaskName: task } : {})}
      >
        This restarts {target} in place on {a.NodeName}. The allocation keeps its files, and loses what {target}{" "}
        {target === "all tasks" ? "hold" : "holds"} in memory and its open connections. {taskSelect}
      </Action>
      <Action
        label="Signal"
        capability="alloc-lifecycle"
        namespace={a.Namespace}
        title={`Send a signal to ${a.Name}?`}
        command={`drover alloc signal -s ${signal} ${id}${task && ` ${shellQuote(task)}`}`}
        run={() => write(`v1/client/allocation/${a.ID}/signal`, { Signal: signal, Task: task })}
      >
        The effect depends on the program; many reload their configuration on SIGHUP. A task that exits on the signal is
        restarted. {taskSelect}{" "}
        <select class="field" aria-label="Signal" value={signal} onChange={(e) => setSignal(e.currentTarget.value)}>
          {signals.map((s) => (
            <option key={s}>{s}</option>
          ))}
        </select>
      </Action>
      <Action
        label="Reschedule"
        capability="alloc-lifecycle"
        namespace={a.Namespace}
        title={`Reschedule ${a.Name}?`}
        command={`drover alloc stop ${id}`}
        run={() => write(`v1/allocation/${a.ID}/stop`)}
      >
        <p>
          This stops the allocation and creates a replacement, which is placed on {a.NodeName} only if no other node is
          a better fit.
        </p>
        <p class="loss">
          What its tasks hold in memory or wrote outside of volumes is lost
          {disk?.Migrate
            ? ", except for the ephemeral disk, which is migrated."
            : disk?.Sticky
              ? ", except for the ephemeral disk if the replacement runs on the same node."
              : "."}
        </p>
      </Action>
    </div>
  );
}

/** The Overview tab, with failures first. */
function AllocOverview({ alloc: a }: { alloc: AllocView }) {
  const tasks = Object.entries(a.TaskStates ?? {}).sort(([x], [y]) => x.localeCompare(y));
  const live = a.DesiredStatus === "run" && ["running", "pending"].includes(a.ClientStatus);
  // The stored description of a lost allocation names its first replacement, and NextAllocation may name a later one.
  const superseded = /^replaced by (\S+) while its node was lost$/.exec(a.DesiredDescription ?? "");
  const replacement = superseded?.[1] ?? a.NextAllocation;
  const reasons = (
    live
      ? [
          a.NotReady && !a.JobType.endsWith("batch") && `Not ready: ${withCheckDisplayNames(a.NotReady)}`,
          a.StaleVariables?.length && `This allocation is still using an old value of ${a.StaleVariables.join(", ")}.`,
        ]
      : [a.ClientDescription, superseded ? "Replaced while its node was lost." : a.DesiredDescription]
  ).filter(Boolean);
  return (
    <div class="cols">
      <div class="stack">
        {reasons.length > 0 && (
          <section class="panel reason" aria-label="Reason">
            {reasons.map((w) => (
              <p key={w}>{w}</p>
            ))}
          </section>
        )}
        {live && <Resize alloc={a} />}
        {tasks.map(([name, t]) => (
          <LastFailure key={name} name={name} task={t} />
        ))}
        {tasks.length > 0 && <Tasks tasks={tasks} alloc={a} />}
        {tasks.length > 0 && (
          <Logs source={{ job: a.JobID, namespace: a.Namespace, allocs: [a.ID], streams: 2 * tasks.length }} />
        )}
        {tasks.length > 0 && (
          <Usage
            path={`v1/client/allocation/${a.ID}/stats`}
            mhz={a.Resources.CPU}
            mib={a.Resources.MemoryMaxMB || a.Resources.MemoryMB}
            tasks={a.TaskResources}
          />
        )}
        <TaskEvents tasks={tasks} />
      </div>
      <div class="stack">
        <Panel title="Allocation">
          <dl class="properties">
            <dt>ID</dt>
            <dd class="mono" title={a.ID}>
              {shortID(a.ID)}
            </dd>
            <dt>Node</dt>
            <dd>
              <a href={nodeURL(a.NodeID)}>
                <u>{a.NodeName}</u>
              </a>
            </dd>
            <dt>Job version</dt>
            <dd>
              {a.JobVersion}
              {a.Canary && ", canary"}
            </dd>
            {live && !a.JobType.endsWith("batch") && (
              <>
                <dt>Ready</dt>
                <dd title={withCheckDisplayNames(a.NotReady ?? "")}>{a.Ready ? "yes" : "no"}</dd>
                <dt>Healthy</dt>
                <dd>{a.Healthy ? "yes" : "no"}</dd>
              </>
            )}
            <dt>Created</dt>
            <dd>
              <Ago at={a.CreateTime} /> ago
            </dd>
            <dt>Memory</dt>
            <dd>{formatMiB(a.Resources.MemoryMB)}</dd>
            <dt>CPU</dt>
            <dd>{formatMHz(a.Resources.CPU)}</dd>
            {a.PreviousAllocation && <RelatedAlloc title="Predecessor" id={a.PreviousAllocation} />}
            {replacement && <RelatedAlloc title="Replaced by" id={replacement} />}
          </dl>
        </Panel>
        <Addresses alloc={a} />
        <Checks alloc={a} />
        <Placement alloc={a} />
      </div>
    </div>
  );
}

const RelatedAlloc = ({ title, id }: { title: string; id: string }) => (
  <>
    <dt>{title}</dt>
    <dd class="mono">
      <a href={allocURL(id)}>
        <u>{shortID(id)}</u>
      </a>
    </dd>
  </>
);

/** Lists the IP address and ports of an allocation. */
function Addresses({ alloc: a }: { alloc: AllocView }) {
  const ports = a.Ports ?? [];
  if (!a.Address && ports.length === 0) return null;
  return (
    <Panel title="Network">
      <dl class="properties">
        {a.Address && (
          <>
            <dt>IP address</dt>
            <dd class="mono">{a.Address}</dd>
          </>
        )}
        {ports.map((p) => (
          <>
            <dt>{p.Label}</dt>
            <dd class="mono" title={p.To !== p.HostPort ? `Mapped to port ${p.To} of the allocation` : undefined}>
              {p.HostIP.includes(":") ? `[${p.HostIP}]` : p.HostIP}:{p.HostPort}
            </dd>
          </>
        ))}
      </dl>
    </Panel>
  );
}
