// The first page: problems, if there are any, then the applications, and then the cluster.
import { useState } from "preact/hooks";
import { applicationURL, useApplications } from "../apps/application";
import { ApplicationList, useApplicationRows } from "../apps/list";
import { inSelectedNamespace, namespace, rootProblems, visibleProblems, useOverview } from "../overview";
import { ActivityChart } from "../components/activity";
import { UsageBar, Panel, Summary, ErrorPanel } from "../components/common";
import { StatusIcon } from "../components/icons";
import { lazy } from "../components/lazy";
import { applicationLink, ProblemItem, problemKey } from "../components/problem";
import { UpgradeNotice } from "../components/upgradenotice";
import { DeployButton } from "../deploy/button";
import { Peers } from "../regions/peers";
import { eventsURL } from "../router";
import type { ApplicationListItem, Overview, Problem } from "../types";
import { formatList, pluralize, formatMiB, formatMHz } from "../format";

const Welcome = lazy(async () => (await import("../components/welcome")).Welcome);

export function OverviewPage() {
  const { data, error } = useOverview();
  const rows = useApplicationRows();
  // The most urgent applications, whatever the list shows. They give their names to the problems.
  const { data: urgent = [], total } = useApplications({ namespace: namespace.value });
  if (!data || !rows) return error ? <ErrorPanel error={error} /> : null;

  const problems = visibleProblems(data);
  const warnings = (data.Warnings ?? []).filter(inSelectedNamespace);
  return (
    <>
      <Headline data={data} problems={problems} apps={urgent} total={total} warnings={warnings.length} />
      <UpgradeNotice />
      <div class="stack">
        <Problems kind="problem" all={rootProblems(problems)} problems={problems} apps={urgent} omitted={data.More} />
        {total === 0 ? <Welcome /> : <ApplicationList rows={rows} />}
        <Problems kind="warning" all={warnings} problems={problems} apps={urgent} />
        <div class="cols">
          <Capacity data={data} />
          <div class="stack">
            <Servers data={data} />
            <Peers />
          </div>
        </div>
        {total !== 0 && (
          <Panel title="Last hour" note="changes above the line, failures below" end={<a href="events">Events</a>}>
            <ActivityChart params={{ namespace: namespace.value }} barURL={eventsURL} />
          </Panel>
        )}
      </div>
    </>
  );
}

interface Health {
  data: Overview;
  problems: Problem[];
  apps: ApplicationListItem[];
}

function countAffected(problems: Problem[], apps: ApplicationListItem[]): number {
  const urls = problems.flatMap(({ Subject: { Type, ID, Namespace = "" }, Jobs = [] }) => {
    if (Type === "stack") return applicationURL({ ID, Namespace });
    return (Type === "job" ? [{ ID, Namespace }] : Jobs)
      .filter((job) => ["*", job.Namespace].includes(namespace.value))
      .map((job) => applicationLink(job, apps).url);
  });
  return new Set(urls).size;
}

function headline({ problems, apps }: Health, total?: number) {
  if (problems.length > 0) {
    const affected = countAffected(problems, apps);
    const count = pluralize(rootProblems(problems).length, "problem");
    return affected > 0 ? [`${count}, `, <span>{pluralize(affected, "application")} affected</span>] : count;
  }

  // The cluster reports some problems only after a delay.
  const named = (...states: string[]) =>
    formatList([...new Set(apps.filter((app) => states.includes(app.State)).map((app) => app.Name))], 2);
  const unhealthy = named("unplaced", "failing", "missing");
  if (unhealthy) return `Unhealthy: ${unhealthy}`;

  const starting = named("rollout", "starting");
  if (starting) return `Starting ${starting}`;
  return total === 0 ? "No applications yet" : "No problems";
}

const showWarnings = () => document.getElementById("warnings")?.scrollIntoView({ block: "center" });

function Headline(p: Health & { total?: number; warnings: number }) {
  const place = namespace.value === "*" ? `on ${pluralize(p.data.Nodes.Ready, "node")}` : `in ${namespace.value}`;
  return (
    <div class="title headline">
      <h1>{headline(p, p.total)}</h1>
      {!!p.total && (
        <p>
          {`${pluralize(p.total, "application")} ${place}`}
          {p.warnings > 0 && ", "}
          {p.warnings > 0 && (
            <button type="button" class="link" onClick={showWarnings}>
              {pluralize(p.warnings, "warning")}
            </button>
          )}
        </p>
      )}
      {p.total !== 0 && <DeployButton />}
    </div>
  );
}

/** The number of problems that leaves room for the applications on the first screen. */
const maxShown = 3;

interface ProblemsProps extends Omit<Health, "data"> {
  kind: "problem" | "warning";
  all: Problem[];
  omitted?: number; // by the server
}

function Problems({ kind, all, problems, apps, omitted }: ProblemsProps) {
  const [showAll, setShowAll] = useState(false);
  if (all.length === 0) return null;

  const shown = showAll ? all : all.slice(0, maxShown);
  const more = all.length - shown.length;
  return (
    <section class="panel" id={`${kind}s`} aria-label={kind === "problem" ? "Problems" : "Warnings"}>
      <ul>
        {shown.map((p) => (
          <ProblemItem
            key={problemKey(p)}
            problem={p}
            compact
            apps={apps}
            warning={kind === "warning"}
            consequences={problems.filter((x) => x.Cause && x.Cause === p.ID)}
          />
        ))}
        {omitted && more === 0 ? (
          <li class="summary">{pluralize(omitted, "more problem")} not shown. Resolve these first.</li>
        ) : null}
        {all.length > maxShown && (
          <li class="summary">
            <button type="button" class="link" aria-expanded={showAll} onClick={() => setShowAll(!showAll)}>
              {showAll ? "Show fewer" : `Show ${pluralize(more, `more ${kind}`)}`}
            </button>
          </li>
        )}
      </ul>
    </section>
  );
}

function Capacity({ data }: { data: Overview }) {
  const r = data.Room;
  const n = r.MayFail;
  const fragile = data.Cluster.MayFail === 0;
  return (
    <Panel title="Capacity" end={<a href="clients">{pluralize(data.Nodes.Ready, "node")}</a>}>
      <div class="meters">
        <UsageBar
          name="Memory"
          used={r.MemoryMB.Used}
          total={r.MemoryMB.Total}
          text={`${formatMiB(r.MemoryMB.Total - r.MemoryMB.Used)} free of ${formatMiB(r.MemoryMB.Total)}`}
        />
        <UsageBar
          name="CPU"
          used={r.CPU.Used}
          total={r.CPU.Total}
          text={`${formatMHz(r.CPU.Total - r.CPU.Used)} free of ${formatMHz(r.CPU.Total)}`}
        />
        <UsageBar
          name="Disk"
          used={r.DiskMB.Used}
          total={r.DiskMB.Total}
          text={`${formatMiB(r.DiskMB.Total - r.DiskMB.Used)} free of ${formatMiB(r.DiskMB.Total)}`}
        />
      </div>
      {data.Nodes.Total > 1 && (
        <Summary state={n > 0 && !fragile ? "complete" : "blocked"}>
          {n > 0 ? (
            <>
              <b>Spare memory for {pluralize(n, "node failure")}.</b> The remaining nodes can run all
              applications{fragile && ", but none can move if a server fails"}.
            </>
          ) : (
            <>
              <b>No spare capacity.</b> If a node fails, the others do not have enough memory for what it runs.
            </>
          )}
        </Summary>
      )}
    </Panel>
  );
}

function Servers({ data }: { data: Overview }) {
  const c = data.Cluster;
  return (
    <Panel title="Servers" end={pluralize(c.Voters, "voter")}>
      <ul class="servers">
        {c.Servers?.map((s) => (
          <li key={s.ID} class={s.Leader ? "leader" : ""} title={s.Name}>
            <StatusIcon state={s.Alive ? "running" : "lost"} />
            {s.Name}
            <small>{!s.Alive ? "unreachable" : s.Leader ? "leader" : "follower"}</small>
          </li>
        ))}
      </ul>
      <Summary state={!c.Leader ? "failed" : c.MayFail > 0 || c.Voters === 1 ? "complete" : "blocked"}>
        {!c.Leader ? (
          <b>The cluster has no leader.</b>
        ) : c.Voters === 1 ? (
          "A single server has no failure tolerance."
        ) : c.MayFail > 0 ? (
          <>
            <b>Failure tolerance: {pluralize(c.MayFail, "server")}</b>
          </>
        ) : (
          <>
            <b>Failure tolerance: 0.</b> One more server failure loses quorum.
          </>
        )}
      </Summary>
    </Panel>
  );
}
