// A problem with its cause, the last output of its task, and suggested fixes.
import { useMissingPermission } from "../auth";
import { useOverview } from "../overview";
import { allocURL, editJobURL, jobURL, nodeURL, serviceURL } from "../router";
import type { Problem } from "../types";
import { Ago } from "./common";
import { StatusIcon, type State } from "./icons";
import { inRegion, withCheckDisplayNames } from "../format";

const problemIcons: Record<string, State> = {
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

export const problemIcon = (p: Problem) => problemIcons[p.Kind] ?? "failed";

/** Returns a key that distinguishes a problem from the others in a list. */
export const problemKey = (p: Problem) => p.ID ?? [p.Kind, p.Subject.Namespace, p.Subject.ID, p.What].join("/");

export function subjectURL(s: Problem["Subject"]): string | undefined {
  if (s.Type === "job") return jobURL(s.ID, s.Namespace ?? "");
  if (s.Type === "service") return serviceURL(s.ID, s.Namespace ?? "");
  if (s.Type === "site") return "clients";
  return s.Type === "node" ? nodeURL(s.ID) : undefined;
}

const openLabels: Record<string, string> = { node: "View allocations", unplaced: "View placement failures" };

/** Renders a problem. Set onSubjectPage on the page of the problem's subject, and warning if nothing has failed. */
export function ProblemItem({
  problem: p,
  onSubjectPage,
  warning,
  consequences = [],
}: {
  problem: Problem;
  onSubjectPage?: boolean;
  warning?: boolean;
  consequences?: Problem[];
}) {
  const s = p.Subject;
  const url = subjectURL(s);
  const cause = useOverview().data?.Problems?.find((x) => p.Cause && x.ID === p.Cause);
  return (
    <li class="problem">
      <StatusIcon state={warning ? "blocked" : problemIcon(p)} />
      <h2>{onSubjectPage ? p.What[0]!.toUpperCase() + p.What.slice(1) : <Title problem={p} />}</h2>
      {p.Since ? <Ago at={p.Since} prefix="for " /> : <span />}
      {cause && (
        <p class="cause">
          Cause: <Title problem={cause} />
        </p>
      )}
      <Details problem={p} />
      {consequences.length > 0 && <Consequences problems={consequences} />}
      {url && !cause && (p.AllocID || p.Kind === "unplaced" || !onSubjectPage) && (
        <div class="buttons">
          {p.AllocID && (
            <a class="btn primary" href={allocURL(p.AllocID)}>
              {logsExplain(p) ? "View logs" : "View allocation"}
            </a>
          )}
          {p.Kind === "unplaced" && <EditLink job={s.ID} namespace={s.Namespace ?? ""} />}
          {!onSubjectPage && (
            <a class={p.AllocID || p.Kind === "unplaced" ? "btn" : "btn primary"} href={url}>
              {openLabels[p.Kind] ?? `View ${s.Type}`}
            </a>
          )}
        </div>
      )}
    </li>
  );
}

function Title({ problem: p }: { problem: Problem }) {
  const url = subjectURL(p.Subject);
  const name = p.Subject.Name || p.Subject.ID;
  return (
    <>
      {url ? <a href={url}>{name}</a> : name} <span>{p.What}</span>
    </>
  );
}

/** Reports whether a task's output may explain a problem. A task that has not started has none. */
function logsExplain(p: Problem) {
  return p.Kind !== "resize" && !["cannot_start", "variable_missing"].includes(p.JobCondition?.Fault ?? "");
}

function Details({ problem: p }: { problem: Problem }) {
  return (
    <>
      <p class="cause">{withCheckDisplayNames(p.Why ?? "")}</p>
      {p.Tail && (
        <pre class="output" tabIndex={0} aria-label="Last output">
          {p.Tail.join("\n")}
        </pre>
      )}
      {p.Suggestions?.map((x) => (
        <p class="cause" key={x.Text}>
          {x.Text}: <code class="mono">{inRegion(x.Command)}</code>
        </p>
      ))}
    </>
  );
}

function Consequences({ problems }: { problems: Problem[] }) {
  return (
    <ul class="consequences" aria-label="Consequences">
      {problems.map((p) => (
        <li key={problemKey(p)}>
          <h3>
            <Title problem={p} />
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
    <a class="btn primary" href={editJobURL(job, namespace)}>
      Edit and plan
    </a>
  );
}
