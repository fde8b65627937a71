// The Settings tab of an application: its host names and environment values.
import "./settings.css";
import { useEffect, useRef, useState } from "preact/hooks";
import { type ApiError, query, read } from "../api";
import { missingPermission, useMissingPermission, useSelf } from "../auth";
import { ErrorPanel, Panel } from "../components/common";
import { StatusIcon } from "../components/icons";
import { editableTasks } from "../deploy/existing";
import { capitalize } from "../format";
import { jobPath } from "../jobs/address";
import { hasFailed, isActive } from "../jobs/verdict";
import { useQuery } from "../live";
import { toApiError } from "../manage/form";
import { editJobURL, jobFormURL } from "../router";
import type { ApplicationView, DeploymentView, EnvFileValue, JobView } from "../types";
import { applicationURL } from "./application";
import { Environment } from "./environment";
import type { SettingsJob } from "./envvalues";
import { Hosts } from "./hosts";
import { overrideNote, type Settings, type Submitted } from "./setting";

async function readJob(ID: string, Namespace: string, maySubmit: boolean): Promise<SettingsJob> {
  const job = (await read<JobView>(jobPath({ ID, Namespace }))).data!;
  if (!/secrets\/\.env_(file|set)\.env/.test(JSON.stringify(job.TaskGroups))) return { ...job, envFile: [] };
  if (!maySubmit || job.ScheduleOf) return job;

  const names = read<EnvFileValue[]>(query(`v1/vars/env/${encodeURIComponent(ID)}`, { namespace: Namespace }));
  return { ...job, envFile: (await names.catch(() => undefined))?.data }; // Environment reports missing names
}

/** Reads the jobs of an application, and again whenever it changes or reload is called. */
function useJobs(app: ApplicationView) {
  const [result, setResult] = useState<{ jobs?: SettingsJob[]; error?: ApiError; reloads?: number }>({});
  const [reloads, setReloads] = useState(0);
  const { data: self } = useSelf(app.Namespace);
  const maySubmit = self && missingPermission(self, "submit-job") === "";

  useEffect(() => {
    if (maySubmit === undefined) return;
    let active = true;
    Promise.all((app.Jobs ?? []).map((id) => readJob(id, app.Namespace, maySubmit))).then(
      (jobs) => active && setResult({ jobs: jobs.filter((j) => !j.ScheduleOf), reloads }),
      (e) => active && setResult((old) => ({ ...old, error: toApiError(e) })),
    );
    return () => {
      active = false;
    };
  }, [app.ID, app.Namespace, app.Release, app.DeployTime, app.State, app.Wanted, maySubmit, reloads]);
  return { ...result, current: result.reloads === reloads, reload: () => setReloads((n) => n + 1) };
}

export function SettingsTab({ app }: { app: ApplicationView }) {
  const { jobs, error, current, reload } = useJobs(app);
  const [submitted, setSubmitted] = useState<Submitted>();
  if (!jobs) return error ? <ErrorPanel error={error} /> : <p class="dim">Loading…</p>;
  if (jobs.length === 0) return <p class="panel empty">{app.Name} has no settings until its first release.</p>;

  const settings: Settings = { app, jobs, current, reload, setSubmitted };
  const note = overrideNote(app);
  return (
    <div class="stack app-settings">
      {error && <ErrorPanel error={error} />}
      {submitted && <Progress app={app} {...submitted} />}
      {note && <p class="caution">{note}</p>}
      <Hosts {...settings} />
      <Environment {...settings} />
      <OtherSettings {...settings} />
    </div>
  );
}

function OtherSettings({ app, jobs }: Settings) {
  if (useMissingPermission("submit-job", app.Namespace)) return null;

  const formURL = (job: JobView) => query(jobFormURL(job.ID, job.Namespace), { from: "application" });
  return (
    <Panel title="Other settings" note="image, replicas and resources">
      <ul class="setting-rows">
        {jobs.map((job) => (
          <li key={job.ID}>
            <b>{job.ID}</b>
            <span class="buttons">
              {editableTasks(job).length > 0 && (
                <a class="btn" href={formURL(job)} aria-label={`Edit ${job.ID}`}>
                  Edit
                </a>
              )}
              <a class="btn" href={editJobURL(job.ID, job.Namespace)} aria-label={`Edit job file of ${job.ID}`}>
                Edit job file
              </a>
            </span>
          </li>
        ))}
      </ul>
    </Panel>
  );
}

/** Follows the release of the last change. */
function Progress({ app, job, result, summary }: Submitted & { app: ApplicationView }) {
  const box = useRef<HTMLDivElement>(null);
  useEffect(() => box.current?.scrollIntoView({ block: "center" }), [summary, result]);
  const deployments = useQuery<DeploymentView[]>(jobPath(job, "/deployments")).data;
  const deployment = deployments?.find((d) => d.JobVersion === result?.Version);
  const verdict = deployment?.Verdict;

  const describe = () => {
    if (!result) return ["pending", "The value is stored, and running processes may still have the old one."] as const;
    if (!result.Changed) return ["complete", "Nothing has changed, so there is no new release."] as const;
    if (result.Periodic || result.ParameterizedJob) return ["complete", "It applies from the next run."] as const;
    if (!verdict) return ["pending", "The release has been submitted."] as const;
    if (isActive(verdict)) return ["pending", `The release is ${verdict.Code.replace("_", " ")}.`] as const;
    if (hasFailed(verdict)) return ["failed", `The release has failed: ${verdict.Reason}`] as const;
    if (verdict.Code === "succeeded") return ["running", "The release has been deployed."] as const;
    return ["blocked", capitalize(verdict.Reason ?? verdict.Code)] as const;
  };
  const [state, text] = describe();
  return (
    <div class={state === "failed" || state === "blocked" ? "banner" : "banner notice"} role="status" ref={box}>
      <StatusIcon state={state} />
      <p>
        <b>Last change: {summary}.</b> {text}
        {result?.Warnings?.map((warning) => (
          <small key={warning}>{capitalize(warning)}.</small>
        ))}
      </p>
      <a class="btn" href={applicationURL(app, "releases")}>
        View releases
      </a>
    </div>
  );
}
