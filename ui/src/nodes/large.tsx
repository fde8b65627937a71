// The map of a small cluster, which has enough space to show what runs on each node.
import type { ComponentChildren } from "preact";
import { Status, StatusIcon } from "../components/icons";
import { formatMHz, formatMiB, pluralize } from "../format";
import { jobURL, nodeURL } from "../router";
import { allocIcons } from "./details";
import { nodeStatus } from "./status";
import { type ClusterTopology, type MapNode, summarizeAllocs } from "./topology";
import { UsageMeter } from "./usage";

const maxJobs = 12;

export function LargeCard(p: {
  topology: ClusterTopology;
  node: MapNode;
  job: number;
  fits: boolean | null;
  largest: number; // the memory of a job that fills its bar, which is the same on all cards
}) {
  const { topology, node: s, job } = p;
  const { state, label } = nodeStatus(s.state);
  const rows = summarizeAllocs(topology, s, job);
  const classes = ["panel card large", s.state, p.fits === true && "fits", p.fits === false && "other"];
  return (
    <div class={classes.filter(Boolean).join(" ")}>
      <div class="head">
        <h3>
          <a class="name" href={nodeURL(s.id)}>
            {s.name}
          </a>
        </h3>
        {p.fits && <span class="tag">has capacity</span>}
        <span class="end">
          <Status state={state}>{label}</Status>
        </span>
      </div>
      {s.state !== "down" && (
        <table class="resources">
          <thead>
            <tr>
              <td />
              <th scope="col">Allocated</th>
              <th scope="col">In use</th>
            </tr>
          </thead>
          <tbody>
            <Resource name="Memory" total={formatMiB(s.memory)} share={1 - s.free / Math.max(1, s.memory)}>
              <UsageMeter node={s.id} resource="memory" />
            </Resource>
            <Resource name="CPU" total={formatMHz(s.cpu)} share={1 - s.freeCPU / Math.max(1, s.cpu)}>
              <UsageMeter node={s.id} resource="cpu" />
            </Resource>
          </tbody>
        </table>
      )}
      <p class="count">
        <span>{pluralize(s.to - s.from, "allocation")}</span>
        {s.state === "ready" && <span>{formatMiB(s.free)} free</span>}
      </p>
      <ul class="contents">
        {rows.slice(0, maxJobs).map((r) => {
          const { ID, Namespace } = topology.Jobs[r.job]!;
          return (
            <li key={r.job + r.state} class={r.job === job ? "highlight" : ""}>
              <StatusIcon state={allocIcons[r.state] ?? "unknown"} />
              <a href={jobURL(ID, Namespace)}>
                {ID}
                {r.count > 1 && ` × ${r.count}`}
                {r.state !== "running" && <small> {r.state === "silent" ? "unreachable" : r.state}</small>}
              </a>
              <span class="size" aria-hidden="true">
                <i style={{ width: `${(100 * r.memory) / p.largest}%` }} />
              </span>
              <small>{formatMiB(r.memory)}</small>
            </li>
          );
        })}
      </ul>
      {rows.length > maxJobs && (
        <a class="more" href={nodeURL(s.id)}>
          {pluralize(rows.length - maxJobs, "more job")}
        </a>
      )}
    </div>
  );
}

function Resource(p: { name: string; total: string; share: number; children: ComponentChildren }) {
  const percent = Math.round(100 * p.share);
  return (
    <tr>
      <th scope="row">
        {p.name} <small>{p.total}</small>
      </th>
      <td>
        <span class="meter">
          <span class="bar" aria-hidden="true">
            <i style={{ width: `${percent}%` }} />
          </span>
          <span>{percent}%</span>
        </span>
      </td>
      <td>{p.children}</td>
    </tr>
  );
}
