// The server's verdict on a deployment.
import type { DeploymentVerdict } from "../types";

export const isActive = (v: DeploymentVerdict) => ["in_progress", "paused", "awaiting_promotion"].includes(v.Code);

export const hasFailed = (v: DeploymentVerdict) => v.Code === "failed" || v.Code === "overdue";
