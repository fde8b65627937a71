import { useState } from "preact/hooks";
import { query } from "../api";
import { useView } from "../live";
import { namespace, useOverview } from "../overview";
import { Status } from "../components/icons";
import { type Column, LongTable } from "../components/table";
import { asked, keep, toJob, toService } from "../router";
import type { IngressRoute, ServiceListItem, ServicesOfNamespace } from "../types";
import { count, counted } from "../format";

/** How many allocations of a service serve. */
export function Serving({ of: s }: { of: { Serving: number; Allocations: number } }) {
  const state = s.Serving === s.Allocations && s.Serving > 0 ? "running" : s.Serving > 0 ? "pending" : "failed";
  return <Status state={state}>{count(s.Serving)} of {count(s.Allocations)}</Status>;
}

/** What of a route people type: "shop.example.com/cart" where the rule is as simple as that. */
export const ruleOf = (r: IngressRoute) => {
  const simple = /^Host\(`([^`]+)`\)(?: && PathPrefix\(`([^`]+)`\))?$/.exec(r.Route.Rule);
  return r.TCP ? `port ${r.TCP}` : simple ? simple[1] + (simple[2] ?? "") : r.Route.Rule;
};

export const placeOf = (s: ServiceListItem) => [s.Address, (s.Ports ?? []).join(", ")].filter(Boolean).join(":");

export function ServicesPage() {
  const { data: overview } = useOverview();
  const [total, found] = useState<number>();
  const { data: routes } = useView<IngressRoute[]>(query("v1/ingress", { stale: true, namespace: namespace.value }));
  const several = namespace.value === "*" && (overview?.Namespaces?.length ?? 0) > 1;
  const search = asked("search");
  const troubled = asked("state") === "trouble";
  const filter = [search && `ServiceName contains ${JSON.stringify(search)}`, troubled && "Missing != 0"].filter(Boolean).join(" and ");
  const ways = (s: ServiceListItem) => (routes ?? []).filter((r) => r.Namespace === s.Namespace && r.ServiceName === s.ServiceName);
  const columns: Column<ServiceListItem>[] = [
    {
      title: "Service", by: "ServiceName", width: "26%", hint: (s) => s.ServiceName,
      cell: (s) => (
        <>
          <a class="name" href={toService(s.ServiceName, s.Namespace)}>{s.ServiceName}</a>
          {several && <small class="wide"> {s.Namespace}</small>}
        </>
      ),
    },
    { title: "Healthy", by: "-Missing", width: "112px", cell: (s) => <Serving of={s} /> },
    { title: "Address", class: "mono", hint: placeOf, cell: (s) => placeOf(s) || "each allocation's own" },
    {
      title: "From outside", class: "wide", hint: (s) => ways(s).map(ruleOf).join("\n"),
      cell: (s) => ways(s).map(ruleOf).join(", ") || <span class="dim">–</span>,
    },
    {
      title: "Job", class: "wide", width: "16%",
      cell: (s) => (s.Jobs ?? []).map((j, i) => <>{i > 0 && ", "}<a key={j} href={toJob(j, s.Namespace)}>{j}</a></>),
    },
  ];
  return (
    <>
      <div class="title">
        <h1>Services</h1>
        {total !== undefined && <p>{counted(total, "service")}{asked("sort") ? "" : ", troubled ones first"}</p>}
      </div>
      <div class="tools">
        <input class="field" type="search" placeholder="Name" aria-label="Search services by name" value={search}
          onInput={(e) => keep("search", e.currentTarget.value)} />
        <button class="btn" aria-pressed={troubled} onClick={() => keep("state", troubled ? "" : "trouble")}>Trouble</button>
      </div>
      <LongTable<ServiceListItem> label="Services" start="-Missing" columns={columns} found={found}
        id={(s) => `${s.Namespace}/${s.ServiceName}`}
        path={query("v1/services", { stale: true, namespace: namespace.value, filter })}
        rowsOf={(answer) => (answer as ServicesOfNamespace[]).flatMap((n) => n.Services ?? [])}
        empty={
          <div class="empty">
            <b>{filter ? "No service is like that" : "There are no services yet"}</b>
            {filter ? (
              <div class="do"><button class="btn" onClick={() => (keep("search", ""), keep("state", ""))}>Show all</button></div>
            ) : (
              <>A job offers one with a service block: <code class="mono">drover explain service</code></>
            )}
          </div>
        } />
    </>
  );
}
