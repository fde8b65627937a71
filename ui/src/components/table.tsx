// Tables. For long lists the server sorts, filters and paginates, and only the rows near the viewport are rendered.
import type { ComponentChildren } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { formatCount } from "../format";
import { useQuery } from "../live";
import { getParam, setParam } from "../router";
import { ErrorPanel } from "./common";
import "./table.css";

export interface Column<T> {
  title: string;
  hideTitle?: true; // show the title to screen readers only
  cell: (row: T) => ComponentChildren;
  sortBy?: string; // server-side sort field; a leading minus makes the first click sort in descending order
  width?: string;
  class?: string; // "wide" hides the column on phones, "num" aligns it to the right
  tooltip?: (row: T) => string;
}

function Head<T>({ columns, sort }: { columns: Column<T>[]; sort?: string }) {
  const opposite = (sortBy: string) => (sortBy.startsWith("-") ? sortBy.slice(1) : `-${sortBy}`);
  return (
    <thead>
      <tr>
        {columns.map((c) => {
          const sorted = c.sortBy && (sort === c.sortBy || sort === opposite(c.sortBy));
          return (
            <th
              key={c.title}
              scope="col"
              class={c.class}
              aria-sort={sorted ? (sort!.startsWith("-") ? "descending" : "ascending") : undefined}
            >
              {c.sortBy && sort !== undefined ? (
                <button onClick={() => setParam("sort", sort === c.sortBy ? opposite(c.sortBy!) : c.sortBy!)}>
                  {c.title}
                </button>
              ) : c.hideTitle ? (
                <span class="sr">{c.title}</span>
              ) : (
                c.title
              )}
            </th>
          );
        })}
      </tr>
    </thead>
  );
}

const Widths = <T,>({ columns }: { columns: Column<T>[] }) => (
  <colgroup>
    {columns.map((c) => (
      <col key={c.title} class={c.class?.includes("wide") ? "wide" : ""} style={{ width: c.width ?? "" }} />
    ))}
  </colgroup>
);

const firstRowIndex = 2; // ARIA counts from 1, and includes the header

const Row = <T,>({ row, columns, index }: { row: T; columns: Column<T>[]; index?: number }) => (
  <tr aria-rowindex={index === undefined ? undefined : index + firstRowIndex}>
    {columns.map((c) => (
      <td key={c.title} class={c.class} title={c.tooltip?.(row)}>
        {c.cell(row)}
      </td>
    ))}
  </tr>
);

/** A table of rows that are already loaded. */
export function Table<T>({ columns, rows, id }: { columns: Column<T>[]; rows: T[]; id: (row: T) => string }) {
  return (
    <table>
      <Widths columns={columns} />
      <Head columns={columns} />
      <tbody>
        {rows.map((r) => (
          <Row key={id(r)} row={r} columns={columns} />
        ))}
      </tbody>
    </table>
  );
}

export const pageSize = 50;

export function Pager(p: { page: number; total: number; set: (page: number) => void }) {
  if (p.total <= pageSize) return null;
  const last = Math.min(p.total, (p.page + 1) * pageSize);
  return (
    <p class="summary pager">
      {formatCount(p.page * pageSize + 1)}–{formatCount(last)} of {formatCount(p.total)}
      <button class="btn" disabled={p.page === 0} onClick={() => p.set(p.page - 1)}>
        Previous
      </button>
      <button class="btn" disabled={last === p.total} onClick={() => p.set(p.page + 1)}>
        Next
      </button>
    </p>
  );
}

const batchSize = 100; // rows per request

/**
 * A virtualized table of a server-side list. The path holds the filters, and the sort order is kept in the page URL.
 * onTotal receives the number of rows, and empty replaces the table if no row matches.
 */
export function PagedTable<T>(p: {
  label: string;
  path: string; // must include a query string
  defaultSort: string; // initial sort field
  columns: Column<T>[];
  id: (row: T) => string;
  onTotal?: (total: number) => void;
  rowsOf?: (response: unknown) => T[]; // extracts the rows if the response is not a plain array
  empty: ComponentChildren;
}) {
  const sort = getParam("sort") || p.defaultSort;
  const [top, setTop] = useState(0); // index of the first of the two loaded pages
  const page = (n: number) =>
    `${p.path}&${new URLSearchParams({ sort, per_page: String(batchSize), next_token: String(n * batchSize) })}`;
  const rowsOf = p.rowsOf ?? ((x) => x as T[]);
  const firstPage = useQuery<unknown>(page(top));
  const last = useRef(firstPage);
  // Keep showing the previous rows while a new sort order or filter loads.
  if (firstPage.data || firstPage.error) last.current = firstPage;
  const first = !firstPage.data && top === 0 ? last.current : firstPage;
  const total = first.total ?? last.current.total ?? 0;
  const secondPage = useQuery<unknown>(total > (top + 1) * batchSize ? page(top + 1) : null);
  const body = useRef<HTMLTableSectionElement>(null);
  const pages = Math.ceil(total / batchSize);
  useEffect(() => {
    const onScroll = () => {
      const b = body.current;
      if (!b) return;
      const above = rowsAbove(b);
      setTop(Math.max(0, Math.min(pages - 2, Math.floor((above - batchSize / 4) / batchSize))));
    };
    onScroll();
    // The page scrolls, or <main> on phones.
    document.addEventListener("scroll", onScroll, { capture: true, passive: true });
    return () => document.removeEventListener("scroll", onScroll, { capture: true });
  }, [pages]);
  useEffect(() => {
    if (first.data) p.onTotal?.(total);
  }, [first.data, total]);
  if (!first.data && last.current.error) return <ErrorPanel error={last.current.error} />;
  if (!first.data && !last.current.data) return null;
  if (total === 0)
    return (
      <section class="panel" aria-label={p.label}>
        {p.empty}
      </section>
    );
  const rendered = [first, secondPage].flatMap((v, i) => {
    const rowCount = Math.max(0, Math.min(batchSize, total - (top + i) * batchSize));
    return v.data ? (
      rowsOf(v.data).map((r, k) => <Row key={p.id(r)} row={r} columns={p.columns} index={(top + i) * batchSize + k} />)
    ) : (
      <Spacer key={i} rows={rowCount} body={body} />
    );
  });
  return (
    <section class="panel" aria-label={p.label}>
      <table aria-rowcount={total + 1}>
        <Widths columns={p.columns} />
        <Head columns={p.columns} sort={sort} />
        <tbody ref={body}>
          <Spacer key="before" rows={top * batchSize} body={body} />
          {rendered}
          <Spacer key="after" rows={Math.max(0, total - (top + 2) * batchSize)} body={body} />
        </tbody>
      </table>
    </section>
  );
}

const rowHeights = new WeakMap<HTMLElement, number>();

/** Returns the height that stands for a row that is not rendered. It is measured once, so that spacers are stable. */
function rowHeight(body: HTMLElement | null): number {
  if (!body) return 40;
  const rows = rowHeights.has(body) ? [] : [...body.querySelectorAll<HTMLElement>("tr:not(.gap)")];
  if (rows.length > 0) rowHeights.set(body, rows.reduce((sum, r) => sum + r.offsetHeight, 0) / rows.length);
  return rowHeights.get(body) || 40;
}

/** Returns the number of rows above the viewport. Rendered rows differ in height, because their text wraps. */
function rowsAbove(body: HTMLTableSectionElement): number {
  let index = 0;
  for (const row of body.rows) {
    const { top, bottom } = row.getBoundingClientRect();
    const count = Number(row.dataset["rows"] ?? 1);
    if (bottom > 0) return index + (count * Math.max(0, -top)) / (bottom - top);
    index += count;
  }
  return index;
}

/** A spacer with the height of the rows that are not rendered. */
function Spacer({ rows, body }: { rows: number; body: { current: HTMLElement | null } }) {
  if (rows === 0) return null;
  return (
    <tr class="gap" aria-hidden="true" data-rows={rows}>
      <td style={{ height: `${rows * rowHeight(body.current)}px` }} />
    </tr>
  );
}
