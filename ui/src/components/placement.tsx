// Why an allocation is on its node, and which others were nearly as good.
import { query } from "../api";
import { useView } from "../live";
import { toNode } from "../router";
import type { AllocExplanation, AllocView } from "../types";
import { count, counted } from "../format";
import { Panel } from "./common";

const shown = 4;

export function Placement({ alloc: a }: { alloc: AllocView }) {
  const wanted = a.DesiredStatus === "run";
  const { data: e } = useView<AllocExplanation>(wanted ? query(`v1/allocation/${a.ID}/why`, { stale: true }) : null, 60_000);
  if (!e) return null;
  const ranked = [e.Chosen, ...(e.RunnersUp ?? [])].filter((n) => (n.Rank ?? 0) > 0).sort((x, y) => x.Rank! - y.Rank!);
  return (
    <Panel title="Why it is here">
      <div class="places">
        <p>
          {count(e.NodesFeasible)} of {counted(e.NodesEvaluated, "node")} could take it now
          {e.Chosen.Rank === 1 ? `, and ${e.Chosen.NodeName} suits best.` : "."}
        </p>
        {(e.Notes ?? []).map((n) => <p key={n}>{n}</p>)}
        {(e.Chosen.Failed ?? []).map((f) => <p key={f}>{e.Chosen.NodeName} would not take it again: {f}.</p>)}
        {ranked.length > 1 && (
          <ol aria-label="Nodes, the best first">
            {ranked.slice(0, shown).map((n) => (
              <li key={n.NodeID} value={n.Rank} title={(n.Scores ?? []).map((s) => `${s.Name} ${s.Score.toFixed(2)}: ${s.Detail}`).join("\n")}>
                {n.NodeID === a.NodeID ? <b>{n.NodeName}</b> : <a href={toNode(n.NodeID)}>{n.NodeName}</a>}
              </li>
            ))}
          </ol>
        )}
        {(e.Reasons ?? []).slice(0, shown).map((r) => (
          <p key={r.Detail}>{counted(r.Nodes, "node")} cannot: {r.Detail}</p>
        ))}
      </div>
    </Panel>
  );
}
