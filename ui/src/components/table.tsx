// Tables of lists that the server sorts, filters and cuts: however long one is, only the rows on screen and some around
// them are here.
import type { ComponentChildren } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { useView } from "../live";
import { asked, keep } from "../router";
import { Trouble } from "./common";
import "./table.css";

export interface Column<T> {
  title: string;
  quiet?: true; // the title is for screen readers only
  cell: (row: T) => ComponentChildren;
  by?: string; // field that the server sorts by; with a minus the greatest is first at the first click
  width?: string;
  class?: string; // "wide" is left out on phones, "num" stands at the right
  hint?: (row: T) => string;
}

function Head<T>({ columns, sort }: { columns: Column<T>[]; sort?: string }) {
  const opposite = (by: string) => (by.startsWith("-") ? by.slice(1) : `-${by}`);
  return (
    <thead>
      <tr>
        {columns.map((c) => {
          const now = c.by && (sort === c.by || sort === opposite(c.by));
          return (
            <th key={c.title} scope="col" class={c.class}
              aria-sort={now ? (sort!.startsWith("-") ? "descending" : "ascending") : undefined}>
              {c.by && sort !== undefined ? (
                <button onClick={() => keep("sort", sort === c.by ? opposite(c.by!) : c.by!)}>{c.title}</button>
              ) : c.quiet ? <span class="sr">{c.title}</span> : c.title}
            </th>
          );
        })}
      </tr>
    </thead>
  );
}

const Widths = <T,>({ columns }: { columns: Column<T>[] }) => (
  <colgroup>
    {columns.map((c) => <col key={c.title} class={c.class?.includes("wide") ? "wide" : ""} style={{ width: c.width ?? "" }} />)}
  </colgroup>
);

const Row = <T,>({ row, columns }: { row: T; columns: Column<T>[] }) => (
  <tr>{columns.map((c) => <td key={c.title} class={c.class} title={c.hint?.(row)}>{c.cell(row)}</td>)}</tr>
);

/** A table of rows that are all here. */
export function Table<T>({ columns, rows, id }: { columns: Column<T>[]; rows: T[]; id: (row: T) => string }) {
  return (
    <table>
      <Widths columns={columns} />
      <Head columns={columns} />
      <tbody>{rows.map((r) => <Row key={id(r)} row={r} columns={columns} />)}</tbody>
    </table>
  );
}

const size = 100; // rows of a page

/**
 * A table of a list on the server. path has the filters; the order is kept in the page's address. found hears how
 * many there are, and empty takes the place of the table when nothing matches.
 */
export function LongTable<T>(p: {
  label: string;
  path: string; // with a query
  start: string; // what it is sorted by at first
  columns: Column<T>[];
  id: (row: T) => string;
  found?: (total: number) => void;
  rowsOf?: (answer: unknown) => T[]; // where the answer is no plain list
  empty: ComponentChildren;
}) {
  const sort = asked("sort") || p.start;
  const [top, setTop] = useState(0); // the first page of the two that are here
  const page = (n: number) =>
    `${p.path}&${new URLSearchParams({ sort, per_page: String(size), next_token: String(n * size) })}`;
  const rowsOf = p.rowsOf ?? ((x) => x as T[]);
  const one = useView<unknown>(page(top));
  const last = useRef(one);
  // While another order or filter is read, what was there before stays.
  if (one.data || one.error) last.current = one;
  const first = one.data ? one : top === 0 ? last.current : one;
  const total = first.total ?? last.current.total ?? 0;
  const two = useView<unknown>(total > (top + 1) * size ? page(top + 1) : null);
  const body = useRef<HTMLTableSectionElement>(null);
  const pages = Math.ceil(total / size);
  useEffect(() => {
    const look = () => {
      const b = body.current;
      if (!b) return;
      const above = -b.getBoundingClientRect().top / rowHeight(b);
      setTop(Math.max(0, Math.min(pages - 2, Math.floor((above - size / 4) / size))));
    };
    look();
    document.addEventListener("scroll", look, { capture: true, passive: true }); // of the page, or on phones of <main>
    return () => document.removeEventListener("scroll", look, { capture: true });
  }, [pages]);
  useEffect(() => {
    if (first.data) p.found?.(total);
  }, [first.data, total]);
  if (!first.data && last.current.error) return <Trouble error={last.current.error} />;
  if (!first.data && !last.current.data) return null;
  if (total === 0) return <section class="panel" aria-label={p.label}>{p.empty}</section>;
  const here = [first, two].flatMap((v, i) => {
    const want = Math.max(0, Math.min(size, total - (top + i) * size));
    return v.data ? rowsOf(v.data).map((r) => <Row key={p.id(r)} row={r} columns={p.columns} />) : <Gap key={i} rows={want} of={body} />;
  });
  return (
    <section class="panel" aria-label={p.label}>
      <table aria-rowcount={total + 1}>
        <Widths columns={p.columns} />
        <Head columns={p.columns} sort={sort} />
        <tbody ref={body}>
          <Gap key="before" rows={top * size} of={body} />
          {here}
          <Gap key="after" rows={Math.max(0, total - (top + 2) * size)} of={body} />
        </tbody>
      </table>
    </section>
  );
}

const rowHeight = (body: HTMLElement | null) => body?.querySelector<HTMLElement>("tr:not(.gap)")?.offsetHeight || 40;

/** The room of rows that are not here. */
function Gap({ rows, of }: { rows: number; of: { current: HTMLElement | null } }) {
  if (rows === 0) return null;
  return <tr class="gap" aria-hidden="true"><td style={{ height: `${rows * rowHeight(of.current)}px` }} /></tr>;
}
