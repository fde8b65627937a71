// Parts that the tables of the backups page share.
import { useState } from "preact/hooks";
import { type Column, Pager, pageSize, Table } from "../components/table";

/** Shows a list that the server returns whole, a page at a time. */
export function Rows<T>(p: { columns: Column<T>[]; rows: T[]; id: (row: T) => string; empty?: string }) {
  const [chosenPage, setPage] = useState(0);
  const page = chosenPage * pageSize < p.rows.length ? chosenPage : 0;
  if (p.rows.length === 0) return <p class="empty">{p.empty}</p>;

  return (
    <div class="wrapped">
      <Table columns={p.columns} rows={p.rows.slice(page * pageSize, (page + 1) * pageSize)} id={p.id} />
      <Pager page={page} total={p.rows.length} set={setPage} />
    </div>
  );
}

export const VolumeName = ({ volume: v }: { volume: { Name: string; Namespace: string } }) => (
  <>
    <b>{v.Name}</b> {v.Namespace !== "default" && <span class="tag">{v.Namespace}</span>}
  </>
);
