// The node table, which the server sorts, filters and paginates, and the table of capacity search results.
import { filterString, query } from "../api";
import { Status } from "../components/icons";
import { type Column, PagedTable, Table } from "../components/table";
import { getParam, setParam, nodeURL } from "../router";
import type { NodeListItem, Room, RoomOn } from "../types";
import { formatCount, formatMiB, formatMHz } from "../format";
import { statusOfNode } from "./status";
import { UsageMeter, UsagePoller } from "./usage";

const maxCapacityRows = 100;

const columns: Column<NodeListItem>[] = [
  {
    title: "Node",
    sortBy: "Name",
    tooltip: (n) => n.Name,
    cell: (n) => (
      <a class="name" href={nodeURL(n.ID)}>
        {n.Name}
      </a>
    ),
  },
  {
    title: "Status",
    sortBy: "Status",
    cell: (n) => {
      const { state, label } = statusOfNode(n);
      return <Status state={state}>{label}</Status>;
    },
  },
  { title: "Datacenter", sortBy: "Datacenter", class: "wide", cell: (n) => n.Datacenter },
  { title: "Node pool", sortBy: "NodePool", class: "wide", cell: (n) => n.NodePool },
  { title: "Memory in use", cell: (n) => <UsageMeter node={n.ID} resource="memory" /> },
  { title: "CPU in use", class: "wide", cell: (n) => <UsageMeter node={n.ID} resource="cpu" /> },
  { title: "Free memory", sortBy: "-FreeMB", class: "wide num", cell: (n) => formatMiB(n.FreeMB) },
  { title: "Free CPU", sortBy: "-FreeCPU", class: "wide num", cell: (n) => formatMHz(n.FreeCPU) },
  { title: "Allocations", sortBy: "-Allocs", class: "wide num", cell: (n) => formatCount(n.Allocs) },
];

const capacityColumns: Column<RoomOn>[] = [
  {
    title: "Node",
    cell: (n) => (
      <a class="name" href={nodeURL(n.NodeID)}>
        {n.NodeName}
      </a>
    ),
  },
  { title: "Allocations that fit", class: "num", cell: (n) => formatCount(n.Fit) },
  { title: "Limited by", cell: (n) => n.LimitedBy },
];

export function NodeTable({ capacity }: { capacity: Room | null }) {
  if (capacity) return <CapacityTable nodes={capacity.Nodes ?? []} />;
  const search = getParam("search");
  const filter = search && ["Name", "ID", "Address"].map((f) => `${f} contains ${filterString(search)}`).join(" or ");
  return (
    <>
      <div class="toolbar">
        <input
          class="field"
          type="search"
          placeholder="Name, ID or address"
          aria-label="Search nodes by name"
          value={search}
          onInput={(e) => setParam("search", e.currentTarget.value)}
        />
      </div>
      <UsagePoller />
      <PagedTable<NodeListItem>
        label="Nodes"
        defaultSort="Name"
        columns={columns}
        id={(n) => n.ID}
        path={query("v1/nodes", { stale: true, filter })}
        empty={
          <div class="empty">
            <b>No matching nodes</b>
          </div>
        }
      />
    </>
  );
}

function CapacityTable({ nodes }: { nodes: RoomOn[] }) {
  if (nodes.length === 0) return null;
  return (
    <section class="panel" aria-label="Nodes with capacity">
      <Table columns={capacityColumns} rows={nodes.slice(0, maxCapacityRows)} id={(n) => n.NodeID} />
      {nodes.length > maxCapacityRows && (
        <p class="summary">
          Showing the {maxCapacityRows} of {formatCount(nodes.length)} nodes with the most capacity.
        </p>
      )}
    </section>
  );
}
