// Finds the environment values of a job, and where each is stored.
import type { EnvFileValue, JobView, Task, TaskGroup, Template } from "../types";

/** envFile is missing if the names in the job's env files are unknown. */
export type SettingsJob = JobView & { envFile?: EnvFileValue[] };

export interface Target {
  job: SettingsJob;
  id: string; // GROUP/TASK
  group: string;
  label: string;
  task: Task;
}

/** Where a value is stored. */
export type Source =
  | { kind: "plain"; value: string } // in the job
  | { kind: "file" } // in an env file, which belongs to the release
  | { kind: "inserted"; path: string; item: string } // by a Compose file, and also part of the release
  | { kind: "variable"; path: string; item: string }
  | { kind: "template"; paths: string[] };

export interface EnvValue {
  name: string; // "" for all items of a variable, or those of a template that computes the names
  source: Source;
  job: SettingsJob;
  targets: Target[];
}

export const processName = (job: JobView, group: TaskGroup) => (job.TaskGroups!.length > 1 ? group.Name : job.ID);

export function targetsOf(job: SettingsJob): Target[] {
  const label = (g: TaskGroup, t: Task) => processName(job, g) + (g.Tasks!.length > 1 ? `/${t.Name}` : "");
  return (job.TaskGroups ?? []).flatMap((g) =>
    (g.Tasks ?? []).map((task) => ({ job, task, id: `${g.Name}/${task.Name}`, group: g.Name, label: label(g, task) })),
  );
}

const captures = (text: string, pattern: RegExp) => [...text.matchAll(pattern)].map((m) => m[1]!);
const isReleased = (path: string) => /^nomad\/jobs\/.+\/env-file\/v-[a-z2-7]{10}$/.test(path);
const pathsOf = (t?: Template) => [
  ...new Set(captures(t?.EmbeddedTmpl ?? "", /(?:nomadVar|droverSecretEnv\w*) "([^"]+)"/g)),
];

function sourceOf(task: Task, value: string): Source {
  const [, label, item] = /^\$\{secret\.([^.}]+)\.([^}]+)\}$/.exec(value) ?? [];
  const [path] = pathsOf(task.Templates?.find((t) => t.DestPath === `secrets/.${label}.env`));
  if (!item || !path) return { kind: "plain", value };
  if (!isReleased(path)) return { kind: "variable", path, item };
  return label === "env_file" ? { kind: "file" } : { kind: "inserted", path, item };
}

/** Returns the names that a template adds to the environment. A secret block may add none. */
function namesOf({ EmbeddedTmpl: text = "" }: Template) {
  const pairs = captures(/droverSecretEnv "[^"]+" \w+ "[^"]+"([^}]*)/.exec(text)?.[1] ?? "", /"([^"]+)" "[^"]+"/g);
  const names = [...pairs, ...captures(text, /(?:^|\}\})[ \t]*([A-Za-z_]\w*)=/gm)];
  const isSecretBlock = /droverSecretEnv |secret\.[\w-]+\.\{\{/.test(text);
  return text.includes("droverSecretEnvAll") || (names.length === 0 && !isSecretBlock) ? [...names, ""] : names;
}

function valuesOf({ job, id, task }: Target) {
  const all = new Map<string, Source>();
  for (const t of task.Templates ?? []) {
    const paths = pathsOf(t);
    if (t.Envvars && !paths.some(isReleased)) for (const name of namesOf(t)) all.set(name, { kind: "template", paths });
  }
  for (const v of job.envFile ?? []) if (v.Tasks?.includes(id)) all.set(v.Name, { kind: "file" });
  for (const [name, value] of Object.entries(task.Env ?? {})) all.set(name, sourceOf(task, value));
  if (job.Origin) all.delete("HOSTNAME"); // every pod gets it
  return all;
}

/** Returns the values of a job. Tasks that get a name from the same source share an entry. */
export function envValuesOf(job: SettingsJob) {
  const all = new Map<string, EnvValue>();
  for (const target of targetsOf(job)) {
    for (const [name, source] of valuesOf(target)) {
      const key = JSON.stringify([name, source]);
      all.set(key, { name, source, job, targets: [...(all.get(key)?.targets ?? []), target] });
    }
  }
  return [...all.values()];
}

/** Matches the NAME=value of a password that is written in the job. */
const looksSecret = /^[^=]*(PASS|PW|SECRET|TOKEN|KEY|SALT|CREDENTIAL)|:\/\/[^/@]*:[^$/@][^/@]*@/i;

export const hasSecret = (value: string) => /\$\{secret\./.test(value);

/** Returns the current value, or undefined if it is or looks like a secret. */
export const shownValue = ({ name, source }: EnvValue) =>
  source.kind === "plain" && !looksSecret.test(`${name}=${source.value}`) ? source.value : undefined;

/** Reports whether a new value is to be stored as a secret. The references in a secret would not be expanded. */
export function storesSecret(v: EnvValue, value: string) {
  const old = shownValue(v);
  if (old === undefined) return true;

  const keepsReference = captures(old, /(\$\{[^{}]+\})/g).some((reference) => value.includes(reference));
  if (keepsReference || hasSecret(value)) return false;
  return hasSecret(old) || looksSecret.test(`${v.name}=${value}`);
}
