// What is known of the node that is chosen on the map.
import { Mark, type State } from "../components/icons";
import { toJob, toNode } from "../router";
import { counted, size, speed } from "../format";
import { Drain, Eligibility } from "./actions";
import { contents, type Herd, type Spot } from "./topology";
import { standing } from "./status";

const mostRows = 9;

const marks: Record<string, State> = {
  running: "running", starting: "pending", failing: "failed", silent: "unknown", stopping: "pending",
};

export function Side({ t, spot: s, job }: { t: Herd; spot: Spot; job: number }) {
  const { state, words } = standing(s.stands);
  const rows = contents(t, s, job);
  const word = (column: number[]) => t.Words[column[s.at]!];
  const node = { ID: s.id, Name: s.name };
  return (
    <aside class="panel side" aria-live="polite" aria-label="The chosen node">
      <div class="head">
        <h2><Mark state={state} /> {s.name}</h2>
        <span class="end">{word(t.Nodes.Datacenter)}, pool {word(t.Nodes.Pool)}</span>
      </div>
      <dl class="facts">
        {s.stands !== "ready" && <><dt>State</dt><dd>{words}</dd></>}
        <dt>Memory free</dt><dd>{size(s.free)} of {size(s.memory)}</dd>
        <dt>CPU free</dt><dd>{speed(s.freeCPU)} of {speed(s.cpu)}</dd>
      </dl>
      <div class="do acts">
        <a class="btn" href={toNode(s.id)}>Open</a>
        {s.stands !== "draining" && s.stands !== "down" && <Drain node={node} />}
        {(s.stands === "ready" || s.stands === "ineligible") && <Eligibility node={node} open={s.stands === "ready"} />}
      </div>
      <h3>{counted(s.to - s.from, "allocation")}</h3>
      <ul class="contents">
        {rows.slice(0, mostRows).map((r) => {
          const { ID, Namespace } = t.Jobs[r.job]!;
          return (
            <li key={r.job + r.state} class={r.job === job ? "hit" : ""} title={`${ID}, ${r.state}`}>
              <Mark state={marks[r.state] ?? "unknown"} />
              <a href={toJob(ID, Namespace)}>{ID}{r.count > 1 && ` × ${r.count}`}</a>
              <small>{size(r.memory)}</small>
            </li>
          );
        })}
      </ul>
      {rows.length > mostRows && <p class="more">{counted(rows.length - mostRows, "more job")}</p>}
    </aside>
  );
}
