// The tables of an application's processes and scheduled commands.
import { Ago, Panel } from "../components/common";
import { type State, Status } from "../components/icons";
import { RunNow } from "../components/jobactions";
import { Scale } from "../components/scale";
import { type Column, Table } from "../components/table";
import { formatCount, formatDate, formatDuration } from "../format";
import { useJob } from "../jobs/address";
import { Dispatch } from "../jobs/dispatch";
import { now } from "../live";
import { jobURL } from "../router";
import type { ApplicationCommand, ApplicationProcess, ApplicationView, JobListItem, JobRef } from "../types";
import { LogsButton, showLogs } from "./logs";
import { ShellLink } from "./shell";

const actionsWidth = "300px";

/** The icon of each state of a process or result of a run, and its label if that differs. */
const standings: Record<string, [State, string?]> = {
  unplaced: ["blocked", "cannot be placed"],
  failing: ["failed"],
  failed: ["failed"],
  missing: ["lost", "unreachable"],
  promote: ["pending", "awaits promotion"],
  rollout: ["pending", "deploying"],
  starting: ["pending"],
  running: ["running"],
  complete: ["complete"],
  succeeded: ["complete"],
  stopped: ["stopped"],
};

const JobLink = ({ job }: { job: JobRef }) => (
  <a class="job-link" href={jobURL(job.ID, job.Namespace)} title={`Job ${job.ID}`}>
    Job
  </a>
);

/** Shows an image without its registry and path, and without its digest unless it has no tag. */
function Image({ of }: { of: ApplicationProcess }) {
  const image = of.Image ?? "";
  return (
    <>
      <span class="mono" title={image}>
        {image.replace(/.*\//, "").replace(/(:[^/@]+)@.*/, "$1").replace(/(@sha256:\w{12})\w*/, "$1")}
      </span>{" "}
      {of.NewerImage?.Newest && <span class="tag">newer image</span>}
    </>
  );
}

export function Processes({ app, jobs }: { app: ApplicationView; jobs: JobListItem[] }) {
  const isStarted = (p: ApplicationProcess) => jobs.some((j) => j.ID === p.Job && !j.Stop);
  const actions = (p: ApplicationProcess) => {
    const job = { ID: p.Job, Namespace: app.Namespace };
    const scalable = !p.JobType.startsWith("sys") && p.State !== "complete" && isStarted(p);
    return (
      <div class="buttons">
        <LogsButton app={app} part={p} />
        <ShellLink app={app} process={p} />
        {scalable && <Scale job={job} group={p.Group} title={`Scale ${p.Name}`} />}
        <JobLink job={job} />
      </div>
    );
  };
  const ready = (p: ApplicationProcess) =>
    p.Wanted > 0 && p.State !== "complete" && `${formatCount(p.Ready)} of ${formatCount(p.Wanted)}`;
  const status = (p: ApplicationProcess) => {
    if (p.Sleeping) return <Status state="sleeping" />;
    if (p.State === "stopped" && isStarted(p)) return <Status state="complete">scaled to zero</Status>;
    const [state, label] = standings[p.State] ?? ["unknown"];
    return <Status state={state}>{label ?? p.State}</Status>;
  };
  const columns: Column<ApplicationProcess>[] = [
    { title: "Process", width: "20%", cell: (p) => <b>{p.Name}</b> },
    { title: "State", width: "16%", cell: status },
    { title: "Ready", width: "11%", class: "ready", cell: ready },
    { title: "Image", class: "full", cell: (p) => p.Image && <Image of={p} /> },
    { title: "Actions", hideTitle: true, width: actionsWidth, class: "full", cell: actions },
  ];
  return (
    <Panel title="Processes">
      <div class="app-parts">
        <Table columns={columns} rows={app.Processes ?? []} id={(p) => p.Name} />
      </div>
    </Panel>
  );
}

export function Commands({ app }: { app: ApplicationView }) {
  const actions = (c: ApplicationCommand) => {
    if (!c.Job) return <span class="dim">waits for the deployment</span>;

    const job = { ID: c.Job, Namespace: app.Namespace };
    const runNow = <RunNow job={job} name={c.Name} onRun={() => showLogs(c)} />;
    return (
      <div class="buttons">
        <LogsButton app={app} part={c} />
        {c.State !== "stopped" && (c.Parameterized ? <DispatchJob job={job} /> : runNow)}
        <JobLink job={job} />
      </div>
    );
  };
  const columns: Column<ApplicationCommand>[] = [
    { title: "Command", width: "20%", tooltip: (c) => c.Command?.join(" ") ?? "", cell: (c) => <b>{c.Name}</b> },
    { title: "Last run", width: "27%", cell: (c) => <LastRun command={c} namespace={app.Namespace} /> },
    { title: "Schedule", class: "full", cell: (c) => <Schedule command={c} /> },
    { title: "Actions", hideTitle: true, width: actionsWidth, class: "full", cell: actions },
  ];
  return (
    <Panel title="Scheduled commands">
      <div class="app-parts">
        <Table columns={columns} rows={app.Commands ?? []} id={(c) => c.Name} />
      </div>
    </Panel>
  );
}

function DispatchJob({ job }: { job: JobRef }) {
  const { data } = useJob(job);
  return data?.ParameterizedJob ? <Dispatch job={data} /> : null;
}

function LastRun({ command: { LastRun: run }, namespace }: { command: ApplicationCommand; namespace: string }) {
  if (!run) return <span class="dim">no runs yet</span>;

  const active = run.Result === "running";
  return (
    <Status state={standings[run.Result]?.[0] ?? "unknown"}>
      {run.Job ? <a href={jobURL(run.Job, namespace)}>{run.Result}</a> : run.Result}{" "}
      <small>
        <Ago at={run.Time} prefix={active ? "for " : ""} /> {!active && "ago"}
      </small>
    </Status>
  );
}

function Schedule({ command: c }: { command: ApplicationCommand }) {
  const next = c.NextRun ? `next run in ${formatDuration(c.NextRun / 1e6 - now.value)}` : "no next run";
  if (!c.Schedule?.length) return <span class="dim">{c.State === "stopped" ? "stopped" : "on demand"}</span>;

  return (
    <>
      <span class="mono">{c.Schedule.join("; ")}</span> <small>{c.TimeZone || "UTC"}</small>{" "}
      <span class="next" title={c.NextRun ? formatDate(c.NextRun) : undefined}>
        {c.State === "stopped" ? "stopped" : next}
      </span>
    </>
  );
}
