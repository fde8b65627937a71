// The first tab of an application: what is wrong, what runs, and the logs.
import { useState } from "preact/hooks";
import { StatusIcon } from "../components/icons";
import { ProblemItem, problemKey } from "../components/problem";
import { pluralize } from "../format";
import { Attention, useJobState } from "../jobs/attention";
import { jobProblems, useOverview } from "../overview";
import type { ApplicationView, JobListItem, Overview, Problem } from "../types";
import { applicationURL } from "./application";
import { ApplicationLogs, showLogs } from "./logs";
import { Commands, Processes } from "./processes";

/** Each explained job takes several requests. */
const maxExplained = 5;

/** Returns the jobs to explain: all of a small application, and those of a large one that need attention. */
function jobsToExplain(app: ApplicationView, overview?: Overview): string[] {
  const jobs = app.Jobs ?? [];
  const isSettled = (state: string) => ["running", "scheduled", "complete", "stopped"].includes(state);
  const unsettled = [...(app.Processes ?? []), ...(app.Commands ?? [])].filter((p) => !isSettled(p.State));
  const hasProblem = (id: string) => jobProblems(overview, id, app.Namespace).length > 0;
  const urgent = jobs.filter((id) => hasProblem(id) || unsettled.some((p) => p.Job === id));

  const worst = urgent.filter((id) => id === app.StateJob);
  return [...new Set([...worst, ...urgent, ...(jobs.length <= maxExplained ? jobs : [])])];
}

export function OverviewTab({ app, jobs: listed }: { app: ApplicationView; jobs: JobListItem[] }) {
  const { data: overview } = useOverview();
  const jobs = jobsToExplain(app, overview);
  const [initial] = useState(jobs);
  return (
    <div class="stack app-overview">
      {app.State === "stopped" && (
        <div class="banner notice">
          <StatusIcon state="stopped" />
          <p>
            <b>{app.Name} is stopped.</b> If it has host names, their visitors see a maintenance page.
          </p>
        </div>
      )}
      <SourceProblems app={app} overview={overview} />
      {jobs.slice(0, maxExplained).map((ID) => (
        <JobAttention key={ID} app={app} id={ID} awaited={initial.includes(ID)} />
      ))}
      {jobs.length > maxExplained && (
        <p class="dim">Not shown: {pluralize(jobs.length - maxExplained, "more job")}. Select Job in their rows.</p>
      )}
      {!app.Jobs?.length && (
        <p class="panel empty">
          <b>Nothing has been deployed yet</b>
          <a class="link" href={applicationURL(app, "releases")}>
            Releases
          </a>{" "}
          has the result of the last sync with the repository.
        </p>
      )}
      {Boolean(app.Processes?.length) && <Processes app={app} jobs={listed} />}
      {Boolean(app.Commands?.length) && <Commands app={app} />}
      <ApplicationLogs app={app} />
    </div>
  );
}

/** While an awaited job loads, the style sheet hides the tab, whose panels would otherwise move. */
function JobAttention({ app, id, awaited }: { app: ApplicationView; id: string; awaited: boolean }) {
  const { state, error } = useJobState({ ID: id, Namespace: app.Namespace });
  if (state) return <Attention state={state} named={id !== app.Name} appButtons={<NextSteps app={app} id={id} />} />;
  if (error) return <p class="dim">Cannot read the state of {id}: {error.message}</p>;
  return awaited ? <p class="dim loading">Loading…</p> : null;
}

/** The buttons below the problem of a job's task. */
function NextSteps({ app, id }: { app: ApplicationView; id: string }) {
  const parts = [...(app.Processes ?? []), ...(app.Commands ?? [])].filter((p) => p.Job === id);
  const failing = parts.filter((p) => p.State === "failing");
  return (
    <>
      <button type="button" class="btn" onClick={() => showLogs(failing.length === 1 ? failing[0] : undefined)}>
        View logs
      </button>
      <a class="btn" href={applicationURL(app, "settings")}>
        Change settings
      </a>
      {Boolean(app.NewerRelease ?? app.Release) && (
        <a class="btn" href={applicationURL(app, "releases")}>
          View releases
        </a>
      )}
    </>
  );
}

/** Lists the problems and warnings of the application's Git source. */
function SourceProblems({ app, overview }: { app: ApplicationView; overview?: Overview }) {
  const isOwn = ({ Subject: s }: Problem) => s.Type === "stack" && s.ID === app.Name && s.Namespace === app.Namespace;
  const all = [...(overview?.Problems ?? []), ...(overview?.Warnings ?? [])].filter(isOwn);
  if (!app.IsStack || all.length === 0) return null;

  return (
    <section class="panel" aria-label="Git problems">
      <ul>
        {all.map((p) => (
          <ProblemItem key={problemKey(p)} problem={p} onSubjectPage warning={overview?.Warnings?.includes(p)} />
        ))}
      </ul>
    </section>
  );
}
