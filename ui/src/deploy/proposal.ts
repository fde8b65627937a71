import { query, write } from "../api";
import type { ApplyAnswer, ApplyPlanAnswer, Job, JobConvertAnswer } from "../types";

/** A generated job file, which the user then edits, plans and runs. It is kept in memory only. */
export interface Proposal {
  source: string;
  origin: "deploy" | "converted";
  warnings?: string[];
  conversion?: JobConvertAnswer;
  /** The variable that is created together with the job. */
  secrets?: { Path: string; Items: Record<string, string> };
}

/** The indexes are 0, so the leader refuses the request if the job or the variable exists. */
function send<T>(path: string, { origin, secrets }: Proposal, job: Job, submission: object) {
  return write<T>(query(path, { namespace: "*" }), {
    Jobs: [{ Job: job, JobModifyIndex: 0, Submission: submission, Release: { Origin: origin } }],
    Variables: secrets && [{ ...secrets, Namespace: job.Namespace, ModifyIndex: 0 }],
  });
}

export const planProposal = async (p: Proposal, job: Job, submission: object) =>
  (await send<ApplyPlanAnswer>("v1/jobs/apply/plan", p, job, submission)).Jobs![0]!;

export const runProposal = async (p: Proposal, job: Job, submission: object) =>
  (await send<ApplyAnswer>("v1/jobs/apply", p, job, submission)).Jobs![0]!;
