// The actions on all jobs of an application: stop, start and restart.
import { ApiError, filterString, query, request, write } from "../api";
import { Action } from "../components/dialog";
import { restartJob } from "../components/jobactions";
import { formatList, pluralize } from "../format";
import { jobCommand, jobPath } from "../jobs/address";
import { refresh, useQuery } from "../live";
import type { ApplicationView, JobListItem, JobRef } from "../types";
import { applicationAddresses } from "./application";

/** Returns the jobs of an application, or undefined while they load. */
export function useApplicationJobs(app?: ApplicationView): JobListItem[] | undefined {
  const selection = app?.IsStack
    ? { filter: `Stack == ${filterString(app.Name)} and ParentID == ""` }
    : { prefix: app?.Name, filter: 'ParentID == ""' };
  const path = query("v1/jobs", { namespace: app?.Namespace, stale: true, ...selection });
  const { data, error } = useQuery<JobListItem[]>(app ? path : null);
  return data?.filter((j) => app?.Jobs?.includes(j.ID)) ?? (error && []);
}

/** Acts on every job, also after a failure, and then throws an error that names what succeeded and what did not. */
export async function forEachJob<J extends JobRef>(jobs: J[], done: string, act: (job: J) => Promise<unknown>) {
  const succeeded: string[] = [];
  const failures: [string, ApiError][] = [];
  for (const job of jobs) {
    await act(job).then(
      () => succeeded.push(job.ID),
      (e) => failures.push([job.ID, e]),
    );
  }
  if (failures.length === 0) return;

  refresh();
  const first = failures[0]![1];
  const reasons = failures.map(([id, e]) => `${id}: ${e.message}`).join("; ");
  const partial = succeeded.length > 0 ? `${done} only ${formatList(succeeded)}. ` : "";
  throw new ApiError(first.code, `${partial}Failed for ${reasons}`, first.next);
}

export const commandsFor = (verb: string, jobs: JobRef[]) => jobs.map((j) => jobCommand(verb, j)).join(" && ");

/** Lists the processes and scheduled commands that belong to the jobs. */
function namesIn(app: ApplicationView, jobs: JobListItem[]): string {
  const parts = [...(app.Processes ?? []), ...(app.Commands ?? [])];
  return formatList(parts.filter((p) => jobs.some((j) => j.ID === p.Job)).map((p) => p.Name));
}

interface Props {
  app: ApplicationView;
  jobs: JobListItem[];
}

/** The cluster stops and starts the job of a scheduled group with its owner. */
const isIndependent = (j: JobListItem) => !j.ScheduleOf;

/** Leaves finished jobs alone, because starting the application would repeat their work. */
export function Stop({ app, jobs: all }: Props) {
  const jobs = all.filter((j) => isIndependent(j) && !j.Stop && (j.Status !== "dead" || !j.Type.endsWith("batch")));
  if (jobs.length === 0) return null;

  const addresses = applicationAddresses(app).map((t) => t.label);
  const hasPage = (app.Routes ?? []).some((r) => !r.TCP && /\bHost\(/.test(r.Route.Rule));
  const processes = namesIn({ ...app, Commands: [] }, jobs);
  return (
    <Action
      label="Stop for maintenance"
      danger
      confirmLabel="Stop"
      capability="submit-job"
      namespace={app.Namespace}
      title={`Stop ${app.Name} for maintenance?`}
      command={commandsFor("stop", jobs)}
      run={() => forEachJob(jobs, "Stopped", (j) => request(jobPath(j), { method: "DELETE" }))}
    >
      {processes && <p class="loss">This stops {processes}. Data in memory or outside of volumes is lost.</p>}
      {addresses.length > 0 && (
        <p>
          {formatList(addresses, 3)} will be offline.
          {hasPage && " Visitors of a host name see a maintenance page, with status 503."}
        </p>
      )}
      {Boolean(app.Commands?.length) && <p>Scheduled commands start no new runs. Active runs finish.</p>}
      <p>Volumes, settings and releases are kept, and you can start the application again.</p>
      {app.Origin === "git" && (
        <p>A new commit or a sync also starts it, unless syncing is paused. You can pause it under Releases.</p>
      )}
    </Action>
  );
}

export function Start({ app, jobs: all }: Props) {
  const jobs = all.filter((j) => isIndependent(j) && j.Stop);
  if (jobs.length === 0) return null;

  return (
    <Action
      label="Start"
      primary={app.State === "stopped"}
      capability="submit-job"
      namespace={app.Namespace}
      title={`Start ${app.Name}?`}
      command={commandsFor("start", jobs)}
      run={() => forEachJob(jobs, "Started", (j) => write(jobPath(j, "/start")))}
    >
      <p>This starts {namesIn(app, jobs) || app.Name} again.</p>
      {Boolean(app.Commands?.length) && <p>Scheduled commands follow their schedules again.</p>}
    </Action>
  );
}

export function Restart({ app, jobs: all }: Props) {
  const replicas = (j: JobListItem) =>
    Object.values(j.JobSummary.Summary ?? {}).reduce((n, g) => n + g.Running + g.Starting, 0);
  const jobs = all.filter((j) => !j.Stop && !j.Type.endsWith("batch") && replicas(j) > 0);
  if (jobs.length === 0) return null;

  const total = jobs.reduce((n, j) => n + replicas(j), 0);
  return (
    <Action
      label="Restart"
      capability="alloc-lifecycle"
      namespace={app.Namespace}
      title={`Restart ${app.Name}?`}
      command={commandsFor("restart", jobs)}
      run={() => forEachJob(jobs, "Restarted", restartJob)}
    >
      <p>
        This restarts {pluralize(total, "replica")} of {namesIn(app, jobs)}, one at a time. Replicas lose what they hold
        in memory and their open connections.
      </p>
      <p>
        A web process without data is replaced, the new replica first, and loses its files outside of volumes. Any other
        process with one replica is unavailable while it restarts.
      </p>
    </Action>
  );
}
