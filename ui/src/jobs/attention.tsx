// The panels that explain why a job is down, degraded or changing.
import type { ComponentChildren } from "preact";
import { Panel } from "../components/common";
import { DeploymentPanel } from "../components/deployment";
import { PlacementFailures } from "../components/placementfailures";
import { useQuery } from "../live";
import type { DeploymentView, Explanation, JobRef, JobView, Problem } from "../types";
import { jobPath, useJob } from "./address";
import { useJobAllocs } from "./allocs";
import { BeforeCommand } from "./before";
import { JobFailure } from "./failure";
import { findLastFailure } from "./lastfailure";
import { Problems, useJobProblems } from "./problems";

/** Reads what the panels need. The state is undefined until all that decides which of them appear has loaded. */
export function useJobState(ref: JobRef) {
  const { data: job, error } = useJob(ref);
  const allocs = useJobAllocs(ref.ID, ref.Namespace);
  const history = useQuery<DeploymentView[]>(`${jobPath(ref, "/deployments")}&stale=true`);
  const found = useJobProblems(ref.ID, ref.Namespace);
  if (!job) return { error };
  if (!found || allocs.loading || !(history.data || history.error)) return {};

  const deployments = history.data ?? [];
  const deployment = deployments.find((d) => d.JobVersion === job.Version);
  const failure = findLastFailure(allocs.items);
  // A failure is explained next to the problem that it causes. Afterwards it is history.
  const failing = (found.Problems ?? []).some((p) => p.AllocID) || deployment?.Status === "failed";
  return { state: { job, allocs, found, deployments, deployment, failure, failing } };
}

type JobState = NonNullable<ReturnType<typeof useJobState>["state"]>;

/**
 * Set named to add the job's name to each title. An application's page sets appButtons for the problems of tasks, which
 * also omits the panels that only repeat a problem.
 */
export function Attention(props: { state: JobState; named?: boolean; appButtons?: ComponentChildren }) {
  const { state, named, appButtons } = props;
  const brief = Boolean(appButtons);
  const { job, allocs, found, deployment, failure, failing } = state;
  const of = named ? ` of ${job.Name}` : "";
  const why = `${jobPath(job, "/why")}&stale=true`;
  // The last failure adds to a problem only if the task has exited, and the problem lacks its output.
  const explained = brief && found.Problems?.some((p) => p.Tail || (p.AllocID && failure?.event.Type !== "Terminated"));
  const showFailure = failing && failure && !explained;
  const showDeployment = deployment && !job.Stop && !(explained && deployment.Status === "failed");
  const linksToPlacement = named && found.Problems?.some((p) => p.Kind === "unplaced");
  const problems = brief ? briefly(found.Problems ?? []) : found.Problems;
  return (
    <>
      <Problems
        job={job}
        found={{ ...found, Problems: problems }}
        hideOutput={Boolean(showFailure)}
        of={of}
        appButtons={appButtons}
      />
      <BeforeCommand job={job} of={of} />
      {showFailure && <JobFailure job={job} failure={failure} current of={of} />}
      {job.Blocked && !linksToPlacement && <Unplaced path={why} of={of} />}
      {mayHoldAllocs(job) && <Waiting path={why} of={of} />}
      {showDeployment && <DeploymentPanel deployment={deployment} job={job} allocs={allocs} of={of} />}
    </>
  );
}

/** Omits the services that are down because of another problem, and uses the terms of an application's page. */
function briefly(problems: Problem[]): Problem[] {
  const reword = (text: string) => text.replace(/ \(namespace \S+\)/, "").replace(/ allocation(s?) /, " replica$1 ");
  const isEffect = (p: Problem) => p.Subject.Type === "service" && p.Cause && problems.some((x) => x.ID === p.Cause);
  return problems
    .filter((p) => !isEffect(p))
    .map((p) => ({ ...p, What: reword(p.What).replace(/^its /, "the "), Title: p.Title && reword(p.Title) }));
}

/** Lists the reasons why allocations cannot be placed. */
function Unplaced({ path, of }: { path: string; of: string }) {
  const { data } = useQuery<Explanation>(path);
  const groups = (data?.Groups ?? []).filter((g) => g.Unplaced > 0);
  return groups.length > 0 ? (
    <Panel title={`Placement failures${of}`}>
      <PlacementFailures groups={groups} />
    </Panel>
  ) : null;
}

/** Reports whether a singleton or ordered group lacks allocations, which may be waiting for others. */
function mayHoldAllocs(job: JobView) {
  return (
    !job.Stop &&
    (job.TaskGroups ?? []).some((g) => {
      const s = job.JobSummary.Summary?.[g.Name];
      return (g.Singleton || g.Ordered) && s && s.Ready < s.Wanted;
    })
  );
}

/** Lists what allocations are waiting for although nodes could run them. */
function Waiting({ path, of }: { path: string; of: string }) {
  const { data } = useQuery<Explanation>(path);
  const waits = (data?.Groups ?? [])
    .filter((g) => g.Unplaced === 0)
    .flatMap((g) => (g.Waits ?? []).map((w) => `Group ${g.TaskGroup} ${w}`));
  return waits.length > 0 ? (
    <Panel title={`Waiting${of}`}>
      {waits.map((w) => (
        <p key={w} class="empty wrap">
          {w}
        </p>
      ))}
    </Panel>
  ) : null;
}
