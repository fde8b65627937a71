// Explains why an allocation was placed on its node, and lists the next best nodes.
import { query } from "../api";
import { useQuery } from "../live";
import { nodeURL } from "../router";
import type { AllocExplanation, AllocView } from "../types";
import { formatCount, pluralize } from "../format";
import { Panel } from "./common";

const maxShown = 4;

export function Placement({ alloc: a }: { alloc: AllocView }) {
  const desired = a.DesiredStatus === "run";
  const { data: e } = useQuery<AllocExplanation>(
    desired ? query(`v1/allocation/${a.ID}/why`, { stale: true }) : null,
    60_000,
  );
  if (!e) return null;
  const ranked = [e.Chosen, ...(e.RunnersUp ?? [])].filter((n) => (n.Rank ?? 0) > 0).sort((x, y) => x.Rank! - y.Rank!);
  return (
    <Panel title="Placement">
      <div class="placement">
        <p>
          {formatCount(e.NodesFeasible)} of {pluralize(e.NodesEvaluated, "node")} can run this allocation now
          {e.Chosen.Rank === 1 ? `, and ${e.Chosen.NodeName} scores highest.` : "."}
        </p>
        {(e.Notes ?? []).map((n) => (
          <p key={n}>{n}</p>
        ))}
        {(e.Chosen.Failed ?? []).map((f) => (
          <p key={f}>
            {e.Chosen.NodeName} is no longer feasible: {f}.
          </p>
        ))}
        {ranked.length > 1 && (
          <ol aria-label="Nodes by score">
            {ranked.slice(0, maxShown).map((n) => (
              <li
                key={n.NodeID}
                value={n.Rank}
                title={(n.Scores ?? []).map((s) => `${s.Name} ${s.Score.toFixed(2)}: ${s.Detail}`).join("\n")}
              >
                {n.NodeID === a.NodeID ? <b>{n.NodeName}</b> : <a href={nodeURL(n.NodeID)}>{n.NodeName}</a>}
              </li>
            ))}
          </ol>
        )}
        {(e.Reasons ?? []).slice(0, maxShown).map((r) => (
          <p key={r.Detail}>
            {pluralize(r.Nodes, "node")} excluded: {r.Detail}
          </p>
        ))}
      </div>
    </Panel>
  );
}
