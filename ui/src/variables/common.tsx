// What the pages of variables share. Every read of a value is audited, so values are read only on request.
import { ApiError, query, read, write } from "../api";
import { missingPermission, useSelf } from "../auth";
import { formatList, pluralize, shellQuote } from "../format";
import { useQuery } from "../live";
import type { Variable, VariableComparison, VariableInfo, VariableUser } from "../types";

/** Identifies a variable. */
export interface VariableRef {
  Path: string;
  Namespace: string;
}

/** Returns the API path of a route, such as "var" or "vars/history", for a variable. */
export const variablePath = (route: string, v: VariableRef, params = {}) =>
  query(`v1/${route}/${encodeURIComponent(v.Path)}`, { namespace: v.Namespace, ...params });

export const variableCommand = (verb: string, v: VariableRef, args: string[] = []) =>
  [
    `drover var ${verb}`,
    ...(v.Namespace === "default" ? [] : ["--namespace", v.Namespace]),
    ...[v.Path || "PATH", ...args].map(shellQuote),
  ].join(" ");

export const readItems = async (v: VariableRef, version: number) =>
  (await read<Variable>(variablePath("var", v, { version }))).data!.Items ?? {};

/** Compares items with the stored ones without reading those. Returns undefined if the servers refuse. */
export async function compareItems(v: VariableRef, Items: Record<string, string>) {
  try {
    return await write<VariableComparison>(variablePath("vars/compare", v), { Items });
  } catch (e) {
    if (e instanceof ApiError && e.code === "forbidden") return undefined;
    throw e;
  }
}

/** Returns the user's capabilities for a path, and the jobs that use it. */
export const useVariableInfo = (v: VariableRef | null) =>
  useQuery<VariableInfo>(v && variablePath("vars/info", v), undefined, 3_000);

export const allows = (info: VariableInfo | undefined, capability: string) =>
  Boolean(info?.Capabilities?.includes(capability));

/** Reports whether the user is known to have access to some variables of a namespace. */
export function useCanUseVariables(namespace: string): boolean {
  const { data: self } = useSelf(namespace);
  return self !== undefined && missingPermission(self, "variables") === "";
}

const effects: Record<string, string> = { restart: "restart", signal: "get a signal", script: "run a script" };

/** Describes what a new value does to a job: "3 allocations will restart". */
export function describeEffect(u: VariableUser): string {
  if (u.Allocations === 0) return "new allocations will get the value";
  const allocs = pluralize(u.Allocations, "allocation");
  const verbs = (u.ChangeModes ?? []).map((mode) => effects[mode] ?? mode);
  return verbs.length > 0 ? `${allocs} will ${formatList(verbs)}` : `${allocs} will keep running`;
}

const maxAffected = 8;

/** Lists the jobs that a write affects. */
export function AffectedJobs({ info }: { info: VariableInfo }) {
  const jobs = info.Jobs ?? [];
  if (info.JobsHidden) return <p>Jobs that use this variable may restart. Your token does not allow listing them.</p>;
  if (jobs.length === 0) return <p>No job uses this variable.</p>;
  return (
    <div class="loss">
      The change rolls out to {pluralize(jobs.length, "job")}:
      <ul aria-label="Affected jobs">
        {jobs.slice(0, maxAffected).map((u) => (
          <li key={u.JobID}>
            <b>{u.JobID}</b>: {describeEffect(u)}
          </li>
        ))}
        {jobs.length > maxAffected && <li>and {pluralize(jobs.length - maxAffected, "more job")}</li>}
      </ul>
    </div>
  );
}

export const NoAccess = () => (
  <div class="panel empty">
    <b>Your token does not grant access to variables</b>
    Ask an administrator for a policy that includes the paths that you need.
  </div>
);
