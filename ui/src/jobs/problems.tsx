// What the cluster reports as wrong with a job.
import type { ComponentChildren } from "preact";
import { ProblemItem, problemKey } from "../components/problem";
import { pluralize } from "../format";
import { useOrderedHosts } from "../ingress/uncertified";
import { useQuery } from "../live";
import { jobProblems, useOverview } from "../overview";
import type { JobProblems, JobView } from "../types";
import { jobPath } from "./address";

const pollInterval = 3_000;

/** A job's problems, with the reason why they may be incomplete. */
type FoundProblems = JobProblems & { unread?: string };

/** Returns a job's problems, or undefined while they load. If they cannot be read, it uses the overview. */
export function useJobProblems(ID: string, Namespace: string): FoundProblems | undefined {
  const { data, error } = useQuery<JobProblems>(`${jobPath({ ID, Namespace }, "/problems")}&stale`, pollInterval);
  const { data: overview } = useOverview();
  const ordered = useOrderedHosts(error && !data ? Namespace : null);
  if (!error) return data;

  const known = data ?? { Problems: jobProblems(overview, ID, Namespace), ...ordered };
  return { ...known, unread: error.message };
}

/** Lists problems and warnings. Set hideOutput if the page already has the output of the failed task. */
export function Problems(props: {
  job: JobView;
  found: FoundProblems;
  hideOutput: boolean;
  of: string;
  appButtons?: ComponentChildren;
}) {
  const { job, found, hideOutput, of } = props;
  // These kinds are shown in the deployment and scaling panels.
  const all = [...(found.Problems ?? []), ...(found.Warnings ?? [])].filter(
    (p) => !["promote", "scaling"].includes(p.Kind),
  );
  const roots = all.filter((p) => !p.Cause || !all.some((x) => x.ID === p.Cause));
  if (roots.length === 0 && !found.unread) return null;

  return (
    <section class="panel" aria-label={`Problem${of}`}>
      <ul>
        {roots.map((p) => {
          const own = p.Subject.Type === "job" && p.Subject.ID === job.ID;
          return (
            <ProblemItem
              key={problemKey(p)}
              problem={{ ...p, Jobs: undefined, Tail: own && hideOutput ? undefined : p.Tail }}
              onSubjectPage={own && !of}
              appButtons={props.appButtons}
              warning={found.Warnings?.includes(p)}
              consequences={all.filter((x) => x.Cause && x.Cause === p.ID)}
            />
          );
        })}
        {found.unread && <li class="summary">Cannot read this job's problems: {found.unread}</li>}
        {found.More ? <li class="summary">{pluralize(found.More, "more problem")} not shown.</li> : null}
      </ul>
    </section>
  );
}
