import "./servers.css";
import { apiURL, query, request, write } from "../api";
import { now, useQuery } from "../live";
import { useOverview } from "../overview";
import { Ago, Panel, Summary, ErrorPanel } from "../components/common";
import { Action } from "../components/dialog";
import { StatusIcon, Status } from "../components/icons";
import { ScheduledSnapshots } from "../components/snapshots";
import { UpgradePanel } from "../components/upgrade";
import { useCan } from "../manage/form";
import { VolumesAtStake } from "../nodes/losses";
import type { AgentSelf, ClusterHealth, RecoveryView, ServerHealth } from "../types";
import { formatCount, pluralize, formatDuration, shellQuote } from "../format";

const pollInterval = 3_000; // for the Raft statistics of each server

export function ServersPage() {
  const { data, error } = useOverview();
  const mayReadSnapshots = useCan("operator:read");
  if (!data) return error ? <ErrorPanel error={error} /> : null;
  const c = data.Cluster;
  const servers = c.Servers ?? [];
  const quorum = Math.floor(c.Voters / 2) + 1;
  const hasQuorum = servers.filter((s) => s.Alive && s.Voter).length >= quorum; // the live voters can elect a leader
  return (
    <>
      <div class="title">
        <h1>Servers</h1>
        <p>
          {c.Leader
            ? `Leader: ${c.Leader}.`
            : hasQuorum
              ? "A leader election is in progress."
              : "The cluster has no leader."}{" "}
          {failureTolerance(c)}
        </p>
        <div class="buttons actions">
          <a
            class="btn"
            href={apiURL(query("v1/operator/snapshot", { stale: !c.Leader })).href}
            download={`${c.Name}.snap`}
            title="drover operator snapshot save backup.snap"
          >
            Download snapshot
          </a>
        </div>
      </div>
      {!c.Leader && !hasQuorum && <QuorumRecovery />}
      <UpgradePanel />
      <Panel title="Raft peers" note={`${pluralize(c.Voters, "voter")}, quorum ${quorum}`}>
        <table>
          <colgroup>
            <col />
            <col />
            <col class="wide" />
            <col class="wide" />
            <col class="wide" />
            <col class="actions-column" />
          </colgroup>
          <thead>
            <tr>
              <th scope="col">Server</th>
              <th scope="col">Status</th>
              <th scope="col" class="wide num">
                Replication lag
              </th>
              <th scope="col" class="wide num">
                Last contact
              </th>
              <th scope="col" class="wide">
                Version
              </th>
              <th scope="col" class="last">
                <span class="sr">Actions</span>
              </th>
            </tr>
          </thead>
          <tbody>
            {servers.map((s) => (
              <Row key={s.ID} server={s} cluster={c} />
            ))}
          </tbody>
        </table>
        <Summary state={c.Voters < 3 ? "blocked" : "complete"}>
          {c.Voters < 3 ? (
            <>
              Three servers tolerate one failure. To add a server, run <code class="mono">drover invite --server</code>{" "}
              on an existing server, then run the <code class="mono">drover join</code> command that it prints on the
              new machine.
            </>
          ) : (
            "Without a quorum, singletons stop and nothing is changed or rescheduled. Other workloads keep running."
          )}
        </Summary>
      </Panel>
      {mayReadSnapshots && <ScheduledSnapshots servers={servers} />}
    </>
  );
}

function failureTolerance(c: ClusterHealth): string {
  if (!c.Leader) return "";
  if (c.Voters === 1) return "A single server has no failure tolerance.";
  return c.MayFail > 0
    ? `Failure tolerance: ${pluralize(c.MayFail, "server")}.`
    : "One more server failure loses quorum.";
}

/** Returns the agent information of a server, or undefined if the server is unreachable. */
const useAgentSelf = (s?: ServerHealth) =>
  useQuery<AgentSelf>(s?.Alive ? query("v1/agent/self", { server_id: s.ID }) : null, pollInterval).data;

function Row({ server: s, cluster: c }: { server: ServerHealth; cluster: ClusterHealth }) {
  const self = useAgentSelf(s);
  const leader = useAgentSelf(c.Servers?.find((o) => o.Leader));
  const raft = self?.Stats?.["raft"];
  const lag = Math.max(0, Number(leader?.Stats?.["raft"]?.["applied_index"]) - Number(raft?.["applied_index"]));
  const state = !s.Alive ? "lost" : s.Voter ? "running" : "pending";
  return (
    <tr>
      <td>
        <b>{s.Name}</b>
      </td>
      <td>
        <Status state={state}>
          {!s.Alive ? "unreachable" : s.Leader ? "leader" : s.Voter ? "follower" : "non-voter, catching up"}
          {s.Full && ", disk nearly full"}
        </Status>
      </td>
      <td class="wide num">
        {s.Leader ? "–" : Number.isNaN(lag) ? "unknown" : lag < 3 ? "none" : pluralize(lag, "entry", "entries")}
      </td>
      <td class="wide num">
        {s.Leader || !raft ? "–" : `${formatDuration(Number(raft["last_contact_seconds"]) * 1000)} ago`}
      </td>
      <td class="wide">{self?.Version}</td>
      <td class="last">
        {s.Alive && s.Voter && !s.Leader && c.Leader && <MakeLeader server={s} leader={c.Leader} />}
        {!s.Alive && c.Leader && <Remove server={s} cluster={c} />}
      </td>
    </tr>
  );
}

const MakeLeader = ({ server: s, leader }: { server: ServerHealth; leader: string }) => (
  <Action
    label="Make leader"
    capability="operator:write"
    title={`Transfer leadership to ${s.Name}?`}
    command={`drover operator raft transfer-leadership --peer-id ${shellQuote(s.Name)}`}
    run={() => write("v1/operator/raft/transfer-leadership", { ID: s.ID })}
  >
    {leader} steps down immediately. Writes pause for less than a second, and running workloads are not affected.
  </Action>
);

const Remove = ({ server: s, cluster: c }: { server: ServerHealth; cluster: ClusterHealth }) => (
  <Action
    label="Remove"
    danger
    capability="node:write"
    title={`Permanently remove ${s.Name}?`}
    command={`drover node remove ${shellQuote(s.Name)}`}
    run={() => request(`v1/node/${s.ID}`, { method: "DELETE" })}
  >
    <p class="loss">
      The server loses its vote and its key, and its allocations are replaced. The cluster will have{" "}
      {pluralize(c.Voters - 1, "voter")}.
    </p>
    <VolumesAtStake node={s.ID} permanent />
    <p>Cancel if the server is only restarting: a removed node cannot rejoin automatically.</p>
  </Action>
);

/** Shows the recovery steps for a cluster that has lost quorum. */
function QuorumRecovery() {
  const { data: v } = useQuery<RecoveryView>("v1/operator/recover", pollInterval);
  // "does not answer" is an enum value of the API.
  const unreachable = (v?.Servers ?? []).filter((s) => s.Voter && s.State === "does not answer");
  return (
    <section class="panel recovery" aria-label="Quorum recovery">
      <div class="head">
        <h2>
          <StatusIcon state="failed" /> Quorum lost
        </h2>
      </div>
      <ol>
        <li>
          <b>
            Restore{" "}
            {unreachable.length > 0
              ? unreachable.map((s) => s.Name || s.Address).join(" or ")
              : "the unreachable servers"}
            .
          </b>{" "}
          Start the agents or repair the network between the servers. No data is lost, and workloads other than
          singletons keep running in the meantime.
        </li>
        <li>
          <b>If a majority of the servers is permanently lost,</b> recover the cluster from a surviving server. First
          preview the result on that server:
          <pre class="output">sudo drover operator recover --dry-run</pre>
          {v && <RecoveryPreview view={v} />}
        </li>
      </ol>
    </section>
  );
}

function RecoveryPreview({ view: v }: { view: RecoveryView }) {
  return (
    <>
      <p>
        {v.Name} would become the only server, with its Raft log up to index {formatCount(v.LastIndex)}
        {v.InTouch > 0 && now.value > 0 && (
          <>
            {" "}
            (last contact <Ago at={v.InTouch} /> ago)
          </>
        )}
        :
      </p>
      <ul>
        {(v.Risks ?? []).map((r) => (
          <li key={r}>{r}</li>
        ))}
        {(v.Refusals ?? []).map((r) => (
          <li key={r} class="failed">
            Cannot recover now: {r}
          </li>
        ))}
      </ul>
    </>
  );
}
