// What can be done to a job as a whole, and to one of its groups.
import { useState } from "preact/hooks";
import { query, request, write } from "../api";
import { useLack } from "../auth";
import { go, toEdit, toJob } from "../router";
import type { AllocListItem, DispatchAnswer, JobView, TaskGroup } from "../types";
import { counted } from "../format";
import { Action } from "./dialog";
import { Pin } from "./favourite";
import { Preview } from "./plan";
import { specOf } from "./submission";

/** The flag that names a job's namespace on the command line. */
export const inNamespace = (namespace: string) => (namespace === "default" ? "" : ` --namespace ${namespace}`);

const to = (job: JobView, tail = "") => query(`v1/job/${encodeURIComponent(job.ID)}${tail}`, { namespace: job.Namespace });

export const current = (a: AllocListItem) =>
  a.DesiredStatus === "run" && !["complete", "failed", "lost"].includes(a.ClientStatus);

export function JobActions({ job, allocs }: { job: JobView; allocs: AllocListItem[] }) {
  const flag = inNamespace(job.Namespace);
  const running = allocs.filter(current);
  const lack = useLack("submit-job", job.Namespace);
  return (
    <div class="do actions">
      <Pin job={job} />
      {!lack && <a class="btn" href={toEdit(job.ID, job.Namespace)}>Edit</a>}
      {!job.Stop && job.ParameterizedJob && <Dispatch job={job} />}
      {!job.Stop && job.Periodic && (
        <Action label="Run now" needs="dispatch-job" of={job.Namespace} title={`Start a run of ${job.Name} now?`} command={`drover job periodic force${flag} ${job.ID}`}
          run={() => write(to(job, "/periodic/force"))}>
          It is a run beside those of the schedule, which goes on.
        </Action>
      )}
      {running.length > 0 && (
        <Action label="Restart" needs="alloc-lifecycle" of={job.Namespace} title={`Restart ${job.Name}?`} command={`drover job restart${flag} ${job.ID}`}
          run={() => restart(running)}>
          This restarts the tasks of {counted(running.length, "allocation")} in place, within each group's disruption budget.
        </Action>
      )}
      {job.Stop ? (
        <Action label="Start" needs="submit-job" of={job.Namespace} title={`Start ${job.Name}?`} command={`drover job start${flag} ${job.ID}`}
          run={() => write(to(job, "/start"))}>
          It runs again as it was registered last, in version {job.Version}.
        </Action>
      ) : (
        <Action label="Stop" needs="submit-job" of={job.Namespace} title={`Stop ${job.Name}?`} command={`drover job stop${flag} ${job.ID}`}
          run={() => request(to(job), { method: "DELETE" })}>
          This stops {counted(running.length, "allocation")}. The job can be started again.
        </Action>
      )}
    </div>
  );
}

/** How long a restart may wait for the disruption budget, in nanoseconds: one hour. */
const restartQueue = 3600e9;

/** Queues the restarts; the leader grants them within each group's disruption budget. */
async function restart(allocs: AllocListItem[]) {
  for (const a of allocs) {
    await write(query(`v1/client/allocation/${a.ID}/restart`, { namespace: a.Namespace }), { Queue: restartQueue });
  }
}

/** Starts a run of a parameterized job with what it takes. */
function Dispatch({ job }: { job: JobView }) {
  const takes = job.ParameterizedJob!;
  const required = takes.MetaRequired ?? [];
  const names = [...required, ...(takes.MetaOptional ?? [])];
  const [meta, setMeta] = useState<Record<string, string>>({});
  const [payload, setPayload] = useState("");
  const given = Object.entries(meta).filter(([, value]) => value);
  const flags = given.map(([name, value]) => ` --meta ${/^[\w.-]+$/.test(value) ? `${name}=${value}` : `'${name}=${value}'`}`);
  const ready = required.every((name) => meta[name]) && (takes.Payload !== "required" || payload !== "");
  return (
    <Action label="Dispatch" needs="dispatch-job" of={job.Namespace} title={`Start a run of ${job.Name}?`} ready={ready}
      command={`drover job dispatch${inNamespace(job.Namespace)}${flags.join("")} ${job.ID}${payload ? " input.txt" : ""}`}
      run={async () => {
        const bytes = new TextEncoder().encode(payload);
        const run = await write<DispatchAnswer>(to(job, "/dispatch"), {
          Meta: Object.fromEntries(given), Payload: btoa(String.fromCharCode(...bytes)),
        });
        go(toJob(run.DispatchedJobID, run.Namespace));
      }}>
      <p>The run is a job of its own, with what you give it here.</p>
      {names.map((name) => (
        <label class="given" key={name}>
          <span>{name}{!required.includes(name) && <small> optional</small>}</span>
          <input class="field" type="text" value={meta[name] ?? ""} placeholder={job.Meta?.[name]}
            onInput={(e) => setMeta({ ...meta, [name]: e.currentTarget.value })} />
        </label>
      ))}
      {takes.Payload !== "forbidden" && (
        <label class="given">
          <span>Payload{takes.Payload !== "required" && <small> optional</small>}</span>
          <textarea class="field" rows={4} value={payload} onInput={(e) => setPayload(e.currentTarget.value)} />
        </label>
      )}
    </Action>
  );
}

/** Changes the count of a group. */
export function Scale({ job, group }: { job: JobView; group: TaskGroup }) {
  const [count, setCount] = useState(group.Count);
  const valid = Number.isInteger(count) && count >= 0;
  const spec = specOf(job);
  const groups = (spec.TaskGroups ?? []).map((g) => (g.Name === group.Name ? { ...g, Count: count } : g));
  return (
    <Action label="Scale" needs="scale-job" of={job.Namespace} title={`How many allocations of ${group.Name}?`} ready={valid && count !== group.Count}
      command={`drover job scale${inNamespace(job.Namespace)} ${job.ID} ${group.Name} ${valid ? count : "…"}`}
      run={() => write(to(job, "/scale"), { Count: count, Target: { Group: group.Name } })}>
      <label class="given">
        <span>Count, now {group.Count}</span>
        <input class="field" type="number" min={0} value={count} onInput={(e) => setCount(e.currentTarget.valueAsNumber)} />
      </label>
      {valid && count !== group.Count && <Preview job={{ ...spec, TaskGroups: groups }} diff={false} />}
    </Action>
  );
}
