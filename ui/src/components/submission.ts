// Loads and stores the editable text of a job: the submitted source, or the job as JSON if no source is stored.
import { query, read } from "../api";
import { isManifest } from "../deploy/detect";
import { perRegion } from "../region";
import type { Job, JobSubmission, JobView } from "../types";

/** The contents of the editor. Drafts are stored in sessionStorage. */
export interface Draft {
  source: string;
  variables: string;
  /** The draft before any edits, or undefined for a new job. */
  original?: Draft;
  /** The job version being edited, or undefined for a new job. */
  base?: { id: string; namespace: string; index: number; version: number; stored: boolean };
}

/** The fields that the API adds to a job. The type makes a missing one an error. */
const derivedFields: Record<Exclude<keyof JobView, keyof Job>, true> = {
  Status: true,
  StatusDescription: true,
  JobSummary: true,
  NextRuns: true,
  HasSubmission: true,
  NewerImages: true,
  Release: true,
};

/** The fields of a job that are not part of its specification. */
const nonSpecFields = new Set([
  ...Object.keys(derivedFields),
  "Stop",
  "Purge",
  "Version",
  "SubmitTime",
  "CreateIndex",
  "ModifyIndex",
  "JobModifyIndex",
  "Blocked",
  "Rollout",
  "Reason",
  "VersionTag",
  "Runs",
  "StartIndex",
  "Stack",
  "SubmittedBy",
  "Warnings",
  "Scaled",
  "Replaces",
  "ReplacedBy",
  "Defaults",
  "PolicyChanged",
  "AdoptedPods",
  "ImagePlatforms",
  "ScheduleOf",
  "TriedImages",
  "FailFastRequested",
  "NetworksClosed",
  "KeptInternal",
  "DeclaredCounts",
  "Paused",
  "ClosesRoutedPorts",
  "PortsOnAllAddresses",
  "Hold",
  "OneOff",
  "Origin",
  "PodVariables",
  "PurgeIndex",
  "Cause",
]);

/** Returns the specification part of a job from the API. Scaled groups get the counts that the job declared. */
export function jobSpec(job: Pick<Job, "Scaled">): Job {
  const spec = Object.fromEntries(Object.entries(job).filter(([name]) => !nonSpecFields.has(name))) as unknown as Job;
  const groups = spec.TaskGroups?.map((g) => ({ ...g, Count: job.Scaled?.[g.Name]?.Declared ?? g.Count }));
  return { ...spec, TaskGroups: groups };
}

/** Formats a -var value as a line of a variable file. Lists and maps are expressions; anything else is a string. */
const variableLine = ([name, value]: [string, string]) =>
  `${name} = ${/^\s*[[{]/.test(value) ? value : JSON.stringify(value).replaceAll("${", "$${")}\n`;

const storageKey = (jobID: string) => perRegion(`drover.draft.${jobID}`);

/**
 * Returns the draft of a job that was saved in this tab, so that edits survive a reload. The ID is "" for a new job.
 */
export function loadSavedDraft(jobID: string): Draft | undefined {
  try {
    return JSON.parse(sessionStorage.getItem(storageKey(jobID)) ?? "null") ?? undefined;
  } catch {
    return undefined;
  }
}

export function saveDraft(jobID: string, draft: Draft | null) {
  if (draft && isManifest(draft.source)) return; // it may contain Secrets

  try {
    if (draft) sessionStorage.setItem(storageKey(jobID), JSON.stringify(draft));
    else sessionStorage.removeItem(storageKey(jobID));
  } catch {
    // Storage is unavailable, so the draft lasts until the user leaves the page.
  }
}

export async function fetchDraft(id: string, namespace: string): Promise<Draft> {
  const path = (tail: string, extra = {}) => query(`v1/job/${encodeURIComponent(id)}${tail}`, { namespace, ...extra });
  const job = (await read<JobView>(path(""))).data!;
  const base = { id: job.ID, namespace: job.Namespace, index: job.JobModifyIndex, version: job.Version };
  if (!job.HasSubmission) {
    return { source: JSON.stringify(jobSpec(job), null, 2), variables: "", base: { ...base, stored: false } };
  }
  const text = (await read<JobSubmission>(path("/submission", { version: job.Version }))).data!;
  const flags = Object.entries(text.VariableFlags ?? {})
    .map(variableLine)
    .join("");
  return { source: text.Source, variables: (text.Variables ?? "") + flags, base: { ...base, stored: true } };
}
