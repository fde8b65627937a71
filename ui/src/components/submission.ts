// The text of a job as a person edits it: as it was submitted, or its JSON where no text is stored.
import { query, read } from "../api";
import type { Job, JobSubmission, JobView } from "../types";

/** What an editor starts from. */
export interface Draft {
  source: string;
  variables: string;
  /** The job that was read; undefined for a new one. */
  base?: { id: string; namespace: string; index: number; version: number; stored: boolean };
}

/** What a job has beside its specification. */
const derived = new Set([
  "Status", "StatusDescription", "JobSummary", "NextRuns", "HasSubmission", "Stop", "Purge", "Version", "SubmitTime",
  "CreateIndex", "ModifyIndex", "JobModifyIndex", "Blocked", "Rollout", "Reason", "VersionTag", "Runs", "StartIndex", "Stack",
  "SubmittedBy",
  "Warnings",
]);

/** The specification in what the API says of a job. */
export const specOf = (job: object) =>
  Object.fromEntries(Object.entries(job).filter(([name]) => !derived.has(name))) as unknown as Job;

/** A value of -var as a line of a file of variables: lists and maps are expressions, anything else is text. */
const line = ([name, value]: [string, string]) =>
  `${name} = ${/^\s*[[{]/.test(value) ? value : JSON.stringify(value).replaceAll("${", "$${")}\n`;

const place = (of: string) => `drover.draft.${of}`;

/** What was typed and not run, for as long as the tab is open: a reload loses nothing. of is "" for a new job. */
export function keptDraft(of: string): Draft | undefined {
  try {
    return JSON.parse(sessionStorage.getItem(place(of)) ?? "null") ?? undefined;
  } catch {
    return undefined;
  }
}

export function keepDraft(of: string, draft: Draft | null) {
  try {
    if (draft) sessionStorage.setItem(place(of), JSON.stringify(draft));
    else sessionStorage.removeItem(place(of));
  } catch {
    // it lasts until the page is left
  }
}

export async function readDraft(id: string, namespace: string): Promise<Draft> {
  const path = (tail: string, more = {}) => query(`v1/job/${encodeURIComponent(id)}${tail}`, { namespace, ...more });
  const job = (await read<JobView>(path(""))).data!;
  const base = { id: job.ID, namespace: job.Namespace, index: job.JobModifyIndex, version: job.Version };
  if (!job.HasSubmission) {
    return { source: JSON.stringify(specOf(job), null, 2), variables: "", base: { ...base, stored: false } };
  }
  const text = (await read<JobSubmission>(path("/submission", { version: job.Version }))).data!;
  const flags = Object.entries(text.VariableFlags ?? {}).map(line).join("");
  return { source: text.Source, variables: (text.Variables ?? "") + flags, base: { ...base, stored: true } };
}
