// Lists variables by path. The UI never requests their values.
import { useState } from "preact/hooks";
import { query } from "../api";
import { namespace } from "../overview";
import { type Column, PagedTable } from "../components/table";
import { getParam, setParam } from "../router";
import type { VariableMetadata } from "../types";
import { formatAge, pluralize, formatDate } from "../format";

const columns: Column<VariableMetadata>[] = [
  { title: "Path", sortBy: "Path", class: "mono", tooltip: (v) => v.Path, cell: (v) => v.Path },
  { title: "Namespace", sortBy: "Namespace", class: "wide", width: "20%", cell: (v) => v.Namespace },
  { title: "Version", class: "num", width: "88px", cell: (v) => v.Version },
  {
    title: "Updated",
    sortBy: "-ModifyTime",
    class: "num",
    width: "104px",
    tooltip: (v) => formatDate(v.ModifyTime),
    cell: (v) => formatAge(v.ModifyTime),
  },
];

export function VariablesPage() {
  const [total, setTotal] = useState<number>();
  const search = getParam("search");
  const filter = search && `Path contains ${JSON.stringify(search)}`;
  return (
    <>
      <div class="title">
        <h1>Variables</h1>
        {!!total && (
          <p>
            {pluralize(total, "variable")}. Use <code class="mono">drover var get</code> to read their values.
          </p>
        )}
      </div>
      <div class="toolbar">
        <input
          class="field"
          type="search"
          placeholder="Path"
          aria-label="Search variables by path"
          value={search}
          onInput={(e) => setParam("search", e.currentTarget.value)}
        />
      </div>
      <PagedTable<VariableMetadata>
        label="Variables"
        defaultSort="Path"
        columns={columns}
        onTotal={setTotal}
        id={(v) => `${v.Namespace}/${v.Path}`}
        path={query("v1/vars", { stale: true, namespace: namespace.value, filter })}
        empty={
          <div class="empty">
            <b>{filter ? "No matching variables" : "No variables yet"}</b>
            Create a variable with <code class="mono">drover var put app/db password=@file</code>
          </div>
        }
      />
    </>
  );
}
