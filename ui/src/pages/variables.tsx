// Lists variables by path, without their values.
import "../variables/variables.css";
import { useEffect, useState } from "preact/hooks";
import { type ApiError, filterString, query, read } from "../api";
import { missingPermission, useSelf } from "../auth";
import { namespace } from "../overview";
import { NarrowNamespace } from "../components/common";
import { type Column, PagedTable } from "../components/table";
import { getParam, setParam, variableURL } from "../router";
import type { VariableMetadata } from "../types";
import { formatAge, pluralize, formatDate } from "../format";
import { NoAccess } from "../variables/common";
import { NewVariable } from "../variables/form";

/** Matches the paths at which deployments store env files. Each change of a value gets a new path. */
const envFilePath = /^nomad\/jobs\/(.+)\/env-file\/(v-[a-z2-7]{10})$/;

function VariableName({ variable: v }: { variable: VariableMetadata }) {
  const [, app, id] = envFilePath.exec(v.Path) ?? [];
  return (
    <>
      <a class="name" href={variableURL(v.Path, v.Namespace)}>
        {app ? `Env file of ${app}` : v.Path}
      </a>
      <NarrowNamespace name={v.Namespace} />
      {app && <small class="wide"> {id}</small>}{" "}
      {v.CurrentEnvFile ? <span class="tag">current</span> : app && <small>earlier</small>}
    </>
  );
}

const columns: Column<VariableMetadata>[] = [
  { title: "Path", sortBy: "Path", tooltip: (v) => v.Path, cell: (v) => <VariableName variable={v} /> },
  { title: "Namespace", sortBy: "Namespace", class: "wide", width: "20%", cell: (v) => v.Namespace },
  { title: "Version", class: "wide num", width: "88px", cell: (v) => v.Version },
  {
    title: "Updated",
    sortBy: "-ModifyTime",
    class: "num",
    width: "104px",
    tooltip: (v) => formatDate(v.ModifyTime),
    cell: (v) => formatAge(v.ModifyTime),
  },
];

/**
 * Reports whether the user may list variables. A user who may not in one namespace may in another, so it is tried, but
 * only once, because every refusal is audited.
 */
function useListAccess(doubtful: boolean): "granted" | "denied" | "unknown" {
  const path = query("v1/vars", { namespace: namespace.value, per_page: 1 });
  const [result, setResult] = useState<{ path: string; denied: boolean }>();
  useEffect(() => {
    if (!doubtful) return;
    read(path).then(
      () => setResult({ path, denied: false }),
      (e: ApiError) => setResult({ path, denied: e.code === "forbidden" }),
    );
  }, [path, doubtful]);
  if (!doubtful) return "granted";
  return result?.path !== path ? "unknown" : result.denied ? "denied" : "granted";
}

export function VariablesPage() {
  const [total, setTotal] = useState<number>();
  const search = getParam("search");
  const filter = search && `Path contains ${filterString(search)}`;
  // Without a selection, prefer the default namespace among those that the user has access to.
  const known = useSelf().data?.Namespaces ?? [];
  const fallback = known.length === 0 || known.includes("default") ? "default" : known[0]!;
  const preferred = namespace.value === "*" ? fallback : namespace.value;
  const { data: self } = useSelf(preferred);
  const denied = missingPermission(self, "variables", preferred);
  const access = useListAccess(denied !== "");
  if (!self || access !== "granted") {
    return (
      <>
        <div class="title">
          <h1>Variables</h1>
        </div>
        {access === "denied" && <NoAccess />}
      </>
    );
  }
  return (
    <>
      <div class="title">
        <h1>Variables</h1>
        {!!total && <p>{pluralize(total, "variable")}</p>}
        {!denied && (
          <div class="buttons actions">
            <NewVariable namespaces={[...new Set([preferred, ...known])]} />
          </div>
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
        defaultSort="Namespace"
        columns={columns}
        onTotal={setTotal}
        id={(v) => `${v.Namespace}/${v.Path}`}
        path={query("v1/vars", { stale: true, namespace: namespace.value, filter })}
        empty={
          <div class="empty">
            <b>{filter ? "No matching variables" : "No variables yet"}</b>
            {!filter && "Variables hold passwords and keys. They are stored encrypted, and jobs refer to them by path."}
          </div>
        }
      />
    </>
  );
}
