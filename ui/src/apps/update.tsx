// Updates an application to the newest builds of its image tags.
import { useRef, useState } from "preact/hooks";
import { type ApiError, query, read, write } from "../api";
import { Action } from "../components/dialog";
import { capitalize } from "../format";
import { jobPath } from "../jobs/address";
import type { ApplicationView, JobListItem, JobPlanAnswer, JobRef, JobView } from "../types";
import { commandsFor, forEachJob } from "./actions";
import { Downtime } from "./changes";

interface JobUpdate extends JobRef {
  job?: JobView;
  plan?: JobPlanAnswer;
  error?: ApiError;
}

async function planUpdate({ ID, Namespace }: JobRef): Promise<JobUpdate> {
  try {
    const { data: plan } = await read<JobPlanAnswer>(query("v1/jobs/update", { namespace: Namespace, job: ID }));
    const { data: job } = await read<JobView>(jobPath({ ID, Namespace }));
    return { ID, Namespace, job, plan };
  } catch (e) {
    return { ID, Namespace, error: e as ApiError };
  }
}

export function Update({ app, jobs: all }: { app: ApplicationView; jobs: JobListItem[] }) {
  const jobs = all.filter((j) => j.NewerImages && !j.ScheduleOf);
  const [updates, setUpdates] = useState<JobUpdate[]>();
  const opened = useRef(0);
  if (jobs.length === 0) return null;

  const onOpen = async () => {
    const attempt = ++opened.current;
    setUpdates(undefined);
    const planned: JobUpdate[] = [];
    for (const job of jobs) planned.push(await planUpdate(job));
    if (attempt === opened.current) setUpdates(planned);
  };
  const pending = (updates ?? []).filter((u) => u.plan?.Pins?.length);
  const update = async (u: JobUpdate) => {
    const body = { JobID: u.ID, JobModifyIndex: u.plan!.JobModifyIndex, Pins: u.plan!.Pins };
    await write(query("v1/jobs/update", { namespace: u.Namespace }), body);
    setUpdates((old) => old?.filter((x) => x !== u)); // a retry after a partial failure must not repeat it
  };
  return (
    <Action
      label="Update image"
      confirmLabel="Update"
      primary
      capability="submit-job"
      namespace={app.Namespace}
      title={`Update ${app.Name} to newer images?`}
      command={commandsFor("update", pending.length > 0 ? pending : jobs)}
      ready={pending.length > 0}
      onOpen={onOpen}
      run={() => forEachJob(pending, "Updated", update)}
    >
      {updates?.map((u) => <Preview key={u.ID} update={u} />) ?? <p class="dim">Checking the registries…</p>}
      <p>
        Only the images change, and you can roll back under Releases.{" "}
        {app.Origin === "git"
          ? "By default, later commits keep these images unless they change a tag."
          : "The next deployment or apply takes the images that the tags point to at that time."}
      </p>
    </Action>
  );
}

const shortDigest = (digest = "") => digest.replace(/^sha256:/, "").slice(0, 12);

function Preview({ update: { ID, job, plan, error } }: { update: JobUpdate }) {
  if (error) {
    return (
      <p role="alert" class="failed">
        {ID} will not be updated. {capitalize(error.message)}. {capitalize(error.next)}
      </p>
    );
  }
  if (!plan?.Pins?.length) return <p>{ID} already has the newest images.</p>;

  const unplaced = plan.Groups?.filter((g) => g.Unplaced).map((g) => `No node can run ${g.TaskGroup} now.`) ?? [];
  const nameOf = (group: string) => (job?.TaskGroups?.length === 1 ? ID : group);
  const steps = [...new Set(plan.Groups?.map((g) => g.Rollout).filter(Boolean))];
  return (
    <>
      <Downtime names={(plan.Groups ?? []).filter((g) => g.Downtime).map((g) => nameOf(g.TaskGroup))} />
      {[...unplaced, ...(plan.Warnings ?? [])].map((text) => (
        <p key={text} class="loss">
          {capitalize(text)}
        </p>
      ))}
      <ul class="diff">
        {plan.Pins.map((pin) => {
          const task = job?.TaskGroups?.find((g) => g.Name === pin.TaskGroup)?.Tasks?.find((t) => t.Name === pin.Task);
          return (
            <li key={`${pin.TaskGroup}/${pin.Task}`}>
              <code>
                {nameOf(pin.TaskGroup)}: {pin.Image}
              </code>
              <del>{shortDigest(String(task?.Config?.image).split("@")[1])}</del>
              <ins>{shortDigest(pin.Digest)}</ins>
            </li>
          );
        })}
      </ul>
      {steps.length > 0 && (
        <details>
          <summary>Details</summary>
          {steps.map((text) => (
            <p key={text}>{capitalize(text!)}</p>
          ))}
        </details>
      )}
    </>
  );
}
