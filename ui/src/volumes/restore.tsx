// Restores a snapshot. A volume must be unused for that, so the dialog stops its jobs and starts them again.
import { useState } from "preact/hooks";
import { ApiError, query, read, request, write } from "../api";
import { Status } from "../components/icons";
import { formatDate, shellQuote } from "../format";
import { DialogForm, flags, toApiError, useCan } from "../manage/form";
import type { JobView, VolumeSnapshot, VolumeUser, VolumeView } from "../types";
import { namespaceOf, volumePath } from "./common";

/** How long the allocations of the stopped jobs may take to stop, in milliseconds. */
const stopTimeout = 5 * 60_000;

const jobPath = (job: VolumeUser, tail = "") =>
  query(`v1/job/${encodeURIComponent(job.JobID)}${tail}`, { namespace: job.Namespace });

async function waitUntilUnused(v: VolumeView) {
  for (const end = Date.now() + stopTimeout; Date.now() < end; await new Promise((done) => setTimeout(done, 500))) {
    if (!(await read<VolumeView>(volumePath(v.Name, namespaceOf(v)))).data?.Allocations?.length) return;
  }
  throw new ApiError("timeout", "the volume is still in use after 5 minutes, and was not restored");
}

/** Runs a task while jobs are stopped. It starts the jobs that it has stopped even if the task fails. */
async function whileStopped(jobs: VolumeUser[], report: (step: string) => void, task: () => Promise<unknown>) {
  const stopped: VolumeUser[] = [];
  const problems: string[] = [];
  const warn = (e: Event) => e.preventDefault();
  addEventListener("beforeunload", warn);
  try {
    for (const job of jobs) {
      report(`Stopping ${job.JobID}…`);
      if ((await read<JobView>(jobPath(job))).data?.Stop) continue;
      stopped.push(job); // even a request that fails may have taken effect
      await request(jobPath(job), { method: "DELETE" });
    }
    await task();
  } catch (e) {
    problems.push(toApiError(e).message);
  }
  for (const job of stopped) {
    report(`Starting ${job.JobID}…`);
    await write(jobPath(job, "/start")).catch((e) => problems.push(`${job.JobID} was not started again: ${e.message}`));
  }
  removeEventListener("beforeunload", warn);
  report("");
  if (problems.length > 0) throw new ApiError("failed", problems.join("; "));
}

export function Restore({ volume: v, snapshot: s }: { volume: VolumeView; snapshot: VolumeSnapshot }) {
  // The jobs that the dialog names are the ones that it stops.
  const [jobs] = useState(() => [...new Map(v.Allocations?.map((a) => [`${a.Namespace}/${a.JobID}`, a])).values()]);
  const [step, setStep] = useState("");
  const mayStop = useCan("submit-job", jobs[0]?.Namespace ?? namespaceOf(v));
  const names = jobs.map((j) => j.JobID).join(", ");
  const node = s.NodeIDs?.length === 1 ? s.NodeIDs[0] : undefined; // another node may have one of the same name
  const run = () =>
    whileStopped(jobs, setStep, async () => {
      if (jobs.length > 0) await waitUntilUnused(v);
      setStep("Restoring…");
      await request(volumePath(v.Name, namespaceOf(v), "/restore"), {
        method: "PUT",
        headers: { "Content-Type": "application/json" },
        body: JSON.stringify({ Name: s.Name, NodeID: node }),
        signal: new AbortController().signal, // copying the data has no time limit
      });
    });
  const options = flags({ namespace: namespaceOf(v) !== "default" && namespaceOf(v) });
  return (
    <DialogForm
      submit={jobs.length > 0 ? "Stop, restore and start" : "Restore"}
      ready={jobs.length === 0 || mayStop}
      command={`drover volume restore${options} ${shellQuote(v.Name)} ${shellQuote(s.Name)}`}
      run={run}
    >
      <p>
        The volume and its replicas lose all changes since {formatDate(s.Time)}. The current contents are kept as a new
        snapshot, so you can undo this. Other volumes keep their contents. A job with several pool volumes waits until
        you restore each.
      </p>
      {jobs.length > 0 && (
        <p class="failed">
          {mayStop
            ? `The volume is in use. This stops ${names} until the restore has ended. Keep this tab open until then.`
            : `The volume is in use, and your token cannot stop jobs. Have ${names} stopped first.`}
        </p>
      )}
      <p role="status">{step && <Status state="pending">{step}</Status>}</p>
    </DialogForm>
  );
}
