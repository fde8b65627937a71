// The server's verdict on a deployment.
import type { DeploymentVerdict, DeploymentView } from "../types";

export const verdictOf = (d: DeploymentView): DeploymentVerdict => d.Verdict ?? legacyVerdict(d);

export const isActive = (v: DeploymentVerdict) => ["in_progress", "paused", "awaiting_promotion"].includes(v.Code);

export const hasFailed = (v: DeploymentVerdict) => v.Code === "failed" || v.Code === "overdue";

/** During an upgrade, the agent that serves the UI can be newer than the server, which then sends no verdict. */
function legacyVerdict(d: DeploymentView): DeploymentVerdict {
  const codes: Record<string, string> = { running: "in_progress", successful: "succeeded" };
  return { Code: d.Recovered ? "recovered" : (codes[d.Status] ?? d.Status), Reason: d.StatusDescription };
}
