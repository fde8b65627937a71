// What a job runs, where it is served and what it depends on.
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { query } from "../api";
import { Status } from "../components/icons";
import { isLive } from "../components/jobactions";
import { isAutomatic } from "../components/scale";
import { checkDisplayName, formatCount, formatDate, pluralize } from "../format";
import { isForeign } from "../ingress/foreign";
import { certificateState, type KnownHosts } from "../ingress/uncertified";
import { HealthyCount } from "../pages/services";
import { serviceURL, variableURL } from "../router";
import type { AllocListItem, JobProblems, JobView, ServiceCheck, ServiceListItem, Task, TaskGroup } from "../types";
import { useCanUseVariables } from "../variables/common";
import { type RouteTarget, routeTargets, useJobServices } from "./urls";

const maxItems = 4;

type Reachability = KnownHosts & Pick<JobProblems, "ForeignPorts">;

export function JobSummary(p: { job: JobView; allocs: AllocListItem[]; hosts: Reachability }) {
  const { job, allocs } = p;
  const { services, routes } = useJobServices(job);
  const linkVariables = useCanUseVariables(job.Namespace);
  const groups = job.TaskGroups ?? [];
  const tasks = groups.flatMap((g) => g.Tasks ?? []);
  const live = allocs.filter(isLive);
  const targets = routeTargets(routes);
  const declares = (g: TaskGroup, s: ServiceListItem) =>
    [g, ...(g.Tasks ?? [])].some((owner) => owner.Services?.some((spec) => spec.Name === s.ServiceName));
  const served = services.filter((s) => !groups.some((g) => g.Schedule && declares(g, s)));
  const scalable = job.Type === "service" || job.Type === "system";
  return (
    <section class="panel" aria-label="Summary">
      <dl class="facts">
        <Fact
          name="Image"
          items={tasks.filter(imageOf).map((t) => (
            <Image task={t} named={tasks.length > 1} />
          ))}
        />
        <Fact
          name="Command"
          items={tasks
            .filter((t) => !imageOf(t))
            .map((t) => (
              <Command task={t} named={tasks.length > 1} />
            ))}
        />
        <Fact
          name="URL"
          items={targets.map((t) => (
            <>
              <Address target={t} hosts={p.hosts} />
              {t.route.Why && !t.route.Sleeping && <span class="dim">{t.route.Why}</span>}
            </>
          ))}
        />
        <Fact name="Port" items={targets.length > 0 ? [] : portItems(live, p.hosts)} />
        <Fact
          name="Service"
          items={served.map((s) => (
            <Service service={s} groups={groups} allocs={live} />
          ))}
        />
        <Fact name="Volume" inline items={volumeItems(job)} />
        <Fact
          name="Variable"
          inline
          items={variablePaths(tasks, live).map((path) =>
            linkVariables ? <a href={variableLink(path, job.Namespace)}>{path}</a> : path,
          )}
        />
        <Fact name="Scaling" plural="Scaling" items={scalable ? groups.map((g) => describeScaling(job, g)) : []} />
        <Fact name="Schedule" plural="Schedule" items={scheduleItems(job)} />
        <Fact name="Input" items={inputItems(job)} inline />
      </dl>
    </section>
  );
}

/** A row of the summary. It is omitted if it has no items. */
function Fact(p: { name: string; plural?: string; items: ComponentChildren[]; inline?: boolean }) {
  const [expanded, setExpanded] = useState(false);
  if (p.items.length === 0) return null;
  const limit = p.inline ? 2 * maxItems : maxItems;
  const shown = expanded || p.items.length <= limit + 1 ? p.items : p.items.slice(0, limit);
  return (
    <div>
      <dt>{p.items.length > 1 ? (p.plural ?? `${p.name}s`) : p.name}</dt>
      <dd>
        <ul class={p.inline ? "inline" : undefined}>
          {shown.map((item, i) => (
            <li key={i}>{item}</li>
          ))}
          {shown.length < p.items.length && (
            <li>
              <button class="more" onClick={() => setExpanded(true)}>
                Show {formatCount(p.items.length - shown.length)} more
              </button>
            </li>
          )}
        </ul>
      </dd>
    </div>
  );
}

const ExternalLink = ({ href, children }: { href: string; children: ComponentChildren }) => (
  <a href={href} target="_blank" rel="noopener noreferrer">
    {children}
  </a>
);

const ForeignAddress = ({ label }: { label: string }) => (
  <Status state="blocked">{label} reaches another program</Status>
);

function Address({ target: t, hosts }: { target: RouteTarget; hosts: Reachability }) {
  if (isForeign(t.label, hosts.ForeignPorts)) return <ForeignAddress label={t.label} />;
  const certificate = certificateState(t.label, hosts);
  if (certificate === "missing") return <Status state="blocked">{t.label} has no certificate</Status>;
  return (
    <>
      {t.href ? <ExternalLink href={t.href}>{t.label}</ExternalLink> : t.label}
      {certificate === "unchecked" && <span class="dim">certificate not checked</span>}
    </>
  );
}

const imageOf = (t: Task) => (typeof t.Config?.["image"] === "string" ? t.Config["image"] : "");

function Image({ task, named }: { task: Task; named: boolean }) {
  const [reference, digest] = imageOf(task).split("@") as [string, string?];
  const [, name, tag] = /^(.*?)(:[^:/]+)?$/s.exec(reference)!;
  return (
    <>
      <span class="mono">
        {name}
        <b>{tag}</b>
      </span>
      {digest && (
        <span class="mono dim" title={digest}>
          {digest.slice(0, 19)}
        </span>
      )}
      {named && <span class="dim">task {task.Name}</span>}
    </>
  );
}

function Command({ task, named }: { task: Task; named: boolean }) {
  const command = task.Config?.["command"] ?? task.Config?.["jar_path"];
  return (
    <>
      {typeof command === "string" && <span class="mono">{command}</span>}
      <span class="dim">
        {named && `task ${task.Name}, `}
        {task.Driver} driver
      </span>
    </>
  );
}

/** Lists the addresses of the ports that allocations publish on their nodes. */
function portItems(allocs: AllocListItem[], known: Reachability): ComponentChildren[] {
  return allocs.flatMap((a) =>
    (a.Ports ?? [])
      .filter((p) => p.HostPort > 0)
      .map((p) => {
        const address = `${p.HostIP.includes(":") ? `[${p.HostIP}]` : p.HostIP}:${p.HostPort}`;
        const scheme = /^(https|http|web|www|ui)\b/.exec(p.Label)?.[1];
        return (
          <>
            {isForeign(`http://${address}`, known.ForeignPorts) ? (
              <ForeignAddress label={address} />
            ) : scheme ? (
              <ExternalLink href={`${scheme === "https" ? scheme : "http"}://${address}`}>{address}</ExternalLink>
            ) : (
              <span>{address}</span>
            )}
            <span class="dim">
              {p.Label} of {a.TaskGroup}[{a.Index}]
            </span>
          </>
        );
      }),
  );
}

type NamedCheck = Pick<ServiceCheck, "Name" | "Type" | "Path">;

/** Returns the checks and probes of a group that decide whether it is ready for a service. */
function checksOf(g: TaskGroup, service: string): NamedCheck[] {
  const tasks = g.Tasks ?? [];
  const specs = [g, ...tasks].flatMap((owner) => owner.Services ?? []).filter((spec) => spec.Name === service);
  if (specs.length === 0) return [];

  const probes = tasks.flatMap((t) =>
    (t.Probes ?? []).filter((p) => p.Kind !== "liveness").map((p) => ({ ...p, Name: `${p.Kind} probe of ${t.Name}` })),
  );
  return [...specs.flatMap((spec) => spec.Checks ?? []), ...probes];
}

function Service(p: { service: ServiceListItem; groups: TaskGroup[]; allocs: AllocListItem[] }) {
  const s = p.service;
  const checks = p.groups.flatMap((g) =>
    checksOf(g, s.ServiceName).map((check) => (
      <Check check={check} allocs={p.allocs.filter((a) => a.TaskGroup === g.Name)} />
    )),
  );
  return (
    <>
      <a href={serviceURL(s.ServiceName, s.Namespace)}>{s.ServiceName}</a>
      <span>
        <HealthyCount service={s} /> {!s.Sleeping && <span class="dim">healthy</span>}
      </span>
      {checks.length > 0 ? checks : <span class="dim">no health check</span>}
    </>
  );
}

/** Shows the worst result of a check among the allocations of its group. */
function Check({ check, allocs }: { check: NamedCheck; allocs: AllocListItem[] }) {
  const countWith = (status: string) =>
    allocs.filter((a) =>
      Object.values(a.TaskStates ?? {}).some((t) =>
        t.Checks?.some((c) => c.Name === check.Name && c.Status === status),
      ),
    ).length;
  const unnamed = checkDisplayName(check.Name) !== check.Name;
  const name = unnamed
    ? `${check.Type.toUpperCase()} check${check.Path ? ` ${check.Path}` : ""}`
    : `check ${check.Name}`;
  for (const [status, state, verb] of [
    ["critical", "failed", "fails"],
    ["warning", "blocked", "warns"],
    ["pending", "pending", "is pending"],
  ] as const) {
    const n = countWith(status);
    if (n > 0) return <Status state={state}>{`${name} ${verb} on ${pluralize(n, "allocation")}`}</Status>;
  }
  return countWith("passing") > 0 ? <Status state="complete">{name} passes</Status> : <span class="dim">{name}</span>;
}

function volumeItems(job: JobView): ComponentChildren[] {
  return (job.TaskGroups ?? []).flatMap((g) =>
    Object.entries(g.Volumes ?? {}).map(([name, v]) => {
      const mount = (g.Tasks ?? []).flatMap((t) => t.VolumeMounts ?? []).find((m) => m.Volume === name);
      const url = v.PerAlloc
        ? query("volumes", { search: v.Source })
        : `volumes/${encodeURIComponent(v.Source)}@${encodeURIComponent(job.Namespace)}`;
      const notes = [mount && `at ${mount.Destination}`, v.PerAlloc && "per allocation", v.ReadOnly && "read-only"];
      return (
        <span>
          <a href={url}>{v.Source}</a> <span class="dim">{notes.filter(Boolean).join(", ")}</span>
        </span>
      );
    }),
  );
}

/** Returns the variables that templates name, and those that allocations have read. A prefix ends in "*". */
function variablePaths(tasks: Task[], allocs: AllocListItem[]): string[] {
  const named = tasks
    .flatMap((t) => t.Templates ?? [])
    .flatMap((t) => [...(t.EmbeddedTmpl ?? "").matchAll(/\bnomadVar\s+"([^"@]+)["@]/g)].map((m) => m[1]!));
  const read = allocs
    .flatMap((a) => Object.values(a.TaskStates ?? {}))
    .flatMap((t) => t.Variables ?? [])
    .filter((v) => v.Count)
    .map((v) => (v.Prefix ? `${v.Path}*` : v.Path));
  return [...new Set([...named, ...read])].sort();
}

const variableLink = (path: string, namespace: string) =>
  path.endsWith("*") ? query("variables", { search: path.slice(0, -1) }) : variableURL(path, namespace);

function describeScaling(job: JobView, g: TaskGroup): string {
  const prefix = job.TaskGroups!.length > 1 ? `${g.Name}: ` : "";
  if (g.Schedule) return `${prefix}scheduled`;
  if (job.Type === "system") return `${prefix}one allocation on every eligible node`;
  const count = pluralize(job.JobSummary.Summary?.[g.Name]?.Wanted || g.Count, "allocation");
  const bounds = g.Scaling && `${formatCount(g.Scaling.Min)} to ${formatCount(g.Scaling.Max)}`;
  if (isAutomatic(g)) return `${prefix}${count}, autoscaled from ${bounds}`;
  return `${prefix}${count}, ${bounds ? `adjustable from ${bounds}` : "no autoscaling"}`;
}

function scheduleItems({ Periodic: p, NextRuns: next }: JobView): ComponentChildren[] {
  if (!p) return [];
  return [
    <>
      <span class="mono">{[p.Spec, ...(p.Specs ?? [])].filter(Boolean).join("; ")}</span>
      <span class="dim">{p.TimeZone || "UTC"}</span>
      <span>{next?.[0] ? `next run at ${formatDate(next[0])}` : "no run is scheduled"}</span>
    </>,
  ];
}

/** Lists the metadata that a dispatched run was given, or that a parameterized job accepts. */
function inputItems(job: JobView): ComponentChildren[] {
  if (job.ParentID) return Object.entries(job.Meta ?? {}).map(([k, v]) => <span class="mono">{`${k}=${v}`}</span>);
  const p = job.ParameterizedJob;
  if (!p) return [];
  return [
    ...(p.MetaRequired ?? []),
    ...(p.MetaOptional ?? []).map((name) => `${name} (optional)`),
    ...(p.Payload === "forbidden" ? [] : [p.Payload === "required" ? "payload" : "payload (optional)"]),
  ];
}
