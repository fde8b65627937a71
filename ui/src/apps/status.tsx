// The state of an application in a few words.
import { conditionIcon, Status } from "../components/icons";
import type { ApplicationListItem } from "../types";

/** The labels of the conditions whose code does not read well. */
const labels: Record<string, string> = {
  serving: "running",
  paused: "deployment paused",
  unplaced: "cannot be placed",
  run_failing: "last run failed",
  awaiting_dispatch: "runs on demand",
};

export function ApplicationStatus({ app }: { app: ApplicationListItem }) {
  const c = app.Condition;
  // Without a condition, the Git source determines the state.
  if (!c && app.State === "failing") return <Status state="failed">sync failed</Status>;
  if (!c) return <Status state="pending">{app.SourceStatus === "paused" ? "sync paused" : "waiting for sync"}</Status>;

  // A run that is still active may yet succeed.
  const atRisk = c.Code === "run_failing" && c.Severity !== "error";
  const label = atRisk ? "run is failing" : (labels[c.Code] ?? c.Code.replaceAll("_", " "));
  return <Status state={conditionIcon(c)}>{label}</Status>;
}
