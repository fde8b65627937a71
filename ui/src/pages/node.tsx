import "../nodes/nodes.css";
import { query } from "../api";
import { useView } from "../live";
import { CancelDrain, Drain, Eligibility, Lost } from "../nodes/actions";
import { AgentLog } from "../nodes/agentlog";
import { Draining } from "../nodes/draining";
import { nodeState } from "../nodes/status";
import { AllocTable, byTrouble, standingOf } from "../components/alloctable";
import { Ago, Bar, Panel, Trouble } from "../components/common";
import { Status } from "../components/icons";
import { Usage } from "../components/usage";
import type { AllocListItem, NodeExplanation, NodeView } from "../types";
import { count, counted, short, size, speed } from "../format";

const mostRows = 200;

export function NodePage({ id }: { id: string }) {
  const path = `v1/node/${encodeURIComponent(id)}`;
  const { data: n, error } = useView<NodeView>(query(path, { stale: true }));
  const { data: allocs } = useView<AllocListItem[]>(query(`${path}/allocations`, { stale: true }));
  const { data: why } = useView<NodeExplanation>(query(`${path}/why`, { stale: true }));
  if (!n) return error ? <Trouble error={error} /> : null;
  const { state, words } = nodeState(n);
  const blocked = (why?.Blocked ?? []).filter((f) => (f.Failed ?? []).length > 0);
  const sorted = byTrouble(allocs ?? []);
  const live = sorted.filter((a) => standingOf(a).rank < 9).length;
  return (
    <>
      <ul class="crumbs">
        <li><a href="clients">Nodes</a></li>
        <li>{n.Datacenter}</li>
      </ul>
      <div class="title">
        <h1>{n.Name}</h1>
        <p><Status state={state}>{words}</Status></p>
        <div class="do actions">
          {n.Drain ? <CancelDrain node={n} /> : n.Status !== "down" && <Drain node={n} />}
          {n.Status === "ready" && !n.Drain && <Eligibility node={n} open={n.SchedulingEligibility === "eligible"} />}
          {n.Status !== "down" && <Lost node={n} answers={n.Status === "ready"} allocs={live} />}
        </div>
      </div>
      <div class="cols">
        <div class="stack">
          {n.DrainStrategy && <Draining node={n} how={n.DrainStrategy} allocs={allocs ?? []} />}
          {!n.Drain && (why?.Problems ?? []).length > 0 && (
            <Panel title="Why it takes no new work">
              <ul class="reasons">{why!.Problems!.map((p) => <li key={p}>{p}</li>)}</ul>
            </Panel>
          )}
          <Panel title="Allocations" note={counted(live, "is here", "are here")}
            end={sorted.length > mostRows ? `the first ${mostRows} of ${count(sorted.length)}` : undefined}>
            {sorted.length > 0 ? <AllocTable allocs={sorted.slice(0, mostRows)} on="node" /> : <p class="empty">Nothing runs here.</p>}
          </Panel>
          {blocked.length > 0 && (
            <Panel title="Waiting jobs that do not fit here">
              <table>
                <colgroup><col style={{ width: "30%" }} /><col /></colgroup>
                <thead><tr><th scope="col">Job</th><th scope="col">Why not</th></tr></thead>
                <tbody>
                  {blocked.map((f) => (
                    <tr key={f.Namespace + f.JobID + f.TaskGroup}>
                      <td>{f.JobID}.{f.TaskGroup}</td>
                      <td title={f.Failed!.join("; ")}>{f.Failed![0]}</td>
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
          <Panel title="Room">
            <div class="room">
              <Bar name="Memory" used={n.Allocated.MemoryMB} total={n.Resources.MemoryMB}
                text={`${size(n.Resources.MemoryMB - n.Allocated.MemoryMB)} free of ${size(n.Resources.MemoryMB)}`} />
              <Bar name="CPU" used={n.Allocated.CPU} total={n.Resources.CPU}
                text={`${speed(n.Resources.CPU - n.Allocated.CPU)} free of ${speed(n.Resources.CPU)}`} />
              <Bar name="Disk" used={n.Allocated.DiskMB} total={n.Resources.DiskMB}
                text={`${size(n.Resources.DiskMB - n.Allocated.DiskMB)} free of ${size(n.Resources.DiskMB)}`} />
            </div>
          </Panel>
          <Panel title="Node">
            <dl class="facts">
              <dt>ID</dt><dd class="mono">{short(n.ID)}</dd>
              <dt>Address</dt><dd class="mono">{n.HostIP}</dd>
              <dt>Pool</dt><dd>{n.NodePool}</dd>
              {n.NodeClass && (<><dt>Class</dt><dd>{n.NodeClass}</dd></>)}
              <dt>Drivers</dt>
              <dd>{Object.entries(n.Drivers ?? {}).filter(([, d]) => d.Healthy).map(([name]) => name).join(", ") || "none"}</dd>
              <dt>System</dt><dd>{n.Attributes?.["os.name"]} {n.Attributes?.["os.version"]}</dd>
              <dt>Drover</dt><dd>{n.Attributes?.["drover.version"]}</dd>
              {n.StatusUpdatedAt > 0 && (<><dt>{n.Status}</dt><dd>for <Ago at={n.StatusUpdatedAt} /></dd></>)}
            </dl>
          </Panel>
        </div>
      </div>
    </>
  );
}
