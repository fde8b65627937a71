// Actions on a job and on its task groups.
import { useState } from "preact/hooks";
import { query, request, write } from "../api";
import { useMissingPermission } from "../auth";
import { navigate, editJobURL, jobURL } from "../router";
import type { AllocListItem, DispatchAnswer, JobView, TaskGroup } from "../types";
import { pluralize } from "../format";
import { Action } from "./dialog";
import { FavouriteButton } from "./favourite";
import { PlanPreview } from "./plan";
import { jobSpec } from "./submission";

/** Returns the CLI flag that selects a namespace, or "" for the default namespace. */
export const namespaceFlag = (namespace: string) => (namespace === "default" ? "" : ` --namespace ${namespace}`);

const jobPath = (job: JobView, tail = "") =>
  query(`v1/job/${encodeURIComponent(job.ID)}${tail}`, { namespace: job.Namespace });

export const isLive = (a: AllocListItem) =>
  a.DesiredStatus === "run" && !["complete", "failed", "lost"].includes(a.ClientStatus);

export function JobActions({ job, allocs }: { job: JobView; allocs: AllocListItem[] }) {
  const flag = namespaceFlag(job.Namespace);
  const running = allocs.filter(isLive);
  const denied = useMissingPermission("submit-job", job.Namespace);
  return (
    <div class="buttons actions">
      <FavouriteButton job={job} />
      {!denied && (
        <a class="btn" href={editJobURL(job.ID, job.Namespace)}>
          Edit
        </a>
      )}
      {!job.Stop && job.ParameterizedJob && <Dispatch job={job} />}
      {!job.Stop && job.Periodic && (
        <Action
          label="Run now"
          capability="dispatch-job"
          namespace={job.Namespace}
          title={`Run ${job.Name} now?`}
          command={`drover job periodic force${flag} ${job.ID}`}
          run={() => write(jobPath(job, "/periodic/force"))}
        >
          This starts an additional run. The schedule is not affected.
        </Action>
      )}
      {running.length > 0 && (
        <Action
          label="Restart"
          capability="alloc-lifecycle"
          namespace={job.Namespace}
          title={`Restart ${job.Name}?`}
          command={`drover job restart${flag} ${job.ID}`}
          run={() => restart(running)}
        >
          This restarts the tasks of {pluralize(running.length, "allocation")} in place, within each group's disruption
          budget.
        </Action>
      )}
      {job.Stop ? (
        <Action
          label="Start"
          capability="submit-job"
          namespace={job.Namespace}
          title={`Start ${job.Name}?`}
          command={`drover job start${flag} ${job.ID}`}
          run={() => write(jobPath(job, "/start"))}
        >
          This starts the job with its latest specification, version {job.Version}.
        </Action>
      ) : (
        <Action
          label="Stop"
          capability="submit-job"
          namespace={job.Namespace}
          title={`Stop ${job.Name}?`}
          command={`drover job stop${flag} ${job.ID}`}
          run={() => request(jobPath(job), { method: "DELETE" })}
        >
          This stops {pluralize(running.length, "allocation")}. The job can be started again.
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

/** Dispatches a parameterized job with metadata and a payload. */
function Dispatch({ job }: { job: JobView }) {
  const config = job.ParameterizedJob!;
  const required = config.MetaRequired ?? [];
  const names = [...required, ...(config.MetaOptional ?? [])];
  const [meta, setMeta] = useState<Record<string, string>>({});
  const [payload, setPayload] = useState("");
  const entries = Object.entries(meta).filter(([, value]) => value);
  const flags = entries.map(
    ([name, value]) => ` --meta ${/^[\w.-]+$/.test(value) ? `${name}=${value}` : `'${name}=${value}'`}`,
  );
  const payloadFile = payload ? " input.txt" : "";
  const ready = required.every((name) => meta[name]) && (config.Payload !== "required" || payload !== "");
  return (
    <Action
      label="Dispatch"
      capability="dispatch-job"
      namespace={job.Namespace}
      title={`Dispatch ${job.Name}?`}
      ready={ready}
      command={`drover job dispatch${namespaceFlag(job.Namespace)}${flags.join("")} ${job.ID}${payloadFile}`}
      run={async () => {
        const bytes = new TextEncoder().encode(payload);
        const run = await write<DispatchAnswer>(jobPath(job, "/dispatch"), {
          Meta: Object.fromEntries(entries),
          Payload: btoa(String.fromCharCode(...bytes)),
        });
        navigate(jobURL(run.DispatchedJobID, run.Namespace));
      }}
    >
      <p>This creates a child job with the input below.</p>
      {names.map((name) => (
        <label class="form-row" key={name}>
          <span>
            {name}
            {!required.includes(name) && <small> optional</small>}
          </span>
          <input
            class="field"
            type="text"
            value={meta[name] ?? ""}
            placeholder={job.Meta?.[name]}
            onInput={(e) => setMeta({ ...meta, [name]: e.currentTarget.value })}
          />
        </label>
      ))}
      {config.Payload !== "forbidden" && (
        <label class="form-row">
          <span>Payload{config.Payload !== "required" && <small> optional</small>}</span>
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
  const spec = jobSpec(job);
  const groups = (spec.TaskGroups ?? []).map((g) => (g.Name === group.Name ? { ...g, Count: count } : g));
  return (
    <Action
      label="Scale"
      capability="scale-job"
      namespace={job.Namespace}
      title={`Scale group ${group.Name}`}
      ready={valid && count !== group.Count}
      command={`drover job scale${namespaceFlag(job.Namespace)} ${job.ID} ${group.Name} ${valid ? count : "…"}`}
      run={() => write(jobPath(job, "/scale"), { Count: count, Target: { Group: group.Name } })}
    >
      <label class="form-row">
        <span>Count (currently {group.Count})</span>
        <input
          class="field"
          type="number"
          min={0}
          value={count}
          onInput={(e) => setCount(e.currentTarget.valueAsNumber)}
        />
      </label>
      {valid && count !== group.Count && <PlanPreview job={{ ...spec, TaskGroups: groups }} diff={false} />}
    </Action>
  );
}
