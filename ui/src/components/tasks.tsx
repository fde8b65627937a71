// The tasks of an allocation: their status, events and last failure.
import type { AllocView, TaskState } from "../types";
import { formatDate, formatMiB, formatMHz, withCheckDisplayNames } from "../format";
import { Ago, Panel } from "./common";
import { Status, type State } from "./icons";

type NamedTask = [name: string, task: TaskState];

/** Shows the reason and output of a task's last failure. */
export function LastFailure({ name, task }: { name: string; task: TaskState }) {
  const c = task.Crash;
  if (!c) return null;
  const lines = [...(c.Stdout ?? []), ...(c.Stderr ?? [])];
  return (
    <Panel
      title={`Last failure of ${name}`}
      note={withCheckDisplayNames(c.Reason)}
      end={
        <>
          <Ago at={c.Time} /> ago
        </>
      }
    >
      <div class="meters">
        {lines.length > 0 ? (
          <pre class="output" tabIndex={0} aria-label="Last output">
            {lines.join("\n")}
          </pre>
        ) : (
          "The task produced no output, or you have no permission to read logs."
        )}
      </div>
    </Panel>
  );
}

function taskStatus(t: TaskState, alloc: AllocView): { state: State; label: string } {
  const unreported = alloc.ClientStatus === "lost" || alloc.ClientStatus === "unknown";
  if (unreported && t.State !== "dead") return { state: "unknown", label: `unknown, last seen ${t.State}` };
  if (t.State === "running") return { state: "running", label: "running" };
  if (t.State === "pending") return { state: "pending", label: t.Restarts > 0 ? "restarting" : "starting" };
  return t.Failed ? { state: "failed", label: "failed" } : { state: "complete", label: "finished" };
}

export function Tasks({ tasks, alloc }: { tasks: NamedTask[]; alloc: AllocView }) {
  return (
    <Panel title="Tasks">
      <table>
        <colgroup>
          <col />
          <col style={{ width: "32%" }} />
          <col style={{ width: "76px" }} />
          <col class="wide" style={{ width: "90px" }} />
          <col class="wide" style={{ width: "90px" }} />
          <col style={{ width: "84px" }} />
        </colgroup>
        <thead>
          <tr>
            <th scope="col">Task</th>
            <th scope="col">Status</th>
            <th scope="col" class="num">
              Restarts
            </th>
            <th scope="col" class="wide num">
              Memory
            </th>
            <th scope="col" class="wide num">
              CPU
            </th>
            <th scope="col" class="num">
              Since
            </th>
          </tr>
        </thead>
        <tbody>
          {tasks.map(([name, t]) => {
            const { state, label } = taskStatus(t, alloc);
            const resources = alloc.TaskResources?.[name];
            return (
              <tr key={name}>
                <td title={name}>{name}</td>
                <td>
                  <Status state={state}>{label}</Status>
                </td>
                <td class="num">{t.Restarts}</td>
                <td class="wide num dim">{resources && formatMiB(resources.MemoryMB)}</td>
                <td class="wide num dim">{resources && formatMHz(resources.CPU)}</td>
                <td class="num dim">
                  <Ago at={(t.State === "dead" ? t.FinishedAt : t.StartedAt) || 0} />
                </td>
              </tr>
            );
          })}
        </tbody>
      </table>
    </Panel>
  );
}

/** Lists the events of all tasks, newest first. */
export function TaskEvents({ tasks }: { tasks: NamedTask[] }) {
  const events = tasks
    .flatMap(([task, t]) => (t.Events ?? []).map((e) => ({ ...e, task })))
    .sort((a, b) => b.Time - a.Time);
  if (events.length === 0) return null;
  const showTask = tasks.length > 1;
  return (
    <Panel title="Events">
      <table class="events">
        <colgroup>
          <col style={{ width: "84px" }} />
          {showTask && <col style={{ width: "18%" }} />}
          <col style={{ width: "26%" }} />
          <col />
        </colgroup>
        <thead>
          <tr>
            <th scope="col">Age</th>
            {showTask && <th scope="col">Task</th>}
            <th scope="col">Event</th>
            <th scope="col">Message</th>
          </tr>
        </thead>
        <tbody>
          {events.map((e, i) => (
            <tr key={i}>
              <td class="dim" title={formatDate(e.Time)}>
                <Ago at={e.Time} />
              </td>
              {showTask && <td>{e.task}</td>}
              <td>{e.Type}</td>
              <td class="dim">{withCheckDisplayNames(e.Message ?? "")}</td>
            </tr>
          ))}
        </tbody>
      </table>
    </Panel>
  );
}
