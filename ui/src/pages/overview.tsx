import { pins } from "../preferences";
import { namespace, problemsHere, useOverview } from "../overview";
import { ActivityChart } from "../components/activity";
import { Bar, Panel, Say, Trouble } from "../components/common";
import { jobID, JobTable, useJobs } from "../components/jobtable";
import { Mark } from "../components/icons";
import { ProblemItem } from "../components/problem";
import { toEvents } from "../router";
import type { Overview, Problem } from "../types";
import { count, counted, size, speed } from "../format";

export function OverviewPage() {
  const { data, error } = useOverview();
  if (!data) return error ? <Trouble error={error} /> : null;
  const problems = problemsHere(data);
  return (
    <>
      <Verdict data={data} problems={problems} />
      <div class="cols">
        <div class="stack">
          <section class="panel" aria-label="Problems">
            {problems.length > 0 ? (
              <ul>
                {problems.map((p) => (
                  <ProblemItem key={p.Kind + p.Subject.Namespace + p.Subject.ID} problem={p} />
                ))}
                {data.More ? <li class="say">{counted(data.More, "more problem")}: mend these first.</li> : null}
              </ul>
            ) : (
              <div class="calm">
                <Mark state="complete" colour="running" />
                <p class="dim">
                  <b>Nothing needs you</b>
                  {data.Jobs > 0 ? "No job has a problem." : "Start with drover job init, then drover job run."}
                </p>
              </div>
            )}
          </section>
          {data.Warnings && (
            <Panel title="Warnings">
              <ul>
                {data.Warnings.map((p) => (
                  <ProblemItem key={p.Kind + p.Subject.ID + p.What} problem={p} warning />
                ))}
              </ul>
            </Panel>
          )}
          <Panel title="Last hour" note="changes above the line, failures below" end={<a href="events">Events</a>}>
            <ActivityChart of={{ namespace: namespace.value }} to={toEvents} />
          </Panel>
          <Watched data={data} />
        </div>
        <div class="stack">
          <Room data={data} />
          <Servers data={data} />
        </div>
      </div>
    </>
  );
}

function Verdict({ data, problems }: { data: Overview; problems: Problem[] }) {
  const a = data.Allocs;
  const jobs = new Set(problems.filter((p) => p.Subject.Type === "job").map((p) => p.Subject.Namespace + "/" + p.Subject.ID));
  const affected = jobs.size > 0 ? `, ${counted(jobs.size, "job")} affected` : "";
  const starting = namespace.value === "*" && a.Running < a.Wanted; // the counts are those of all namespaces
  return (
    <div class="title verdict">
      <h1>{problems.length > 0 ? counted(problems.length, "problem") + affected : starting ? "Starting" : "All is well"}</h1>
      <p>
        {a.Wanted === a.Running
          ? `${counted(a.Running, "allocation")} on ${counted(data.Nodes.Ready, "node")}.`
          : `${count(a.Running)} of ${counted(a.Wanted, "allocation")} ready.`}
        {a.Pending > 0 && ` ${count(a.Pending)} ${a.Pending === 1 ? "is" : "are"} starting.`}
      </p>
    </div>
  );
}

/** Jobs that change, and those that the reader pinned. */
function Watched({ data }: { data: Overview }) {
  const pinned = pins().map((p) => ({ Namespace: p.slice(0, p.indexOf("/")), ID: p.slice(p.indexOf("/") + 1) }));
  const rolling = data.Rollouts ?? [];
  const jobs = useJobs([...rolling, ...pinned.filter((p) => !rolling.some((r) => jobID(r) === jobID(p)))]);
  if (jobs.length === 0) return null;
  const title = [rolling.length > 0 && "Rolling out", pinned.length > 0 && "Pinned"].filter(Boolean).join(" and ");
  return (
    <Panel title={title} end={<a href="jobs">All {counted(data.Jobs, "job")}</a>}>
      <JobTable jobs={jobs} overview={data} />
    </Panel>
  );
}

function Room({ data }: { data: Overview }) {
  const r = data.Room;
  const n = r.MayFail;
  return (
    <Panel title="Room" end={<a href="clients">{counted(data.Nodes.Ready, "node")}</a>}>
      <div class="room">
        <Bar name="Memory" used={r.MemoryMB.Used} total={r.MemoryMB.Total}
          text={`${size(r.MemoryMB.Total - r.MemoryMB.Used)} free of ${size(r.MemoryMB.Total)}`} />
        <Bar name="CPU" used={r.CPU.Used} total={r.CPU.Total}
          text={`${speed(r.CPU.Total - r.CPU.Used)} free of ${speed(r.CPU.Total)}`} />
        <Bar name="Disk" used={r.DiskMB.Used} total={r.DiskMB.Total}
          text={`${size(r.DiskMB.Total - r.DiskMB.Used)} free of ${size(r.DiskMB.Total)}`} />
      </div>
      {data.Nodes.Total > 1 && (
        <Say state={n > 0 ? "complete" : "blocked"}>
          {n > 0 ? (
            <>
              <b>{counted(n, "more node")}</b> may fail: the others have the memory for what runs.
            </>
          ) : (
            <>
              <b>No node may fail:</b> the others lack the memory for what runs.
            </>
          )}
        </Say>
      )}
    </Panel>
  );
}

function Servers({ data }: { data: Overview }) {
  const c = data.Cluster;
  return (
    <Panel title="Servers" end={counted(c.Voters, "vote")}>
      <ul class="servers">
        {c.Servers?.map((s) => (
          <li key={s.ID} class={s.Leader ? "lead" : ""} title={s.Name}>
            <Mark state={s.Alive ? "running" : "lost"} />
            {s.Name}
            <small>{!s.Alive ? "silent" : s.Leader ? "leads" : "follows"}</small>
          </li>
        ))}
      </ul>
      <Say state={!c.Leader ? "failed" : c.MayFail > 0 || c.Voters === 1 ? "complete" : "blocked"}>
        {!c.Leader ? (
          <b>They have no leader.</b>
        ) : c.Voters === 1 ? (
          "A cluster of one server: nothing replaces it."
        ) : c.MayFail > 0 ? (
          <>
            <b>{c.MayFail} may fail</b> before nothing can be changed any more.
          </>
        ) : (
          <>
            <b>None may fail:</b> the next loss stops all changes.
          </>
        )}
      </Say>
    </Panel>
  );
}
