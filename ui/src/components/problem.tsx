// A problem with its reason, what its task wrote last, and what would help.
import { toAlloc, toEdit, toJob, toNode, toService } from "../router";
import type { Problem } from "../types";
import { Ago } from "./common";
import { Mark, type State } from "./icons";

const marks: Record<string, State> = {
  unplaced: "blocked", node: "lost", server: "lost", promote: "pending", held: "unknown",
};

function pageOf(s: Problem["Subject"]): string | undefined {
  if (s.Type === "job") return toJob(s.ID, s.Namespace ?? "");
  if (s.Type === "service") return toService(s.ID, s.Namespace ?? "");
  return s.Type === "node" ? toNode(s.ID) : undefined;
}

const openLabels: Record<string, string> = { node: "What ran there", unplaced: "All reasons" };

/** here: it stands on the page of what it is about. warning: nothing has failed. */
export function ProblemItem({ problem: p, here, warning }: { problem: Problem; here?: boolean; warning?: boolean }) {
  const s = p.Subject;
  const to = pageOf(s);
  const name = s.Name || s.ID;
  return (
    <li class="problem">
      <Mark state={warning ? "blocked" : marks[p.Kind] ?? "failed"} />
      <h2>
        {here ? p.What[0]!.toUpperCase() + p.What.slice(1) : <>{to ? <a href={to}>{name}</a> : name} <span>{p.What}</span></>}
      </h2>
      {p.Since ? <Ago at={p.Since} before="for " /> : <span />}
      <p class="why">{p.Why}</p>
      {p.Tail && <pre class="out" tabIndex={0} aria-label="Last output">{p.Tail.join("\n")}</pre>}
      {p.Suggestions?.map((x) => (
        <p class="why" key={x.Text}>
          {x.Text}: <code class="mono">{x.Command}</code>
        </p>
      ))}
      {to && (p.AllocID || p.Kind === "unplaced" || !here) && (
        <div class="do">
          {p.AllocID && (
            <a class="btn ink" href={toAlloc(p.AllocID)}>
              Logs of this allocation
            </a>
          )}
          {p.Kind === "unplaced" && <a class="btn ink" href={toEdit(s.ID, s.Namespace ?? "")}>Edit and plan</a>}
          {!here && (
            <a class={p.AllocID || p.Kind === "unplaced" ? "btn" : "btn ink"} href={to}>
              {openLabels[p.Kind] ?? `Open the ${s.Type}`}
            </a>
          )}
        </div>
      )}
    </li>
  );
}
