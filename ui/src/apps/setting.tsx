// What the panels of the Settings tab share: the dialog that changes one setting as a new release.
import type { ComponentChildren } from "preact";
import { query, write } from "../api";
import { Action } from "../components/dialog";
import { shellQuote } from "../format";
import { namespaceFlag } from "../jobs/address";
import type { ApplicationView, JobRegisterAnswer, JobView, SettingChange } from "../types";
import { SettingDowntime } from "./downtime";
import type { SettingsJob } from "./envvalues";

export interface Submitted {
  job: JobView;
  result?: JobRegisterAnswer; // missing if a variable was changed
  summary: string;
}

export interface Settings {
  app: ApplicationView;
  jobs: SettingsJob[];
  current: boolean; // the jobs have been read since the last change
  reload: () => void;
  setSubmitted: (change: Submitted) => void;
}

const overrides: Record<string, string> = {
  git: "follows a Git repository. The next commit to its directory, or a sync, overrides",
  compose: "comes from a Compose file. The next apply overrides",
  kubernetes: "comes from Kubernetes manifests. The next apply overrides",
  job_file: "comes from a job file. The next run or apply of that file overrides",
};

/** Returns "" for an application of `drover deploy`, which keeps the changes. */
export function overrideNote(app: ApplicationView) {
  const text = overrides[app.Origin ?? ""];
  return text ? `${app.Name} ${text} changes made here, so also change the file.` : "";
}

export const changeSetting = (job: JobView, change: Partial<SettingChange>) =>
  write<JobRegisterAnswer>(query(`v1/jobs/setting/${encodeURIComponent(job.ID)}`, { namespace: job.Namespace }), {
    ...change,
    JobModifyIndex: job.JobModifyIndex,
  });

/** Returns the equivalent command, which only an application of `drover deploy` has. */
export const deployCommand = (app: ApplicationView, flag: string, value: string) =>
  app.Origin === "deploy"
    ? `drover deploy${namespaceFlag(app.Namespace)} --name ${shellQuote(app.Name)} --${flag} ${shellQuote(value)}`
    : "";

/** Returns why a new version of a job would start something, or "". */
function obstacle(job: JobView) {
  if (job.Stop) return `${job.ID} is stopped, and a change would start it. Start it first.`;
  const runsOnce = job.Type.endsWith("batch") && !job.Periodic && !job.ParameterizedJob;
  return runsOnce ? `${job.ID} runs to completion, and a change would run it again. Change it in its file.` : "";
}

export function SettingAction(p: {
  settings: Settings;
  job: JobView;
  label: string;
  subject?: string;
  summary: string; // such as "Remove KEY"
  command: string;
  ready?: boolean;
  danger?: boolean;
  onOpen?: () => void;
  run: () => Promise<JobRegisterAnswer>;
  effect: string;
  lasts?: boolean; // later releases keep the change
  replaces: string[]; // the groups whose allocations the change may replace
  children?: ComponentChildren;
}) {
  const { app, current, reload, setSubmitted } = p.settings;
  const { job, summary } = p;
  const blocked = obstacle(job);
  return (
    <Action
      label={p.label}
      subject={p.subject}
      danger={p.danger}
      title={summary}
      command={p.command}
      capability="submit-job"
      namespace={app.Namespace}
      ready={current && !blocked && p.ready !== false}
      onOpen={p.onOpen}
      run={async () => setSubmitted({ job, summary, result: await p.run().finally(reload) })}
    >
      {p.children && <div class="entries">{p.children}</div>}
      {blocked ? <p class="failed">{blocked}</p> : <p>This is a new release, which you can roll back. {p.effect}</p>}
      {!blocked && p.replaces.length > 0 && <SettingDowntime job={job} groups={p.replaces} />}
      {!p.lasts && overrideNote(app) && <p class="caution">{overrideNote(app)}</p>}
    </Action>
  );
}
