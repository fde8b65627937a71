// Actions on a volume. Each states what it loses. Users who may not change the volume get no buttons.
import { useState } from "preact/hooks";
import { filterString, query, request } from "../api";
import { Action } from "../components/dialog";
import { namespaceFlag } from "../jobs/address";
import { formatDate, shellQuote } from "../format";
import { useQuery } from "../live";
import { DialogButton, useCan } from "../manage/form";
import { navigate } from "../router";
import type { NodeListItem, VolumeSnapshot, VolumeView } from "../types";
import { namespaceOf, volumePath } from "./common";
import { Restore } from "./restore";
import { VolumeSettings } from "./settings";

/** Reports whether the user is known to be allowed to change a volume. */
export const useCanChange = (v: VolumeView) => useCan("volume:write", namespaceOf(v));

const command = (verb: string, v: VolumeView, rest = "") =>
  `drover volume ${verb}${namespaceFlag(namespaceOf(v))} ${shellQuote(v.Name)} ${rest}`.trim();

/** Sends a request without the usual timeout, because it may copy the volume's data. */
const send = (v: VolumeView, method: string, tail: string, body?: unknown, values = {}) =>
  request(volumePath(v.Name, namespaceOf(v), tail, values), {
    method,
    signal: new AbortController().signal,
    ...(body === undefined ? {} : { headers: { "Content-Type": "application/json" }, body: JSON.stringify(body) }),
  });

/** Explains that an action requires an unused volume. */
function InUse({ volume }: { volume: VolumeView }) {
  const jobs = [...new Set((volume.Allocations ?? []).map((a) => a.JobID))];
  return jobs.length > 0 ? <p class="failed">The volume is in use. Stop {jobs.join(", ")} first.</p> : null;
}

const isUnused = (v: VolumeView) => !v.Allocations?.length;

export function VolumeActions({ volume: v }: { volume: VolumeView }) {
  if (!useCanChange(v) || v.Status === "deleting" || v.Type === "host") return null;
  const available = v.Status === "ready" || v.Status === "moving";
  return (
    <div class="buttons actions">
      {v.Pool && available && <TakeSnapshot volume={v} />}
      {v.Pool && available && (
        <DialogButton label="Settings" title={`Settings of ${v.Name}`}>
          <VolumeSettings volume={v} />
        </DialogButton>
      )}
      {(v.Type === "created" || v.Type === "named") && v.Status === "ready" && <Convert volume={v} />}
      {(v.Pool || v.Type === "created") && available && <Move volume={v} />}
      {v.Pool && v.Status === "unavailable" && <Failover volume={v} />}
      <Delete volume={v} />
    </div>
  );
}

export function TakeSnapshot({ volume: v }: { volume: VolumeView }) {
  const [name, setName] = useState("");
  return (
    <Action
      label="Take snapshot"
      capability="volume:write"
      namespace={namespaceOf(v)}
      title={`Take a snapshot of ${v.Name}`}
      command={command("snapshot create", v, name && shellQuote(name))}
      onOpen={() => setName("")}
      run={() => send(v, "PUT", "/snapshots", { Name: name })}
    >
      <label class="form-row">
        <span>Name (optional)</span>
        <input class="field" value={name} onInput={(e) => setName(e.currentTarget.value)} />
      </label>
      <p>Tasks keep running. The snapshot is kept until you delete it.</p>
    </Action>
  );
}

function Convert({ volume: v }: { volume: VolumeView }) {
  return (
    <Action
      label="Convert"
      title={`Convert ${v.Name} to a pool volume?`}
      command={command("convert", v)}
      run={() => send(v, "PUT", "/convert", {})}
    >
      <p>It then has snapshots, can have replicas, and follows a drain.</p>
      <p>Its allocations stop during the copy, and then start again. If the copy fails, it remains a directory.</p>
    </Action>
  );
}

function NodeSelect(p: { nodes: { ID: string; Name: string }[]; value: string; set: (id: string) => void }) {
  return (
    <label class="form-row">
      <span>To node</span>
      <select class="field" value={p.value} onChange={(e) => p.set(e.currentTarget.value)}>
        <option value="">Select a node</option>
        {p.nodes.map((n) => (
          <option key={n.ID} value={n.ID}>
            {n.Name}
          </option>
        ))}
      </select>
    </label>
  );
}

/** The most nodes that a drop-down list offers. */
const maxNodes = 100;

function Move({ volume: v }: { volume: VolumeView }) {
  const [opened, setOpened] = useState(false);
  const [to, setTo] = useState("");
  const [search, setSearch] = useState("");
  const filter = `Status == "ready" and ID != "${v.NodeID}"${search && ` and Name contains ${filterString(search)}`}`;
  const path = query("v1/nodes", { stale: true, sort: "Name", per_page: maxNodes, filter });
  const { data: nodes = [], total = 0 } = useQuery<NodeListItem[]>(opened ? path : null);
  if (v.MovingTo) {
    return (
      <Action
        label="Cancel move"
        title={`Cancel the move of ${v.Name}?`}
        command={command("move", v, `--to ${v.NodeName}`)}
        run={() => send(v, "PUT", "/move", { NodeID: v.NodeID })}
      >
        The volume stays on node {v.NodeName}. No data is lost.
      </Action>
    );
  }
  return (
    <Action
      label="Move"
      title={`Move ${v.Name} to another node`}
      ready={nodes.some((n) => n.ID === to) && (Boolean(v.Pool) || isUnused(v))}
      command={command("move", v, `--to ${nodes.find((n) => n.ID === to)?.Name ?? "…"}`)}
      onOpen={() => {
        setOpened(true);
        setTo("");
      }}
      run={() => send(v, "PUT", "/move", { NodeID: to })}
    >
      {(total > maxNodes || search) && (
        <label class="form-row">
          <span>Name contains</span>
          <input class="field" value={search} onInput={(e) => setSearch(e.currentTarget.value)} />
        </label>
      )}
      <NodeSelect nodes={nodes} value={to} set={setTo} />
      {v.Pool ? (
        <p>
          The data is copied while tasks run. They then stop for a few seconds and start on the new node. No write is
          lost.
        </p>
      ) : (
        <p>The directory is copied, and then deleted from node {v.NodeName}. No data is lost.</p>
      )}
      {!v.Pool && <InUse volume={v} />}
    </Action>
  );
}

function Failover({ volume: v }: { volume: VolumeView }) {
  const [to, setTo] = useState("");
  const [generation, setGeneration] = useState(0);
  const replicas = (v.Replication?.Members ?? []).filter((m) => m.Usable);
  const target = replicas.find((m) => m.NodeID === to);
  const others = v.Replication?.FailsOverWith?.[to] ?? [];
  return (
    <Action
      label="Fail over"
      title={`Fail ${v.Name} over to a replica?`}
      ready={Boolean(target)}
      command={command("failover", v, `--to ${target?.NodeName ?? "…"}`)}
      onOpen={() => {
        setTo(replicas.length === 1 ? replicas[0]!.NodeID : "");
        setGeneration(v.Pool!.Generation);
      }}
      run={() => send(v, "PUT", "/failover", { NodeID: to, Generation: generation })}
    >
      <NodeSelect nodes={replicas.map((m) => ({ ID: m.NodeID, Name: m.NodeName }))} value={to} set={setTo} />
      <p class="failed" role="status">
        {replicas.length === 0
          ? "No replica is ready."
          : `Replication is asynchronous. A failover loses ${target?.LossText ?? "the latest writes"}.`}
      </p>
      {others.length > 0 && <p>The volumes that are used with it fail over too: {others.join(", ")}.</p>}
      <p>
        Power node {v.NodeName} off first, unless the job is a singleton. If the node returns, it keeps the lost writes
        in a snapshot.
      </p>
    </Action>
  );
}

function Delete({ volume: v }: { volume: VolumeView }) {
  const [typed, setTyped] = useState("");
  return (
    <Action
      label="Delete"
      danger
      title={`Delete ${v.Name}?`}
      ready={typed === v.Name && isUnused(v)}
      command={command("delete", v)}
      onOpen={() => setTyped("")}
      run={() => send(v, "DELETE", "").then(() => navigate("volumes"))}
    >
      <p>
        {v.Network
          ? "Jobs can no longer mount the share. Its files stay on the server."
          : v.CanUndoDelete
            ? "Its data is kept for seven days, or until the space is needed. Until then, this brings it back:"
            : `All data of the volume${v.Pool ? ", its replicas and its snapshots" : ""} will be lost permanently.`}
      </p>
      {v.CanUndoDelete && (
        <p>
          <code>{command("adopt", v)}</code>
        </p>
      )}
      <InUse volume={v} />
      <label class="form-row">
        <span>Type the volume's name</span>
        <input class="field" value={typed} onInput={(e) => setTyped(e.currentTarget.value)} />
      </label>
    </Action>
  );
}

export function SnapshotActions({ volume: v, snapshot: s }: { volume: VolumeView; snapshot: VolumeSnapshot }) {
  const node = s.NodeIDs?.length === 1 ? s.NodeIDs[0] : undefined; // another node may have one of the same name
  return (
    <div class="buttons row-actions">
      <DialogButton label="Restore" title={`Restore ${v.Name} from ${s.Name}?`}>
        <Restore volume={v} snapshot={s} />
      </DialogButton>
      <Action
        label="Delete"
        danger
        title={`Delete snapshot ${s.Name}?`}
        command={command("snapshot delete", v, s.Name)}
        run={() => send(v, "DELETE", "/snapshots", undefined, { snapshot: s.Name, node })}
      >
        {s.Kind === "lost"
          ? "This snapshot has the only copy of the writes that a failover lost. They will be lost permanently."
          : `The state of ${formatDate(s.Time)} will be lost permanently. The volume does not change.`}
      </Action>
    </div>
  );
}
