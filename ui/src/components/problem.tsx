// A problem with its cause, the last output of its task, and suggested fixes.
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { applicationOfJob, applicationURL, hasJob } from "../apps/application";
import { useMissingPermission } from "../auth";
import { useOverview } from "../overview";
import { allocURL, editJobURL, jobURL, nodeURL, serviceURL } from "../router";
import type { ApplicationListItem, JobRef, Problem } from "../types";
import { Ago } from "./common";
import { StatusIcon, type State } from "./icons";
import { inRegion, withCheckDisplayNames } from "../format";

const problemIcons: Record<string, State> = {
  failing: "failed",
  scaling: "blocked",
  resize: "blocked",
  unplaced: "blocked",
  node: "lost",
  server: "lost",
  promote: "pending",
  held: "unknown",
  region: "lost",
  failover: "blocked",
};

/** Returns the icon of a problem. That of a job is red only if tasks fail or its condition is an error. */
export function problemIcon(p: Problem): State {
  const severity = p.JobCondition?.Severity;
  return severity === "error" ? "failed" : (problemIcons[p.Kind] ?? (severity ? "blocked" : "failed"));
}

/** Returns a key that distinguishes a problem from the others in a list. */
export const problemKey = (p: Problem) => p.ID ?? [p.Kind, p.Subject.Namespace, p.Subject.ID, p.What].join("/");

export function subjectURL(s: Problem["Subject"]): string | undefined {
  if (s.Type === "job") return jobURL(s.ID, s.Namespace ?? "");
  if (s.Type === "stack") return applicationURL({ ID: s.ID, Namespace: s.Namespace ?? "" });
  if (s.Type === "service") return serviceURL(s.ID, s.Namespace ?? "");
  if (s.Type === "volume") return `volumes/${encodeURIComponent(s.ID)}@${encodeURIComponent(s.Namespace ?? "")}`;
  if (s.Type === "site") return "clients";
  return s.Type === "node" ? nodeURL(s.ID) : undefined;
}

/** The pages for the kinds of problems whose subjects have none. */
const kindPages: Record<string, string> = {
  backup: "backups",
  certificate: "ingress",
  quota: "namespaces",
  server: "servers",
  upgrade: "servers",
  voters: "servers",
};

const openLabels: Record<string, string> = {
  node: "View allocations",
  stack: "View application",
  unplaced: "View placement failures",
};

/** The applications that are loaded. If a problem is given these, it names applications instead of jobs. */
type Applications = ApplicationListItem[];

const parentOf = (job: string) => job.replace(/\/(periodic|dispatch)-.*/, "");

/** Returns the name and URL of a job's application. If that is not loaded, the job's name stands in for it. */
export function applicationLink(job: JobRef, apps: Applications) {
  const app = apps.find((a) => hasJob(a, job.ID, job.Namespace));
  const id = parentOf(job.ID);
  return { name: app?.Name ?? id, url: applicationURL(app ?? applicationOfJob(id, job.Namespace)) };
}

/**
 * Renders a problem. Set onSubjectPage on the page of the problem's subject, and warning if nothing has failed. A
 * compact problem shows only the start of its cause until the user opens it. An application's page sets appButtons,
 * which replace the link to an allocation's logs and fold the consequences.
 */
export function ProblemItem({
  problem: p,
  onSubjectPage,
  warning,
  compact,
  apps,
  appButtons,
  consequences = [],
}: {
  problem: Problem;
  onSubjectPage?: boolean;
  warning?: boolean;
  compact?: boolean;
  apps?: Applications;
  appButtons?: ComponentChildren;
  consequences?: Problem[];
}) {
  const [expanded, setExpanded] = useState(false);
  const open = expanded || !compact;
  const s = p.Subject;
  const page = subjectURL(s) ? undefined : kindPages[p.Kind];
  const url = page ?? subjectURL(s);
  const cause = useOverview().data?.Problems?.find((x) => p.Cause && x.ID === p.Cause);
  const effects = consequences.length > 0 && <Consequences problems={consequences} apps={apps} />;
  const taskButtons = p.AllocID && logsExplain(p) && appButtons;
  return (
    <li class={compact ? "problem compact" : "problem"}>
      <StatusIcon state={warning ? "blocked" : problemIcon(p)} />
      <h2>{onSubjectPage ? p.What[0]!.toUpperCase() + p.What.slice(1) : <Title problem={p} apps={apps} />}</h2>
      {p.Since ? <Ago at={p.Since} prefix="for " /> : <span />}
      {compact && (
        <button type="button" class="link" aria-expanded={open} onClick={() => setExpanded(!open)}>
          Details
        </button>
      )}
      {cause && (
        <p class="cause">
          Cause: <Title problem={cause} apps={apps} />
        </p>
      )}
      {open ? <Details problem={p} linked={url && !cause ? p.AllocID : undefined} /> : <Excerpt problem={p} />}
      {!["job", "stack"].includes(s.Type) && <Affected problem={p} apps={apps} />}
      {open && effects && appButtons ? (
        <details class="cause">
          <summary>Details</summary>
          {effects}
        </details>
      ) : (
        open && effects
      )}
      {open && url && !cause && (p.AllocID || p.Kind === "unplaced" || !onSubjectPage) && (
        <div class="buttons">
          {taskButtons}
          {p.AllocID && !taskButtons && (
            <a class="btn" href={allocURL(p.AllocID)}>
              {logsExplain(p) ? "View logs" : "View allocation"}
            </a>
          )}
          {p.Kind === "unplaced" && <EditLink job={s.ID} namespace={s.Namespace ?? ""} />}
          {!onSubjectPage && !taskButtons && (
            <a class="btn" href={url}>
              {openLabels[p.Kind] ?? `View ${page ?? s.Type}`}
            </a>
          )}
        </div>
      )}
    </li>
  );
}

/** The headline of a problem. Set base to link to the pages of another region. */
export function Title({ problem: p, base = "", apps }: { problem: Problem; base?: string; apps?: Applications }) {
  const { ID, Namespace = "", Type } = p.Subject;
  const name = p.Subject.Name || ID;
  const title = p.Title ?? `${name}: ${p.What}`;
  const at = ` ${title}`.indexOf(` ${name}`);
  if (at < 0) return <>{title}</>;

  const rest = title.slice(at + name.length);
  if (apps && Type === "job") {
    const app = applicationLink({ ID, Namespace }, apps);
    const job = parentOf(ID);
    const part = job.startsWith(`${app.name}-`) ? job.slice(app.name.length + 1) : job;
    return (
      <>
        <a href={base + app.url}>{app.name}</a>
        <span>{(job === app.name ? "" : ` / ${part}`) + rest.replace(/ allocation(s?) /, " replica$1 ")}</span>
      </>
    );
  }

  const url = base + (subjectURL(p.Subject) ?? "");
  return (
    <>
      {title.slice(0, at)}
      {url ? <a href={url}>{name}</a> : name}
      <span>{rest}</span>
    </>
  );
}

function Affected({ problem: p, apps }: { problem: Problem; apps?: Applications }) {
  if (!p.Jobs?.length) return null;

  const links = new Map<string, string>();
  const oneNamespace = new Set([...p.Jobs, ...(apps ?? [])].map((x) => x.Namespace)).size === 1;
  for (const j of p.Jobs) {
    const { name, url } = apps ? applicationLink(j, apps) : { name: j.ID, url: jobURL(j.ID, j.Namespace) };
    links.set(url, oneNamespace || j.Namespace === "default" ? name : `${name} (${j.Namespace})`);
  }
  return (
    <p class="cause">
      Affects{" "}
      {[...links].map(([url, name], i) => [
        i > 0 && ", ",
        <a class="link" href={url}>
          {name}
        </a>,
      ])}
      {p.MoreJobs ? ` and ${p.MoreJobs} more` : ""}.
    </p>
  );
}

/** The cause of a problem in one line. A task's last output is more telling than its exit code. */
function Excerpt({ problem: p }: { problem: Problem }) {
  const output = p.Tail?.filter((line) => line.trim()).at(-1);
  return (
    <p class="cause excerpt">{output ? <code class="mono">{output}</code> : withCheckDisplayNames(p.Why ?? "")}</p>
  );
}

/** Reports whether a task's output may explain a problem. A task that has not started has none. */
function logsExplain(p: Problem) {
  return p.Kind !== "resize" && !["cannot_start", "variable_missing"].includes(p.JobCondition?.Fault ?? "");
}

/** Omits the commands that only show the linked allocation. */
function Details({ problem: p, linked }: { problem: Problem; linked?: string }) {
  const folded = p.Subject.Type === "certificate" && p.Suggestions; // the advice is clearer than the CA's error
  const suggestions = p.Suggestions?.filter((x) => !linked || !/^drover alloc (logs|status) /.test(x.Command));
  return (
    <>
      {!folded && <p class="cause">{withCheckDisplayNames(p.Why ?? "")}</p>}
      {p.Tail && (
        <pre class="output" tabIndex={0} aria-label="Last output">
          {p.Tail.join("\n")}
        </pre>
      )}
      {suggestions?.map((x) => (
        <p class="cause" key={x.Text}>
          {x.Text}: <code class="mono">{inRegion(x.Command)}</code>
        </p>
      ))}
      {folded && (
        <details class="cause">
          <summary>Details</summary>
          {p.Why}
        </details>
      )}
    </>
  );
}

function Consequences({ problems, apps }: { problems: Problem[]; apps?: Applications }) {
  return (
    <ul class="consequences" aria-label="Consequences">
      {problems.map((p) => (
        <li key={problemKey(p)}>
          <h3>
            <Title problem={p} apps={apps} />
          </h3>
          <Details problem={p} />
        </li>
      ))}
    </ul>
  );
}

function EditLink({ job, namespace }: { job: string; namespace: string }) {
  if (useMissingPermission("submit-job", namespace)) return null;
  return (
    <a class="btn" href={editJobURL(job, namespace)}>
      Edit and plan
    </a>
  );
}
