// Finds the most recent failure among the tasks of a job. This file imports only types, so that tests can run it
// without a browser.
import type { AllocListItem, TaskEvent, TaskState } from "../types";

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

/** Nanoseconds after a start within which a failed check may only mean that the task is not listening yet. */
const startupPeriod = 60e9;

/**
 * Returns the failures among a task's events. An exit after a request to stop is not a failure, and neither is a check
 * that failed only until the task had started up.
 */
function failuresOf(task: TaskState): TaskEvent[] {
  const passing = (task.Checks ?? []).every((c) => c.Status !== "critical");
  let failures: TaskEvent[] = [];
  let started = -Infinity;
  const atStartup = (e: TaskEvent) => e.Type === "Check Failing" && e.Time >= started && e.Time < started + startupPeriod;
  let stopping = false;
  for (const e of task.Events ?? []) {
    if (["Killing", "Pre-Stop", "Restart Signaled"].includes(e.Type)) stopping = true;
    if (e.Type === "Started") [stopping, started] = [false, e.Time];
    if (e.Type === "Check Passing" && passing) failures = failures.filter((f) => !atStartup(f));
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
      const event = failuresOf(state).at(-1);
      if (event && (!last || event.Time > last.event.Time)) last = { alloc, task, event };
    }
  }
  return last;
}
