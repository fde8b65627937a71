// Variables by name. No page ever asks for a value.
import { useState } from "preact/hooks";
import { query } from "../api";
import { namespace } from "../overview";
import { type Column, LongTable } from "../components/table";
import { asked, keep } from "../router";
import type { VariableMetadata } from "../types";
import { ago, counted, date } from "../format";

const columns: Column<VariableMetadata>[] = [
  { title: "Path", by: "Path", class: "mono", hint: (v) => v.Path, cell: (v) => v.Path },
  { title: "Namespace", by: "Namespace", class: "wide", width: "20%", cell: (v) => v.Namespace },
  { title: "Version", class: "num", width: "88px", cell: (v) => v.Version },
  {
    title: "Changed", by: "-ModifyTime", class: "num", width: "104px",
    hint: (v) => date(v.ModifyTime), cell: (v) => ago(v.ModifyTime),
  },
];

export function VariablesPage() {
  const [total, found] = useState<number>();
  const search = asked("search");
  const filter = search && `Path contains ${JSON.stringify(search)}`;
  return (
    <>
      <div class="title">
        <h1>Variables</h1>
        {!!total && <p>{counted(total, "variable")}. <code class="mono">drover var get</code> shows values.</p>}
      </div>
      <div class="tools">
        <input class="field" type="search" placeholder="Path" aria-label="Search variables by path" value={search}
          onInput={(e) => keep("search", e.currentTarget.value)} />
      </div>
      <LongTable<VariableMetadata> label="Variables" start="Path" columns={columns} found={found}
        id={(v) => `${v.Namespace}/${v.Path}`}
        path={query("v1/vars", { stale: true, namespace: namespace.value, filter })}
        empty={
          <div class="empty">
            <b>{filter ? "No variable is like that" : "There are no variables yet"}</b>
            Write one with <code class="mono">drover var put app/db password=@file</code>
          </div>
        } />
    </>
  );
}
