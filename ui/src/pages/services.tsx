import { useState } from "preact/hooks";
import { filterString, query } from "../api";
import { useQuery } from "../live";
import { namespace, useOverview } from "../overview";
import { Status } from "../components/icons";
import { type Column, PagedTable } from "../components/table";
import { getParam, setParam, jobURL, serviceURL } from "../router";
import type { IngressRoute, ServiceListItem, ServicesOfNamespace } from "../types";
import { formatCount, pluralize } from "../format";

/** Shows how many allocations of a service are healthy. */
export function HealthyCount({ service: s }: { service: ServiceListItem }) {
  if (s.Sleeping) return <Status state="sleeping" />;
  const state = s.Serving === s.Allocations && s.Serving > 0 ? "running" : s.Serving > 0 ? "pending" : "failed";
  return (
    <Status state={state}>
      {formatCount(s.Serving)} of {formatCount(s.Allocations)}
    </Status>
  );
}

/** Formats a route's rule. A simple host and path rule is shown as "shop.example.com/cart". */
export const formatRule = (r: IngressRoute) => {
  const [entryPoint, protocol] = (r.Route.Entry ?? "").split("/");
  if (protocol && ["", "HostSNI(`*`)"].includes(r.Route.Rule)) return `entry point ${entryPoint}`;
  const simple = /^Host\(`([^`]+)`\)(?: && PathPrefix\(`([^`]+)`\))?$/.exec(r.Route.Rule);
  return r.TCP ? `port ${r.TCP}` : simple ? simple[1] + (simple[2] ?? "") : r.Route.Rule;
};

const protocols: Record<string, string> = {
  any: "HTTP, HTTPS",
  passthrough: "TLS passthrough",
};

/** Formats the protocol of a route, and its entry point unless that is built in: "TCP on postgres". */
export function formatProtocol(r: IngressRoute): string {
  if (r.TCP) return "TCP";
  const [protocol, entryPoint] = (r.Route.Entry || "any").split("/").reverse();
  return (protocols[protocol!] ?? protocol!.toUpperCase()) + (entryPoint ? ` on ${entryPoint}` : "");
}

export const formatAddress = (s: ServiceListItem) => [s.Address, (s.Ports ?? []).join(", ")].filter(Boolean).join(":");

export function ServicesPage() {
  const { data: overview } = useOverview();
  const [total, setTotal] = useState<number>();
  const { data: routes } = useQuery<IngressRoute[]>(query("v1/ingress", { stale: true, namespace: namespace.value }));
  const showNamespace = namespace.value === "*" && (overview?.Namespaces?.length ?? 0) > 1;
  const search = getParam("search");
  const unhealthyOnly = getParam("state") === "trouble";
  const filter = [search && `ServiceName contains ${filterString(search)}`, unhealthyOnly && "Missing != 0"]
    .filter(Boolean)
    .join(" and ");
  const routesOf = (s: ServiceListItem) =>
    (routes ?? []).filter((r) => r.Namespace === s.Namespace && r.ServiceName === s.ServiceName && formatRule(r));
  const columns: Column<ServiceListItem>[] = [
    {
      title: "Service",
      sortBy: "ServiceName",
      width: "26%",
      tooltip: (s) => s.ServiceName,
      cell: (s) => (
        <>
          <a class="name" href={serviceURL(s.ServiceName, s.Namespace)}>
            {s.ServiceName}
          </a>
          {showNamespace && <small> {s.Namespace}</small>}
        </>
      ),
    },
    { title: "Healthy", sortBy: "-Missing", width: "112px", cell: (s) => <HealthyCount service={s} /> },
    { title: "Address", class: "mono", tooltip: formatAddress, cell: (s) => formatAddress(s) || "per allocation" },
    {
      title: "Ingress",
      class: "wide",
      tooltip: (s) => routesOf(s).map(formatRule).join("\n"),
      cell: (s) => routesOf(s).map(formatRule).join(", ") || <span class="dim">–</span>,
    },
    {
      title: "Job",
      class: "wide",
      width: "16%",
      cell: (s) =>
        (s.Jobs ?? []).map((j, i) => (
          <>
            {i > 0 && ", "}
            <a key={j} href={jobURL(j, s.Namespace)}>
              {j}
            </a>
          </>
        )),
    },
  ];
  return (
    <>
      <div class="title">
        <h1>Services</h1>
        {total !== undefined && (
          <p>
            {pluralize(total, "service")}
            {getParam("sort") ? "" : ", unhealthy first"}
          </p>
        )}
      </div>
      <div class="toolbar">
        <input
          class="field"
          type="search"
          placeholder="Name"
          aria-label="Search services by name"
          value={search}
          onInput={(e) => setParam("search", e.currentTarget.value)}
        />
        <button
          class="btn"
          aria-pressed={unhealthyOnly}
          onClick={() => setParam("state", unhealthyOnly ? "" : "trouble")}
        >
          Unhealthy only
        </button>
      </div>
      <PagedTable<ServiceListItem>
        label="Services"
        defaultSort="-Missing"
        columns={columns}
        onTotal={setTotal}
        id={(s) => `${s.Namespace}/${s.ServiceName}`}
        path={query("v1/services", { stale: true, namespace: namespace.value, filter })}
        rowsOf={(response) => (response as ServicesOfNamespace[]).flatMap((n) => n.Services ?? [])}
        empty={
          <div class="empty">
            <b>{filter ? "No matching services" : "No services yet"}</b>
            {filter ? (
              <div class="buttons">
                <button class="btn" onClick={() => ["search", "state"].forEach((name) => setParam(name, ""))}>
                  Clear filters
                </button>
              </div>
            ) : (
              <>
                Add a service block to a job to register a service. See <code class="mono">drover explain service</code>
              </>
            )}
          </div>
        }
      />
    </>
  );
}
