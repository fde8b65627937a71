// The tasks of an allocation: how they stand, what happened to them, and how they failed.
import type { AllocView, TaskState } from "../types";
import { date, size, speed } from "../format";
import { Ago, Panel } from "./common";
import { Status, type State } from "./icons";

type Named = [name: string, task: TaskState];

/** How a task ended when it last failed. */
export function Crash({ name, task }: { name: string; task: TaskState }) {
  const c = task.Crash;
  if (!c) return null;
  const lines = [...(c.Stdout ?? []), ...(c.Stderr ?? [])];
  return (
    <Panel title={`Last failure of ${name}`} note={c.Reason} end={<><Ago at={c.Time} /> ago</>}>
      <div class="room">
        {lines.length > 0 ? <pre class="out" tabIndex={0} aria-label="Last output">{lines.join("\n")}</pre> : "It wrote nothing."}
      </div>
    </Panel>
  );
}

function stateOf(t: TaskState): { state: State; words: string } {
  if (t.State === "running") return { state: "running", words: "running" };
  if (t.State === "pending") return { state: "pending", words: t.Restarts > 0 ? "restarting" : "starting" };
  return t.Failed ? { state: "failed", words: "failed" } : { state: "complete", words: "ended" };
}

export function Tasks({ tasks, alloc }: { tasks: Named[]; alloc: AllocView }) {
  return (
    <Panel title="Tasks">
      <table>
        <colgroup>
          <col /><col style={{ width: "32%" }} /><col style={{ width: "76px" }} /><col class="wide" style={{ width: "90px" }} />
          <col class="wide" style={{ width: "90px" }} /><col style={{ width: "68px" }} />
        </colgroup>
        <thead>
          <tr>
            <th scope="col">Task</th>
            <th scope="col">State</th>
            <th scope="col" class="num">Restarts</th>
            <th scope="col" class="wide num">Memory</th>
            <th scope="col" class="wide num">CPU</th>
            <th scope="col" class="num">Since</th>
          </tr>
        </thead>
        <tbody>
          {tasks.map(([name, t]) => {
            const { state, words } = stateOf(t);
            const holds = alloc.TaskResources?.[name];
            return (
              <tr key={name}>
                <td title={name}>{name}</td>
                <td><Status state={state}>{words}</Status></td>
                <td class="num">{t.Restarts}</td>
                <td class="wide num dim">{holds && size(holds.MemoryMB)}</td>
                <td class="wide num dim">{holds && speed(holds.CPU)}</td>
                <td class="num dim"><Ago at={(t.State === "dead" ? t.FinishedAt : t.StartedAt) || 0} /></td>
              </tr>
            );
          })}
        </tbody>
      </table>
    </Panel>
  );
}

/** What happened to the tasks, the newest first. */
export function Events({ tasks }: { tasks: Named[] }) {
  const events = tasks.flatMap(([task, t]) => (t.Events ?? []).map((e) => ({ ...e, task }))).sort((a, b) => b.Time - a.Time);
  if (events.length === 0) return null;
  const several = tasks.length > 1;
  return (
    <Panel title="Events">
      <table class="events">
        <colgroup>
          <col style={{ width: "76px" }} />{several && <col style={{ width: "18%" }} />}<col style={{ width: "26%" }} /><col />
        </colgroup>
        <thead>
          <tr>
            <th scope="col">Ago</th>
            {several && <th scope="col">Task</th>}
            <th scope="col">Event</th>
            <th scope="col">Message</th>
          </tr>
        </thead>
        <tbody>
          {events.map((e, i) => (
            <tr key={i}>
              <td class="dim" title={date(e.Time)}><Ago at={e.Time} /></td>
              {several && <td>{e.task}</td>}
              <td>{e.Type}</td>
              <td class="dim">{e.Message}</td>
            </tr>
          ))}
        </tbody>
      </table>
    </Panel>
  );
}
