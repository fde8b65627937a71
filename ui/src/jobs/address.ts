// How commands and API requests refer to a job.
import { query } from "../api";

/** Returns the CLI flag that selects a namespace, or "" for the default namespace. */
export const namespaceFlag = (namespace: string) => (namespace === "default" ? "" : ` --namespace ${namespace}`);

export const jobPath = (job: { ID: string; Namespace: string }, tail = "") =>
  query(`v1/job/${encodeURIComponent(job.ID)}${tail}`, { namespace: job.Namespace });
