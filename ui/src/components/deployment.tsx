// The progress of a job's deployment, and the actions that manage it.
import { query, write } from "../api";
import { now } from "../live";
import { namespaceFlag } from "../jobs/address";
import type { JobAllocs } from "../jobs/allocs";
import { hasFailed, isActive } from "../jobs/verdict";
import type { DeploymentView, JobView } from "../types";
import { formatCount, formatDuration, pluralize, shellQuote } from "../format";
import { Panel, AllocStrip, ratioWidth } from "./common";
import { Action } from "./dialog";
import { isLive } from "./jobactions";
import { StatusIcon } from "./icons";

const updateDeployment = (d: DeploymentView, verb: string, body?: object) =>
  write(query(`v1/deployment/${verb}/${d.ID}`, { namespace: d.Namespace }), body);

/** Renders an active deployment, or a failed one that has not recovered. */
export function DeploymentPanel(p: { deployment: DeploymentView; job: JobView; allocs: JobAllocs; of: string }) {
  const { deployment: d, job, allocs } = p;
  const verdict = d.Verdict!;
  const active = isActive(verdict);
  const awaitsCommand = job.Rollout?.Before && !job.Rollout.Before.Done; // its panel shows a failure
  if (!active && (!hasFailed(verdict) || awaitsCommand)) return null;
  const groups = Object.entries(d.TaskGroups ?? {});
  const previousCount = (group: string) => {
    if (allocs.allLive) {
      return allocs.items.filter((a) => isLive(a) && a.TaskGroup === group && a.JobVersion !== d.JobVersion).length;
    }
    const s = job.JobSummary.Summary?.[group];
    return s ? Math.max(0, s.Running + s.Starting - d.TaskGroups![group]!.PlacedAllocs) : 0;
  };
  const canaries = groups.filter(([, g]) => g.DesiredCanaries > 0 && !g.Promoted);
  return (
    <Panel title={`Deployment${p.of}`} note={`version ${d.JobVersion}${verdict.Code === "paused" ? ", paused" : ""}`}>
      <table>
        <colgroup>
          <col style={{ width: "30%" }} />
          <col />
          <col style={{ width: ratioWidth(groups.map(([, g]) => g.DesiredTotal)) }} />
          <col class="wide" style={{ width: "80px" }} />
          <col class="wide" style={{ width: "110px" }} />
        </colgroup>
        <thead>
          <tr>
            <th scope="col">Group</th>
            <th scope="col">Progress</th>
            <th scope="col" class="num">
              Healthy
            </th>
            <th scope="col" class="wide num">
              Previous
            </th>
            <th scope="col" class="wide num" title="The deployment fails if it makes no progress by this time">
              Deadline
            </th>
          </tr>
        </thead>
        <tbody>
          {groups.map(([name, g]) => (
            <tr key={name}>
              <td>
                {name}
                {g.DesiredCanaries > 0 && !g.Promoted && (
                  <small> {pluralize(g.DesiredCanaries, "canary", "canaries")}</small>
                )}
              </td>
              <td>
                <AllocStrip
                  states={[
                    ["running", g.HealthyAllocs],
                    ["failed", g.UnhealthyAllocs],
                    ["pending", Math.max(0, g.PlacedAllocs - g.HealthyAllocs - g.UnhealthyAllocs)],
                    ["complete", previousCount(name)],
                  ]}
                />
              </td>
              <td class="num">
                {formatCount(g.HealthyAllocs)} of {formatCount(g.DesiredTotal)}
              </td>
              <td class="wide num">{formatCount(previousCount(name))}</td>
              <td class="wide num dim">
                {g.RequireProgressBy ? `in ${formatDuration(g.RequireProgressBy / 1e6 - now.value)}` : ""}
              </td>
            </tr>
          ))}
        </tbody>
      </table>
      <p class="summary">
        <StatusIcon state={active ? "pending" : "failed"} />
        <span>{awaitsCommand ? "Waiting for the before_deploy command." : statusText(d)}</span>
      </p>
      {active && <DeploymentActions d={d} canaries={canaries.length > 0} />}
    </Panel>
  );
}

/** Describes what a deployment is waiting for, or why it has stopped. */
function statusText(d: DeploymentView): string {
  const groups = Object.values(d.TaskGroups ?? {});
  if (groups.some((g) => g.DesiredCanaries > 0 && !g.Promoted && g.Ready)) {
    return "The canaries are healthy and are waiting for promotion.";
  }
  const { Reason } = d.Verdict!;
  if (Reason) return Reason;
  const remaining = groups.reduce((n, g) => n + Math.max(0, g.DesiredTotal - g.HealthyAllocs), 0);
  return remaining > 0
    ? `Waiting for ${pluralize(remaining, "allocation")} to become healthy.`
    : "The deployment is finishing.";
}

function DeploymentActions({ d, canaries }: { d: DeploymentView; canaries: boolean }) {
  const placed = Object.values(d.TaskGroups ?? {}).reduce((n, g) => n + g.PlacedAllocs, 0);
  const command = (verb: string) =>
    `drover deployment ${verb}${namespaceFlag(d.Namespace)} ${shellQuote(d.JobID)}`;
  return (
    <div class="buttons footer">
      {canaries && (
        <Action
          label="Promote"
          capability="submit-job"
          namespace={d.Namespace}
          title={`Promote the canaries of version ${d.JobVersion}?`}
          command={command("promote")}
          run={() => updateDeployment(d, "promote", { All: true })}
        >
          The canaries become regular allocations, and a rolling update replaces the remaining old allocations.
        </Action>
      )}
      {d.Verdict!.Code === "paused" ? (
        <Action
          label="Resume"
          capability="submit-job"
          namespace={d.Namespace}
          title="Resume the deployment?"
          command={command("resume")}
          run={() => updateDeployment(d, "pause", { Pause: false })}
        >
          The deployment continues to replace allocations.
        </Action>
      ) : (
        <Action
          label="Pause"
          capability="submit-job"
          namespace={d.Namespace}
          title="Pause the deployment?"
          command={command("pause")}
          run={() => updateDeployment(d, "pause", { Pause: true })}
        >
          Old and new allocations keep running. No more allocations are replaced until you resume the deployment.
        </Action>
      )}
      <Action
        label="Fail"
        capability="submit-job"
        namespace={d.Namespace}
        title={`Fail the deployment of version ${d.JobVersion}?`}
        command={command("fail")}
        run={() => updateDeployment(d, "fail")}
      >
        <p class="loss">
          This stops the {pluralize(placed, "allocation")} of version {d.JobVersion}. What they hold in memory or wrote
          outside of volumes is lost.
        </p>
        <p>The allocations of the last working version are restored.</p>
      </Action>
    </div>
  );
}
