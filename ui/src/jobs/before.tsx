// The before_deploy command of a deployment that waits for it, or that has failed at it.
import { useMissingPermission } from "../auth";
import { Panel, Summary } from "../components/common";
import { Logs } from "../components/logs";
import { capitalize } from "../format";
import { jobURL } from "../router";
import type { JobView } from "../types";
import { useJobAllocs } from "./allocs";
import { useVersions } from "./revert";

export function BeforeCommand({ job, of }: { job: JobView; of: string }) {
  const previous = useVersions(job)?.Versions?.find((v) => v.Version < job.Version && v.Rollout?.Status === "failed");
  const version = job.JobSummary.Condition?.Code === "rolled_back" ? previous : job;
  const noLogs = useMissingPermission("read-logs", job.Namespace);
  const rollout = version?.Rollout;
  const run = rollout?.Before;
  if (!run || run.Done || job.Stop || !["running", "paused", "failed"].includes(rollout.Status)) return null;

  const failed = rollout.Status === "failed";
  const task = version!.TaskGroups?.flatMap((g) => g.Tasks ?? []).find((t) => t.BeforeDeploy);
  const progress = `The command ${run.Waiting || "has not finished"}. No allocation is replaced until it succeeds.`;
  return (
    <div class="before">
      <Panel
        title={`Before deployment${of}`}
        note={`version ${version!.Version}`}
        end={run.JobID && <a href={jobURL(run.JobID, job.Namespace)}>View run</a>}
      >
        <pre class="output">{task?.BeforeDeploy?.Command}</pre>
        <Summary state={failed ? "failed" : "pending"}>
          {failed ? capitalize(rollout.Description || "the deployment failed") : progress}
        </Summary>
        {run.JobID && !noLogs && <Output key={run.JobID} run={run.JobID} namespace={job.Namespace} of={of} />}
      </Panel>
    </div>
  );
}

function Output({ run, namespace, of }: { run: string; namespace: string; of: string }) {
  const allocs = useJobAllocs(run, namespace).items.filter((a) => a.ClientStatus !== "pending");
  if (allocs.length === 0) return null;
  const source = { job: run, namespace, allocs: allocs.map((a) => a.ID), streams: 2 };
  return <Logs title={`Output${of}`} source={source} />;
}
