import "../nodes/nodes.css";
import { query } from "../api";
import { useQuery } from "../live";
import { CancelDrain, Drain, Eligibility, DeclareLost } from "../nodes/actions";
import { AgentLog } from "../nodes/agentlog";
import { Draining, StillNeeded } from "../nodes/draining";
import { statusOfNode } from "../nodes/status";
import { AllocTable, sortBySeverity, allocStatus, previousRank } from "../components/alloctable";
import { ByPrefix } from "../components/byprefix";
import { Ago, UsageBar, Panel, ErrorPanel } from "../components/common";
import { Status } from "../components/icons";
import { isLive } from "../components/jobactions";
import { lazy } from "../components/lazy";
import type { AllocListItem, NodeExplanation, NodeView } from "../types";
import { formatCount, shortID, formatMiB, formatMHz } from "../format";

const Usage = lazy(async () => (await import("../components/usage")).Usage);

const maxRows = 200;

export const NodePage = ({ id }: { id: string }) => <ByPrefix id={id} list="v1/nodes" noun="node" page={ClientNode} />;

function ClientNode({ id }: { id: string }) {
  const path = `v1/node/${encodeURIComponent(id)}`;
  const { data: n, error } = useQuery<NodeView>(query(path, { stale: true }));
  const { data: allocs } = useQuery<AllocListItem[]>(query(`${path}/allocations`, { stale: true }));
  const { data: explanation } = useQuery<NodeExplanation>(query(`${path}/why`, { stale: true }));
  if (!n) return error ? <ErrorPanel error={error} /> : null;
  const { state, label } = statusOfNode(n);
  const blocked = (explanation?.Blocked ?? []).filter((f) => (f.Failed ?? []).length > 0);
  const sorted = sortBySeverity(allocs ?? []);
  const live = sorted.filter((a) => allocStatus(a).rank < previousRank);
  return (
    <>
      <ul class="crumbs">
        <li>
          <a href="clients">Nodes</a>
        </li>
        <li>{n.Datacenter}</li>
      </ul>
      <div class="title">
        <h1>{n.Name}</h1>
        <p>
          <Status state={state}>{label}</Status>
        </p>
        <div class="buttons actions">
          {n.Drain ? <CancelDrain node={n} /> : n.Status !== "down" && <Drain node={n} />}
          {n.Status === "ready" && !n.Drain && (
            <Eligibility node={n} eligible={n.SchedulingEligibility === "eligible"} />
          )}
          {n.Status !== "down" && (
            <DeclareLost node={n} reachable={n.Status === "ready"} allocs={live.filter(isLive)} />
          )}
        </div>
      </div>
      <div class="cols">
        <div class="stack">
          {n.DrainStrategy && <Draining node={n} strategy={n.DrainStrategy} allocs={allocs ?? []} />}
          {!n.Drain && n.SchedulingEligibility === "ineligible" && <StillNeeded node={n} />}
          {!n.Drain && (explanation?.Problems ?? []).length > 0 && (
            <Panel title="Scheduling problems">
              <ul class="reasons">
                {explanation!.Problems!.map((p) => (
                  <li key={p}>{p}</li>
                ))}
              </ul>
            </Panel>
          )}
          <Panel
            title="Allocations"
            note={`${formatCount(live.length)} current`}
            end={sorted.length > maxRows ? `first ${maxRows} of ${formatCount(sorted.length)}` : undefined}
          >
            {sorted.length > 0 ? (
              <AllocTable allocs={sorted.slice(0, maxRows)} on="node" />
            ) : (
              <p class="empty">No allocations on this node.</p>
            )}
          </Panel>
          {blocked.length > 0 && (
            <Panel title="Blocked jobs that do not fit on this node">
              <table>
                <colgroup>
                  <col style={{ width: "30%" }} />
                  <col />
                </colgroup>
                <thead>
                  <tr>
                    <th scope="col">Job</th>
                    <th scope="col">Reason</th>
                  </tr>
                </thead>
                <tbody>
                  {blocked.map((f) => (
                    <tr key={f.Namespace + f.JobID + f.TaskGroup}>
                      <td>
                        {f.JobID}.{f.TaskGroup}
                      </td>
                      <td>{f.Failed!.join("; ")}</td>
                    </tr>
                  ))}
                </tbody>
              </table>
            </Panel>
          )}
          {n.Status === "ready" && (
            <Usage path="v1/client/stats" node={n.ID} mhz={n.Resources.CPU} mib={n.Resources.MemoryMB} />
          )}
          {n.Status === "ready" && <AgentLog id={n.ID} name={n.Name} />}
        </div>
        <div class="stack">
          <Panel title="Capacity">
            <div class="meters">
              <UsageBar
                name="Memory"
                used={n.Allocated.MemoryMB}
                total={n.Resources.MemoryMB}
                text={`${formatMiB(n.Resources.MemoryMB - n.Allocated.MemoryMB)} free of ${formatMiB(n.Resources.MemoryMB)}`}
              />
              <UsageBar
                name="CPU"
                used={n.Allocated.CPU}
                total={n.Resources.CPU}
                text={`${formatMHz(n.Resources.CPU - n.Allocated.CPU)} free of ${formatMHz(n.Resources.CPU)}`}
              />
              <UsageBar
                name="Disk"
                used={n.Allocated.DiskMB}
                total={n.Resources.DiskMB}
                text={`${formatMiB(n.Resources.DiskMB - n.Allocated.DiskMB)} free of ${formatMiB(n.Resources.DiskMB)}`}
              />
            </div>
          </Panel>
          <Panel title="Node">
            <dl class="properties">
              <dt>ID</dt>
              <dd class="mono">{shortID(n.ID)}</dd>
              <dt>Address</dt>
              <dd class="mono">{n.HostIP}</dd>
              {(n.Site || n.PublicAddress) && (
                <>
                  <dt>Site</dt>
                  <dd>
                    {n.Site || "default"}, {n.PublicAddress ? `public at ${n.PublicAddress}` : "outbound-only"}
                  </dd>
                </>
              )}
              <dt>Node pool</dt>
              <dd>{n.NodePool}</dd>
              {n.NodeClass && (
                <>
                  <dt>Class</dt>
                  <dd>{n.NodeClass}</dd>
                </>
              )}
              <dt>Drivers</dt>
              <dd>
                {Object.entries(n.Drivers ?? {})
                  .filter(([, d]) => d.Healthy)
                  .map(([name]) => name)
                  .join(", ") || "none"}
              </dd>
              <dt>OS</dt>
              <dd>
                {n.Attributes?.["os.name"]} {n.Attributes?.["os.version"]}
              </dd>
              <dt>Drover version</dt>
              <dd>{n.Attributes?.["drover.version"]}</dd>
              {n.StatusUpdatedAt > 0 && (
                <>
                  <dt>Status</dt>
                  <dd>
                    {n.Status} for <Ago at={n.StatusUpdatedAt} />
                  </dd>
                </>
              )}
            </dl>
          </Panel>
        </div>
      </div>
    </>
  );
}
