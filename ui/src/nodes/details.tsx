// The details panel for the node that is selected on the map.
import { StatusIcon, type State } from "../components/icons";
import { jobURL, nodeURL } from "../router";
import { pluralize, formatMiB, formatMHz } from "../format";
import { Drain, Eligibility } from "./actions";
import { summarizeAllocs, type ClusterTopology, type MapNode } from "./topology";
import { nodeStatus } from "./status";
import { UsageMeter } from "./usage";

const maxRows = 9;

/** Status icons by allocation state. The keys are enum values of the API. */
export const allocIcons: Record<string, State> = {
  running: "running",
  starting: "pending",
  failing: "failed",
  silent: "unknown",
  stopping: "pending",
};

export function NodeDetails({ topology, node: s, job }: { topology: ClusterTopology; node: MapNode; job: number }) {
  const { state, label } = nodeStatus(s.state);
  const rows = summarizeAllocs(topology, s, job);
  const lookUp = (column: number[]) => topology.Words[column[s.index]!];
  const nodeRef = { ID: s.id, Name: s.name };
  return (
    <aside class="panel details" aria-live="polite" aria-label="Selected node">
      <div class="head">
        <h2>
          <StatusIcon state={state} /> {s.name}
        </h2>
        <span class="end">
          {lookUp(topology.Nodes.Datacenter)}, pool {lookUp(topology.Nodes.Pool)}
        </span>
      </div>
      <dl class="properties">
        {s.state !== "ready" && (
          <>
            <dt>Status</dt>
            <dd>{label}</dd>
          </>
        )}
        <dt>Free memory</dt>
        <dd>
          {formatMiB(s.free)} of {formatMiB(s.memory)}
        </dd>
        <dt>Free CPU</dt>
        <dd>
          {formatMHz(s.freeCPU)} of {formatMHz(s.cpu)}
        </dd>
        <dt>Memory in use</dt>
        <dd>
          <UsageMeter node={s.id} resource="memory" />
        </dd>
        <dt>CPU in use</dt>
        <dd>
          <UsageMeter node={s.id} resource="cpu" />
        </dd>
      </dl>
      <div class="buttons node-actions">
        <a class="btn" href={nodeURL(s.id)}>
          View node
        </a>
        {s.state !== "draining" && s.state !== "down" && <Drain node={nodeRef} />}
        {(s.state === "ready" || s.state === "ineligible") && (
          <Eligibility node={nodeRef} eligible={s.state === "ready"} />
        )}
      </div>
      <h3>{pluralize(s.to - s.from, "allocation")}</h3>
      <ul class="contents">
        {rows.slice(0, maxRows).map((r) => {
          const { ID, Namespace } = topology.Jobs[r.job]!;
          return (
            <li
              key={r.job + r.state}
              class={r.job === job ? "highlight" : ""}
              title={`${ID}, ${r.state === "silent" ? "unreachable" : r.state}`}
            >
              <StatusIcon state={allocIcons[r.state] ?? "unknown"} />
              <a href={jobURL(ID, Namespace)}>
                {ID}
                {r.count > 1 && ` × ${r.count}`}
              </a>
              <small>{formatMiB(r.memory)}</small>
            </li>
          );
        })}
      </ul>
      {rows.length > maxRows && <p class="more">{pluralize(rows.length - maxRows, "more job")}</p>}
    </aside>
  );
}
