import type { JobConvertAnswer } from "../types";

export const nameTakenAdvice = "Choose another name, or change that job on its page.";

/** A generated job file, which the user then edits, plans and runs. It is kept in memory only. */
export interface Proposal {
  source: string;
  warnings?: string[];
  conversion?: JobConvertAnswer;
  /** What Run does before it registers the job, given the job's namespace. */
  secrets?: { text: string; store: (namespace: string) => Promise<void> };
}
