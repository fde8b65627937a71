// The nodes as a table, which the server sorts, filters and pages; or those with the room that was looked for.
import { query } from "../api";
import { Status } from "../components/icons";
import { type Column, LongTable, Table } from "../components/table";
import { asked, keep, toNode } from "../router";
import type { NodeListItem, Room, RoomOn } from "../types";
import { count, size, speed } from "../format";
import { nodeState } from "./status";

const mostRoomy = 100;

const columns: Column<NodeListItem>[] = [
  { title: "Node", by: "Name", hint: (n) => n.Name, cell: (n) => <a class="name" href={toNode(n.ID)}>{n.Name}</a> },
  {
    title: "State", by: "Status",
    cell: (n) => {
      const { state, words } = nodeState(n);
      return <Status state={state}>{words}</Status>;
    },
  },
  { title: "Datacenter", by: "Datacenter", class: "wide", cell: (n) => n.Datacenter },
  { title: "Pool", by: "NodePool", class: "wide", cell: (n) => n.NodePool },
  { title: "Memory free", by: "-FreeMB", class: "num", cell: (n) => size(n.FreeMB) },
  { title: "CPU free", by: "-FreeCPU", class: "wide num", cell: (n) => speed(n.FreeCPU) },
  { title: "Allocations", by: "-Allocs", class: "wide num", cell: (n) => count(n.Allocs) },
];

const roomy: Column<RoomOn>[] = [
  { title: "Node", cell: (n) => <a class="name" href={toNode(n.NodeID)}>{n.NodeName}</a> },
  { title: "So many fit", class: "num", cell: (n) => count(n.Fit) },
  { title: "Ends first", cell: (n) => n.LimitedBy },
];

export function NodeTable({ room }: { room: Room | null }) {
  if (room) return <Roomy nodes={room.Nodes ?? []} />;
  const search = asked("search");
  const filter = search && `Name contains ${JSON.stringify(search)}`;
  return (
    <>
      <div class="tools">
        <input class="field" type="search" placeholder="Name" aria-label="Search nodes by name" value={search}
          onInput={(e) => keep("search", e.currentTarget.value)} />
      </div>
      <LongTable<NodeListItem> label="Nodes" start="Name" columns={columns} id={(n) => n.ID}
        path={query("v1/nodes", { stale: true, filter })} empty={<div class="empty"><b>No node is called that</b></div>} />
    </>
  );
}

function Roomy({ nodes }: { nodes: RoomOn[] }) {
  if (nodes.length === 0) return null;
  return (
    <section class="panel" aria-label="Nodes with room">
      <Table columns={roomy} rows={nodes.slice(0, mostRoomy)} id={(n) => n.NodeID} />
      {nodes.length > mostRoomy && <p class="say">The {mostRoomy} with the most room of {count(nodes.length)}.</p>}
    </section>
  );
}
