// The most recent failure among the tasks of a job.
import { useLayoutEffect, useRef } from "preact/hooks";
import { query } from "../api";
import { Ago } from "../components/common";
import { StatusIcon } from "../components/icons";
import { capitalize, withCheckDisplayNames } from "../format";
import { useQuery } from "../live";
import { allocURL } from "../router";
import type { AllocView, JobView } from "../types";
import type { Failure } from "./lastfailure";

/** Shows a failure with the task's last output. Only a current failure is coloured. */
export function JobFailure(p: { job: JobView; failure: Failure; current: boolean; of?: string }) {
  const { job, failure, current, of = "" } = p;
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
    <section class="panel failure" aria-label={`Last failure${of}`}>
      <div class="head">
        <h2>Last failure{of}</h2>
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
