// The most recent failure among the tasks of a job.
import { useLayoutEffect, useRef } from "preact/hooks";
import { query } from "../api";
import { Ago } from "../components/common";
import { StatusIcon } from "../components/icons";
import { capitalize, withCheckDisplayNames } from "../format";
import { useQuery } from "../live";
import { allocURL } from "../router";
import type { AllocListItem, AllocView, JobView, TaskEvent } from "../types";

export interface Failure {
  alloc: AllocListItem;
  task: string;
  event: TaskEvent;
}

const failureTypes = [
  "Setup Failure",
  "Driver Failure",
  "Failed Artifact Download",
  "Timed Out",
  "Disk Resources Exceeded",
  "Check Failing",
  "Alloc Unhealthy",
];

/** Returns the failures among a task's events. An exit after a request to stop is not a failure. */
function failuresOf(events: TaskEvent[]): TaskEvent[] {
  const failures: TaskEvent[] = [];
  let stopping = false;
  for (const e of events) {
    if (e.Type === "Killing" || e.Type === "Restart Signaled") stopping = true;
    if (e.Type === "Started") stopping = false;
    const crashed = e.Type === "Terminated" && !stopping && Boolean(e.ExitCode || e.Signal || e.OOM);
    // The verdict "unhealthy" says less than the failure that led to it.
    const redundant = e.Type === "Alloc Unhealthy" && failures.length > 0;
    if (crashed || (failureTypes.includes(e.Type) && !redundant)) failures.push(e);
  }
  return failures;
}

export function findLastFailure(allocs: AllocListItem[]): Failure | undefined {
  let last: Failure | undefined;
  for (const alloc of allocs) {
    for (const [task, state] of Object.entries(alloc.TaskStates ?? {})) {
      const event = failuresOf(state.Events ?? []).at(-1);
      if (event && (!last || event.Time > last.event.Time)) last = { alloc, task, event };
    }
  }
  return last;
}

/** Shows a failure with the task's last output. Only a current failure is coloured. */
export function JobFailure({ job, failure, current }: { job: JobView; failure: Failure; current: boolean }) {
  const { alloc: a, task, event } = failure;
  const exited = event.Type === "Terminated";
  // Lists omit the output. The previous allocation's output stays on screen while that of another one loads.
  const { data } = useQuery<AllocView>(exited ? query(`v1/allocation/${a.ID}`, { stale: true }) : null);
  const shown = useRef(data);
  if (data || !exited) shown.current = data;
  const crash = shown.current?.TaskStates?.[task]?.Crash;
  const output = [...(crash?.Stdout ?? []), ...(crash?.Stderr ?? [])];
  const version = a.JobVersion === job.Version ? "" : `, version ${a.JobVersion}`;
  return (
    <section class="panel failure" aria-label="Last failure">
      <div class="head">
        <h2>Last failure</h2>
        <span class="dim">
          <Ago at={event.Time} /> ago{version}
        </span>
        <span class="end">
          <a href={allocURL(a.ID)}>
            {a.TaskGroup}[{a.Index}] on {a.NodeName}
          </a>
        </span>
      </div>
      <p>
        <StatusIcon state="failed" color={current ? "failed" : "complete"} />
        <span>
          <b>Task {task}:</b> {capitalize(withCheckDisplayNames(event.Message || event.Type))}
        </span>
      </p>
      {output.length > 0 && <Output lines={output} />}
    </section>
  );
}

/** Shows the end of a task's output, where the cause usually is. */
function Output({ lines }: { lines: string[] }) {
  const box = useRef<HTMLPreElement>(null);
  const text = lines.join("\n");
  useLayoutEffect(() => void (box.current!.scrollTop = box.current!.scrollHeight), [text]);
  return (
    <pre ref={box} class="output" tabIndex={0} aria-label="Last output">
      {text}
    </pre>
  );
}
