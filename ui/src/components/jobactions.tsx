// Actions on a job.
import { ApiError, request, write } from "../api";
import { useMissingPermission } from "../auth";
import { jobCommand, jobPath, namespaceFlag } from "../jobs/address";
import { Dispatch } from "../jobs/dispatch";
import { editableTasks } from "../deploy/existing";
import { ChangeImageTag } from "../deploy/imagetag";
import { RollBack } from "../jobs/revert";
import { routeTargets, useJobServices } from "../jobs/urls";
import { navigate, editJobURL, jobFormURL, jobURL, logsURL } from "../router";
import type { AllocListItem, DeploymentView, DispatchAnswer, JobRef, JobView } from "../types";
import { formatList, pluralize, shellQuote } from "../format";
import { Action } from "./dialog";
import { FavouriteButton } from "./favourite";
import { MoreActions } from "./menu";
import { startRestart } from "./restarts";

export const isLive = (a: AllocListItem) =>
  a.DesiredStatus === "run" && !["complete", "failed", "lost"].includes(a.ClientStatus);

export function JobActions({ job, deployments }: { job: JobView; deployments: DeploymentView[] }) {
  const flag = namespaceFlag(job.Namespace);
  const running = Object.values(job.JobSummary.Summary ?? {}).reduce((n, g) => n + g.Running + g.Starting, 0);
  const startsRuns = Boolean(job.Periodic || job.ParameterizedJob);
  const noLogs = useMissingPermission("read-logs", job.Namespace);
  const denied = useMissingPermission("submit-job", job.Namespace);
  const hasForm = editableTasks(job).length > 0;
  const editURL = hasForm ? jobFormURL : editJobURL;
  return (
    <div class="buttons actions">
      {!denied && (
        <a class={startsRuns || job.Stop ? "btn" : "btn primary"} href={editURL(job.ID, job.Namespace)}>
          Edit
        </a>
      )}
      {job.Version > 0 && <RollBack job={job} deployments={deployments} />}
      {!job.Stop && job.ParameterizedJob && <Dispatch job={job} primary />}
      {!job.Stop && job.Periodic && (
        <RunNow
          job={job}
          name={job.Name}
          primary={!job.ParameterizedJob}
          onRun={(run) => navigate(jobURL(run, job.Namespace))}
        />
      )}
      {job.Stop && !job.ReplacedBy?.length ? (
        <Action
          label="Start"
          primary
          capability="submit-job"
          namespace={job.Namespace}
          title={`Start ${job.Name}?`}
          command={`drover job start${flag} ${shellQuote(job.ID)}`}
          run={() => write(jobPath(job, "/start"))}
        >
          This starts the job with its latest specification, version {job.Version}.
        </Action>
      ) : (
        <Action
          label="Stop"
          danger
          capability="submit-job"
          namespace={job.Namespace}
          title={`Stop ${job.Name}?`}
          command={`drover job stop${flag} ${shellQuote(job.ID)}`}
          run={() => request(jobPath(job), { method: "DELETE" })}
        >
          {startsRuns ? (
            <p>No new runs will start. Active runs are allowed to finish.</p>
          ) : (
            <StopEffects job={job} running={running} />
          )}
          <p>The job can be started again.</p>
        </Action>
      )}
      {job.Status === "dead" && (
        <Action
          label="Delete"
          danger
          capability="submit-job"
          namespace={job.Namespace}
          title={`Delete ${job.Name}?`}
          command={`drover job stop --purge${flag} ${shellQuote(job.ID)}`}
          run={() => request(`${jobPath(job)}&purge=true`, { method: "DELETE" }).then(() => navigate("jobs"))}
        >
          <p class="loss">
            The job file, all versions and tags, and the logs and files of the job's allocations are lost permanently.
          </p>
          <p>Volumes and variables are kept.</p>
        </Action>
      )}
      <MoreActions>
        {!denied && hasForm && (
          <a class="btn" href={editJobURL(job.ID, job.Namespace)}>
            Edit job file
          </a>
        )}
        <ChangeImageTag job={job} />
        {running > 0 && !job.Stop && (
          <Action
            label="Restart"
            capability="alloc-lifecycle"
            namespace={job.Namespace}
            title={`Restart ${job.Name}?`}
            command={`drover job restart${flag} ${shellQuote(job.ID)}`}
            run={() => restartJob(job)}
          >
            This restarts {pluralize(running, "allocation")}, one at a time. They lose what they hold in memory and
            their open connections. One that is replaced to keep a site up also loses its files outside of volumes.
          </Action>
        )}
        {!noLogs && !startsRuns && (
          <a class="btn" href={logsURL(job.ID, job.Namespace)}>
            Logs
          </a>
        )}
        <FavouriteButton job={job} />
      </MoreActions>
    </div>
  );
}

/** Starts a run of a periodic job. onRun receives the ID of the run. */
export function RunNow(p: { job: JobRef; name: string; primary?: boolean; onRun: (id: string) => void }) {
  return (
    <Action
      label="Run now"
      primary={p.primary}
      capability="dispatch-job"
      namespace={p.job.Namespace}
      title={`Run ${p.name} now?`}
      command={jobCommand("periodic force", p.job)}
      run={async () => p.onRun((await write<DispatchAnswer>(jobPath(p.job, "/periodic/force"))).DispatchedJobID)}
    >
      This starts an additional run. The schedule is not affected.
    </Action>
  );
}

/** Names what goes offline and what is lost when a job stops. */
function StopEffects({ job, running }: { job: JobView; running: number }) {
  const { services, routes } = useJobServices(job);
  const own = services.filter((s) => s.Jobs?.length === 1).map((s) => s.ServiceName);
  const urls = routeTargets(routes.filter((r) => own.includes(r.ServiceName))).map((t) => t.label);
  const offline = [...urls, ...own.map((name) => `service ${name}`)];
  const volumes = (job.TaskGroups ?? []).flatMap((g) => Object.values(g.Volumes ?? {}).map((v) => v.Source));
  return (
    <>
      <p class="loss">
        This stops {pluralize(running, "allocation")}.
        {offline.length > 0 && ` Clients can no longer reach ${formatList(offline)}.`} What the tasks hold in memory or
        wrote outside of volumes is lost.
      </p>
      {volumes.length > 0 && <p>The data in {formatList([...new Set(volumes)].map((v) => `volume ${v}`))} is kept.</p>}
    </>
  );
}

/** Has the leader restart a job. */
export async function restartJob(job: { ID: string; Namespace: string }) {
  const warnings = (await startRestart(jobPath(job, "/restart"), {})).Deployment?.Warnings;
  if (warnings?.length) throw new ApiError("unavailable", `${job.ID} restarts, but ${warnings.join("; ")}`);
}
