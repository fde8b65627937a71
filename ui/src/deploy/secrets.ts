// The variable that holds the secrets of the container form.
import { ApiError, query, read, write } from "../api";
import type { VariableMetadata } from "../types";
import type { EnvRow } from "./values";

export const secretPath = (job: string) => `nomad/jobs/${job}`;

const itemsOf = (rows: EnvRow[]) => Object.fromEntries(rows.map((r) => [r.name, r.value]));

async function exists(path: string, namespace: string) {
  const { data } = await read<VariableMetadata[]>(query("v1/vars", { namespace, prefix: path }));
  return data?.some((v) => v.Path === path);
}

/** Returns a function that stores a new job's secrets. It never replaces a variable that it did not create. */
export async function prepareSecrets(job: string, namespace: string, rows: EnvRow[]) {
  const path = secretPath(job);
  if (await exists(path, namespace)) {
    const next = "Choose another name, or delete the variable.";
    throw new ApiError("conflict", `the variable ${path} already exists`, next);
  }

  const stored = new Set<string>();
  return async (target: string) => {
    if (stored.has(target)) return;
    await write(query(`v1/var/${path}`, { namespace: target, cas: 0 }), { Items: itemsOf(rows) });
    stored.add(target);
  };
}
