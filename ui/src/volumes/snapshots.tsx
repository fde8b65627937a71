// The snapshots of a pool volume.
import type { ComponentChildren } from "preact";
import { Ago, Summary } from "../components/common";
import { type Column, Table } from "../components/table";
import { formatBytes } from "../format";
import { useQuery } from "../live";
import type { VolumeSnapshot, VolumeSnapshots, VolumeView } from "../types";
import { SnapshotActions, useCanChange } from "./actions";
import { namespaceOf, volumePath } from "./common";

/** Listing snapshots contacts every node of the volume. */
const minSnapshotInterval = 2_000;

const nodesOf = (s: VolumeSnapshot) => (s.NodeNames ?? []).join(", ");

type Describe = (s: VolumeSnapshot) => ComponentChildren;

const snapshotColumns = (describe: Describe): Column<VolumeSnapshot>[] => [
  {
    title: "Snapshot",
    cell: (s) => (
      <>
        <span class="mono">{s.Name}</span>
        <small class="narrow">
          {describe(s)}, <Ago at={s.Time} /> ago
        </small>
      </>
    ),
  },
  { title: "Kind", class: "wide", width: "24%", cell: describe },
  { title: "Nodes", class: "wide", width: "140px", tooltip: nodesOf, cell: nodesOf },
  { title: "Size", class: "wide num", width: "90px", cell: (s) => formatBytes(s.UsedBytes) },
  { title: "Age", class: "wide num", width: "84px", cell: (s) => <Ago at={s.Time} /> },
];

export function SnapshotList({ volume: v, describe = (s) => s.Kind }: { volume: VolumeView; describe?: Describe }) {
  const path = volumePath(v.Name, namespaceOf(v), "/snapshots");
  const { data, error } = useQuery<VolumeSnapshots>(path, undefined, minSnapshotInterval);
  const actions: Column<VolumeSnapshot> = {
    title: "Actions",
    hideTitle: true,
    width: "212px",
    cell: (s) => <SnapshotActions volume={v} snapshot={s} />,
  };
  const columns = [...snapshotColumns(describe), ...(useCanChange(v) ? [actions] : [])];
  const snapshots = data?.Snapshots ?? [];
  return (
    <>
      {snapshots.length > 0 && <Table columns={columns} rows={snapshots} id={(s) => s.ID + s.Name} />}
      {data && snapshots.length === 0 && <p class="empty">No snapshots.</p>}
      {(error ? [error.message] : (data?.Warnings ?? [])).map((warning) => (
        <Summary key={warning} state="blocked">
          The list may be incomplete: {warning}.
        </Summary>
      ))}
    </>
  );
}
