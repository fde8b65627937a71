import "../nodes/nodes.css";
import { useView } from "../live";
import { type Grouping, groupings, type Herd, jobAt } from "../nodes/topology";
import { type Ask, askHere, roomCommand, roomWords, useRoom } from "../nodes/capacity";
import { NodeTable } from "../nodes/table";
import { Trouble } from "../components/common";
import { later } from "../components/lazy";
import { asked, keep } from "../router";
import type { Room } from "../types";
import { count, counted, size } from "../format";

const NodeMap = later(async () => (await import("../nodes/map")).NodeMap);

export function NodesPage() {
  const { data: t, error } = useView<Herd>("v1/topology?stale");
  const ask = askHere();
  const found = useRoom(ask, t?.Index ?? 0);
  if (!t) return error ? <Trouble error={error} /> : null;
  const by = groupings.find((g) => g === asked("by")) ?? "datacenter";
  const job = jobAt(t, asked("job"));
  const table = asked("view") === "table";
  return (
    <>
      <div class="title">
        <h1>Nodes</h1>
        <p role="status">
          {found.error ? `${found.error.message}. ${found.error.next}` : ask ? found.room && roomWords(ask, found.room) :
            job >= 0 ? jobWords(t, job) : herdWords(t)}
        </p>
      </div>
      <Tools t={t} by={by} table={table} />
      {ask && found.room && <Advice ask={ask} room={found.room} />}
      {t.Nodes.ID.length === 0 ? (
        <div class="panel empty"><b>There are no nodes</b>drover invite prints the line that joins one.</div>
      ) : table ? <NodeTable room={found.room ?? null} /> : <NodeMap topology={t} by={by} job={job} room={found.room ?? null} />}
    </>
  );
}

/** How the nodes stand, and the largest free piece. */
function herdWords(t: Herd): string {
  const stands = t.Nodes.State.map((s) => t.Words[s]!);
  const many = (word: string, words: string) => {
    const n = stands.filter((s) => s === word).length;
    return n > 0 ? `, ${count(n)} ${words}` : "";
  };
  const ready = stands.filter((s) => s === "ready").length;
  const largest = t.Nodes.FreeMB.reduce((most, free, i) => (stands[i] === "ready" ? Math.max(most, free) : most), 0);
  return `${count(ready)} ready${many("down", "down")}${many("disconnected", "silent")}${many("draining", "draining")}` +
    `${many("ineligible", "paused")}; ${counted(t.Allocs.Job.length, "allocation")}. The largest free piece is ${size(largest)}.`;
}

function jobWords(t: Herd, job: number): string {
  let i = 0;
  let allocs = 0;
  let nodes = 0;
  const places = new Set<number>();
  t.Nodes.Allocs.forEach((n, at) => {
    const before = allocs;
    for (const end = i + n; i < end; i++) allocs += Number(t.Allocs.Job[i] === job);
    if (allocs === before) return;
    nodes++;
    places.add(t.Nodes.Datacenter[at]!);
  });
  return `${t.Jobs[job]!.ID} has ${counted(allocs, "allocation")} on ${count(nodes)} of ${counted(t.Nodes.ID.length, "node")}, ` +
    `in ${counted(places.size, "datacenter")}.`;
}

const mostNames = 200;

function Tools({ t, by, table }: { t: Herd; by: Grouping; table: boolean }) {
  const typed = asked("job");
  const names = t.Jobs.map((j) => (j.Namespace === "default" ? j.ID : `${j.ID}@${j.Namespace}`))
    .filter((name) => t.Jobs.length <= mostNames || name.startsWith(typed)).slice(0, mostNames).sort();
  const number = (name: string, label: string, step: number, none = "any") => (
    <input class="field" type="number" min="0" step={step} placeholder={none} aria-label={label} value={asked(name)}
      onInput={(e) => keep(name, e.currentTarget.value)} />
  );
  return (
    <div class="tools">
      {!table && (
        <label class="ask">
          Show job
          <input class="field job" list="jobs-here" placeholder="all" value={typed} onInput={(e) => keep("job", e.currentTarget.value)} />
          <datalist id="jobs-here">{names.map((name) => <option key={name} value={name} />)}</datalist>
        </label>
      )}
      <div class="ask" role="group" aria-label="Find room for">
        Find room for {number("need", "Memory in MiB", 256)} MiB
        <span class="ask wide">{number("cpu", "CPU in MHz", 100)} MHz × {number("count", "Allocations", 1, "1")}</span>
      </div>
      {!table && (
        <label class="ask">
          Group by
          <select class="field" value={by} onChange={(e) => keep("by", e.currentTarget.value)}>
            {groupings.map((g) => <option key={g}>{g}</option>)}
          </select>
        </label>
      )}
      <div class="seg" role="group" aria-label="View">
        <button aria-pressed={!table} onClick={() => keep("view", "")}>Map</button>
        <button aria-pressed={table} onClick={() => keep("view", "table")}>Table</button>
      </div>
    </div>
  );
}

/** What would make room, where there is too little. */
function Advice({ ask, room }: { ask: Ask; room: Room }) {
  if (room.Fit >= room.Count || !room.Suggestions?.length) return null;
  return (
    <ul class="advice">
      {room.Suggestions.slice(0, 3).map((s) => (
        <li key={s.Change}>{s.Change[0]!.toUpperCase() + s.Change.slice(1)}: {counted(s.Nodes, "node")} would have room for one more.</li>
      ))}
      <li>On the command line: <code class="mono">{roomCommand(ask)}</code></li>
    </ul>
  );
}
