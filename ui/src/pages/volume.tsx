// The page of a volume of any type.
import { Ago, ErrorPanel, Panel, Summary } from "../components/common";
import { Status, type State } from "../components/icons";
import { type Column, Table } from "../components/table";
import { capitalize, formatDate, formatDuration } from "../format";
import { useQuery } from "../live";
import { Properties } from "../manage/list";
import { allocURL, jobURL, nodeURL, parseNamespacedID } from "../router";
import type { CSIClaim, VolumeMember, VolumeUser, VolumeView } from "../types";
import { VolumeActions } from "../volumes/actions";
import { formatCapacity, formatType, formatUsed, primaryOf, volumePath, VolumeStatus } from "../volumes/common";
import { SnapshotList } from "../volumes/snapshots";

/** The possible loss grows without any event, so the page polls more often than others. */
const pollInterval = 2_000;

/** The id has the same form as a job's, "data@default". */
export function VolumePage({ id }: { id: string }) {
  const { name, namespace } = parseNamespacedID(id);
  const { data: v, error } = useQuery<VolumeView>(volumePath(name, namespace), pollInterval);
  if (!v) return error ? <ErrorPanel error={error} /> : null;
  return (
    <>
      <ul class="crumbs">
        <li>
          <a href="volumes">Volumes</a>
        </li>
        <li>{namespace}</li>
      </ul>
      <div class="title long">
        <h1>{v.Name}</h1>
        <p>
          <VolumeStatus volume={v} />
        </p>
        <VolumeActions volume={v} />
      </div>
      <div class="cols">
        <div class="stack wrapped">
          {error && <ErrorPanel error={error} />}
          {v.Problem && (
            <Panel title="Problem">
              <Summary state="failed">{capitalize(v.Problem)}</Summary>
            </Panel>
          )}
          {v.Pool && <Replication volume={v} />}
          {v.CSI && <Claims claims={[...(v.CSI.Claims ?? []), ...(v.CSI.Abandoned ?? [])]} />}
          <Users users={v.Allocations ?? []} />
          {v.Pool?.Created && v.Status !== "deleting" && (
            <Panel title="Snapshots">
              <SnapshotList volume={v} />
            </Panel>
          )}
        </div>
        <Details volume={v} />
      </div>
    </>
  );
}

function memberState(m: VolumeMember): State {
  if (m.Status === "ready") return "running";
  if (m.Cause === "node_down") return "lost";
  return m.Cause === "data_fault" ? "failed" : "pending";
}

const memberColumns: Column<VolumeMember>[] = [
  {
    title: "Node",
    cell: (m) => (
      <a class="name" href={nodeURL(m.NodeID)}>
        {m.NodeName}
      </a>
    ),
  },
  { title: "Role", width: "96px", cell: (m) => m.Role },
  { title: "Status", tooltip: (m) => m.Status, cell: (m) => <Status state={memberState(m)}>{m.Status}</Status> },
  { title: "Loss on failover", class: "wide", tooltip: (m) => m.LossText ?? "", cell: (m) => m.LossText },
];

function Replication({ volume: v }: { volume: VolumeView }) {
  const r = v.Replication!;
  const { Policy: policy, LastFailover: failover, LastMove: move } = v.Pool!;
  const node = (id: string) => r.NodeNames?.[id] ?? id;
  const interval = formatDuration((policy.ReplicationInterval ?? 10e9) / 1e6);
  return (
    <Panel title="Replication" note={policy.Replicas ? `asynchronous, every ${interval}` : "no replicas"}>
      <Table columns={memberColumns} rows={r.Members ?? []} id={(m) => m.NodeID} />
      {r.LossText && (
        <Summary state={r.Loss?.Replica ? "complete" : "blocked"}>
          Possible loss if node {v.NodeName} does not {v.Status === "unavailable" ? "return" : "survive"}:{" "}
          <b>{r.LossText}</b>. Failover: {r.FailoverText}.
        </Summary>
      )}
      {failover && (
        <Summary state="blocked">
          Failed over from {node(failover.From)} to {node(failover.To)} <Ago at={failover.Time} /> ago.{" "}
          {failover.LostFrom
            ? `At most ${Math.ceil(Math.max(0, (failover.LostUntil ?? 0) - failover.LostFrom) / 1e9)} s of writes ` +
              `were lost: those after ${formatDate(failover.LostFrom)}.`
            : "An unknown amount of writes was lost."}
        </Summary>
      )}
      {move && (
        <Summary state={move.Problem ? "failed" : "complete"}>
          The last move, from {node(move.From)} to {node(move.To)}, ended <Ago at={move.Ended ?? 0} /> ago
          {move.Problem ? ` without completing: ${move.Problem}` : ""}.
        </Summary>
      )}
    </Panel>
  );
}

const claimColumns: Column<CSIClaim>[] = [
  { title: "Node", cell: (c) => <a href={nodeURL(c.NodeID)}>{c.NodeName}</a> },
  {
    title: "State",
    tooltip: (c) => c.Problem ?? "",
    cell: (c) => (
      <Status state={c.Problem ? "failed" : c.State === "attached" ? "running" : "pending"}>
        {c.Problem ? `${c.State}: ${c.Problem}` : c.State}
      </Status>
    ),
  },
  { title: "Access mode", class: "wide", cell: (c) => c.AccessMode },
];

function Claims({ claims }: { claims: CSIClaim[] }) {
  return (
    <Panel title="Claims">
      {claims.length > 0 ? (
        <Table columns={claimColumns} rows={claims} id={(c) => c.NodeID + c.State} />
      ) : (
        <p class="empty">The volume is not attached to any node.</p>
      )}
    </Panel>
  );
}

const userColumns: Column<VolumeUser>[] = [
  {
    title: "Allocation",
    cell: (a) => (
      <a class="name" href={allocURL(a.ID)}>
        {a.Name}
      </a>
    ),
  },
  { title: "Job", class: "wide", cell: (a) => <a href={jobURL(a.JobID, a.Namespace)}>{a.JobID}</a> },
  { title: "Status", cell: (a) => <Status state={(a.ClientStatus ?? "unknown") as State} /> },
];

function Users({ users }: { users: VolumeUser[] }) {
  return (
    <Panel title="Allocations">
      {users.length > 0 ? (
        <Table columns={userColumns} rows={users} id={(a) => a.ID} />
      ) : (
        <p class="empty">No allocation uses this volume.</p>
      )}
    </Panel>
  );
}

function Details({ volume: v }: { volume: VolumeView }) {
  const schedules = (v.Schedules ?? []).map(
    (s) => `${s.Cron ? `${s.Cron} UTC` : `every ${formatDuration((s.Every ?? 0) / 1e6)}`}, keep ${s.Keep}`,
  );
  if (v.Pool?.Policy.NoUpdateSnapshots) schedules.push("none before updates");
  const properties: [string, string | undefined][] = [
    ["Type", formatType(v)],
    [v.Pool ? "Primary node" : "Node", v.NodeName ?? v.NodeNames?.join(", ")],
    ["Path", v.Pool ? "" : v.Path],
    ["Source", v.Network?.Source],
    ["Plugin", v.CSI?.PluginID],
    ["External ID", v.CSI?.ExternalID],
    ["Capacity", v.Pool?.Grows ? `${formatCapacity(v)}, grows as it fills` : formatCapacity(v) || "not enforced"],
    ["Used", formatUsed(v) + (primaryOf(v)?.Status.Full ? " (full)" : "")],
    ["Snapshots", schedules.join("; ")],
    ["Access modes", v.AccessModes?.join(", ")],
    ["Shared with", v.SharedWith?.join(", ")],
  ];
  return (
    <Panel title="Volume">
      <Properties rows={properties} />
    </Panel>
  );
}
