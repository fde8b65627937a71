// Puts a job on the overview of this browser, or takes it away.
import { pin, pins } from "../preferences";
import { jobID } from "./jobtable";

export function Pin({ job }: { job: { Namespace: string; ID: string } }) {
  const on = pins().includes(jobID(job));
  return (
    <button class="btn" aria-pressed={on} title="Show it on the overview" onClick={() => pin(jobID(job), !on)}>
      {on ? "Pinned" : "Pin"}
    </button>
  );
}
