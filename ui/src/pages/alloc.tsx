import "./alloc.css";
import { useState } from "preact/hooks";
import { query, write } from "../api";
import { useView } from "../live";
import { JobLink, standingOf } from "../components/alloctable";
import { Ago, Panel, Trouble } from "../components/common";
import { Checks } from "../components/checks";
import { Action } from "../components/dialog";
import { Files } from "../components/files";
import { Logs } from "../components/logs";
import { Status } from "../components/icons";
import { Placement } from "../components/placement";
import { Crash, Events, Tasks } from "../components/tasks";
import { TerminalPart } from "../components/terminal";
import { Usage } from "../components/usage";
import { place, toAlloc, toNode } from "../router";
import type { AllocView } from "../types";
import { short, size, speed } from "../format";

/** The pages of an allocation, by the part of the address behind its ID. Nomad's name a task before that. */
const tabs = { "": "Overview", exec: "Terminal", fs: "Files" };
type Tab = keyof typeof tabs;

export function AllocPage({ id }: { id: string }) {
  const { data: a, error } = useView<AllocView>(query(`v1/allocation/${encodeURIComponent(id)}`, { stale: true }));
  if (!a) return error ? <Trouble error={error} /> : null;
  const { state, words } = standingOf(a);
  const rest = place.value.path.slice(2);
  const at = rest.findIndex((part) => part !== "" && Object.hasOwn(tabs, part));
  const tab = (rest[at] ?? "") as Tab;
  return (
    <>
      <ul class="crumbs">
        <li><a href="jobs">Jobs</a></li>
        <li><JobLink of={a} /></li>
      </ul>
      <div class="title">
        <h1>{a.Name}</h1>
        <p><Status state={state}>{words}</Status></p>
        {a.DesiredStatus === "run" && ["running", "pending"].includes(a.ClientStatus) && <Actions alloc={a} />}
      </div>
      <nav class="tabs" aria-label="Allocation">
        {Object.entries(tabs).map(([part, title]) => (
          <a key={part} href={part ? `${toAlloc(a.ID)}/${part}` : toAlloc(a.ID)} aria-current={part === tab ? "page" : undefined}>
            {title}
          </a>
        ))}
      </nav>
      {tab === "exec" ? <TerminalPart alloc={a} /> : tab === "fs" ? <Files alloc={a} path={rest.slice(at + 1)} /> : <Whole alloc={a} />}
    </>
  );
}

const signals = ["SIGHUP", "SIGINT", "SIGQUIT", "SIGTERM", "SIGUSR1", "SIGUSR2", "SIGKILL"];

/** What can be done with an allocation that is wanted. */
function Actions({ alloc: a }: { alloc: AllocView }) {
  const tasks = Object.keys(a.TaskStates ?? {}).sort();
  const [task, setTask] = useState("");
  const [signal, setSignal] = useState("SIGHUP");
  const id = short(a.ID);
  const which = tasks.length > 1 && (
    <select class="field" aria-label="Task" value={task} onChange={(e) => setTask(e.currentTarget.value)}>
      <option value="">all tasks</option>
      {tasks.map((t) => <option key={t}>{t}</option>)}
    </select>
  );
  const who = task ? `Task ${task} stops` : tasks.length > 1 ? "Its tasks stop" : "Its task stops";
  return (
    <div class="do actions">
      <Action label="Restart" needs="alloc-lifecycle" of={a.Namespace} title={`Restart ${a.Name}?`} command={`drover alloc restart ${id}${task && ` ${task}`}`}
        run={() => write(`v1/client/allocation/${a.ID}/restart`, task ? { TaskName: task } : {})}>
        {who} and start{task || tasks.length < 2 ? "s" : ""} again on {a.NodeName}, with the same files. {which}
      </Action>
      <Action label="Signal" needs="alloc-lifecycle" of={a.Namespace} title={`Send a signal to ${a.Name}?`}
        command={`drover alloc signal -s ${signal} ${id}${task && ` ${task}`}`}
        run={() => write(`v1/client/allocation/${a.ID}/signal`, { Signal: signal, Task: task })}>
        The program decides what it does; many read their configuration again at SIGHUP. One that it ends by is started
        again. {which}{" "}
        <select class="field" aria-label="Signal" value={signal} onChange={(e) => setSignal(e.currentTarget.value)}>
          {signals.map((s) => <option key={s}>{s}</option>)}
        </select>
      </Action>
      <Action label="Move" needs="alloc-lifecycle" of={a.Namespace} title={`Move ${a.Name}?`} command={`drover alloc stop ${id}`}
        run={() => write(`v1/allocation/${a.ID}/stop`)}>
        It stops, and a new allocation takes its place, on {a.NodeName} only if no other node suits better. What it has
        written to its own directories stays behind.
      </Action>
    </div>
  );
}

/** All about an allocation, trouble first. */
function Whole({ alloc: a }: { alloc: AllocView }) {
  const tasks = Object.entries(a.TaskStates ?? {}).sort(([x], [y]) => x.localeCompare(y));
  const calm = a.DesiredStatus === "run" && ["running", "pending"].includes(a.ClientStatus);
  const why = (calm ? [
    a.NotReady && !a.JobType.endsWith("batch") && `Not ready: ${a.NotReady}`,
    a.StaleVariables?.length && `It still has an old value of ${a.StaleVariables.join(", ")}.`,
  ] : [a.ClientDescription, a.DesiredDescription]).filter(Boolean);
  return (
    <div class="cols">
      <div class="stack">
        {why.length > 0 && <section class="panel reason" aria-label="Reason">{why.map((w) => <p key={w}>{w}</p>)}</section>}
        {tasks.map(([name, t]) => <Crash key={name} name={name} task={t} />)}
        {tasks.length > 0 && <Tasks tasks={tasks} alloc={a} />}
        {tasks.length > 0 && (
          <Logs of={{ job: a.JobID, namespace: a.Namespace, allocs: [a.ID], streams: 2 * tasks.length }} />
        )}
        {tasks.length > 0 && (
          <Usage path={`v1/client/allocation/${a.ID}/stats`} mhz={a.Resources.CPU} mib={a.Resources.MemoryMaxMB || a.Resources.MemoryMB} />
        )}
        <Events tasks={tasks} />
      </div>
      <div class="stack">
        <Panel title="Allocation">
          <dl class="facts">
            <dt>ID</dt><dd class="mono" title={a.ID}>{short(a.ID)}</dd>
            <dt>Node</dt><dd><a href={toNode(a.NodeID)}><u>{a.NodeName}</u></a></dd>
            <dt>Job version</dt><dd>{a.JobVersion}{a.Canary && ", canary"}</dd>
            {calm && !a.JobType.endsWith("batch") && (
              <>
                <dt>Ready</dt><dd title={a.NotReady}>{a.Ready ? "yes" : "no"}</dd>
                <dt>Healthy</dt><dd>{a.Healthy ? "yes" : "no"}</dd>
              </>
            )}
            <dt>Placed</dt><dd><Ago at={a.CreateTime} /> ago</dd>
            <dt>Memory</dt><dd>{size(a.Resources.MemoryMB)}</dd>
            <dt>CPU</dt><dd>{speed(a.Resources.CPU)}</dd>
            {a.PreviousAllocation && <Other title="Replaces" id={a.PreviousAllocation} />}
            {a.NextAllocation && <Other title="Replaced by" id={a.NextAllocation} />}
          </dl>
        </Panel>
        <Addresses alloc={a} />
        <Checks alloc={a} />
        <Placement alloc={a} />
      </div>
    </div>
  );
}

const Other = ({ title, id }: { title: string; id: string }) => (
  <>
    <dt>{title}</dt>
    <dd class="mono"><a href={toAlloc(id)}><u>{short(id)}</u></a></dd>
  </>
);

/** Where an allocation can be reached. */
function Addresses({ alloc: a }: { alloc: AllocView }) {
  const ports = a.Ports ?? [];
  if (!a.Address && ports.length === 0) return null;
  return (
    <Panel title="Addresses">
      <dl class="facts">
        {a.Address && (<><dt>Its own</dt><dd class="mono">{a.Address}</dd></>)}
        {ports.map((p) => (
          <>
            <dt>{p.Label}</dt>
            <dd class="mono" title={p.To !== p.HostPort ? `leads to port ${p.To} of the allocation` : undefined}>
              {p.HostIP.includes(":") ? `[${p.HostIP}]` : p.HostIP}:{p.HostPort}
            </dd>
          </>
        ))}
      </dl>
    </Panel>
  );
}
