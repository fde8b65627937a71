// How commands and API requests refer to a job.
import { query } from "../api";
import { shellQuote } from "../format";
import { useQuery } from "../live";
import type { JobRef, JobView } from "../types";

/** Returns the CLI flag that selects a namespace, or "" for the default namespace. */
export const namespaceFlag = (namespace: string) => (namespace === "default" ? "" : ` --namespace ${namespace}`);

export const jobPath = (job: { ID: string; Namespace: string }, tail = "") =>
  query(`v1/job/${encodeURIComponent(job.ID)}${tail}`, { namespace: job.Namespace });

/** Returns a command such as "drover job stop web". */
export const jobCommand = (verb: string, job: JobRef) =>
  `drover job ${verb}${namespaceFlag(job.Namespace)} ${shellQuote(job.ID)}`;

/** Reads a job. A null reference fetches nothing. */
export const useJob = (job: JobRef | null) => useQuery<JobView>(job && `${jobPath(job)}&stale=true`);
