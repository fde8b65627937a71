// Lists whose rows wrap, so that nothing is cut off. The server filters and sorts them, and they show a page at a time.
import "./manage.css";
import { type ComponentChildren, Fragment } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { filterString } from "../api";
import { type Column, Pager, pageSize, Table } from "../components/table";
import { formatDate, formatDuration } from "../format";
import { now, useQuery } from "../live";
import { getParam, setParam } from "../router";
import { ErrorLine } from "./form";

/** The rows of a list route. The path must have a query string with a sort order. */
export function List<T>(p: { path: string; columns: Column<T>[]; id: (row: T) => string; empty: ComponentChildren }) {
  const [page, setPage] = useState(0);
  useEffect(() => setPage(0), [p.path]);
  const result = useQuery<T[]>(`${p.path}&per_page=${pageSize}&next_token=${page * pageSize}`);
  const shown = useRef(result); // the previous rows stay while the next ones load
  if (result.data || result.error) shown.current = result;
  const { data, error, total = 0 } = shown.current;
  useEffect(() => {
    if (page > 0 && result.data?.length === 0) setPage(page - 1); // the last row of the page was deleted
  }, [result.data]);
  return (
    <div class="wrapped">
      {data && (total > 0 ? <Table columns={p.columns} rows={data} id={p.id} /> : <div class="empty">{p.empty}</div>)}
      {!data && error && (
        <div class="empty">
          <ErrorLine error={error} />
        </div>
      )}
      <Pager page={page} total={total} set={setPage} />
    </div>
  );
}

/** A search field whose text is kept in the page's URL. */
export function Search({ label, param = "search" }: { label: string; param?: string }) {
  return (
    <input
      class="field"
      type="search"
      placeholder={label}
      aria-label={label}
      value={getParam(param)}
      onInput={(e) => setParam(param, e.currentTarget.value)}
    />
  );
}

/** Returns a filter expression for the text of the search field, or "" if it is empty. */
export const searchFilter = (...fields: string[]) =>
  getParam("search") && fields.map((f) => `${f} contains ${filterString(getParam("search"))}`).join(" or ");

/** A list of names and values. It omits the empty values. */
export function Properties({ rows }: { rows: [string, ComponentChildren][] }) {
  return (
    <dl class="properties">
      {rows.map(([name, value]) =>
        value ? (
          <Fragment key={name}>
            <dt>{name}</dt>
            <dd>{value}</dd>
          </Fragment>
        ) : null,
      )}
    </dl>
  );
}

/** Shows the time until an API timestamp. */
export function Until({ at }: { at: number }) {
  const left = at / 1e6 - now.value;
  return (
    <time dateTime={new Date(at / 1e6).toISOString()} title={formatDate(at)}>
      {left > 0 ? `in ${formatDuration(left)}` : `${formatDuration(-left)} ago`}
    </time>
  );
}

/** The column for the buttons of a row. */
export const actionColumn = <T,>(width: string, buttons: (row: T) => ComponentChildren): Column<T> => ({
  title: "Actions",
  hideTitle: true,
  width,
  cell: (row) => <div class="buttons row-actions">{buttons(row)}</div>,
});
