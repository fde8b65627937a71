import { filterString, query } from "../api";
import { useQuery } from "../live";
import { Panel, ErrorPanel } from "../components/common";
import { Status } from "../components/icons";
import { type Column, PagedTable, Table } from "../components/table";
import { parseNamespacedID, allocURL, jobURL, nodeURL } from "../router";
import type { IngressRoute, NameMeaning, ServiceRegistration, ServicesOfNamespace } from "../types";
import { formatCount, withCheckDisplayNames, pluralize } from "../format";
import { formatAddress, formatProtocol, formatRule, HealthyCount } from "./services";
import "./service.css";

const columns: Column<ServiceRegistration>[] = [
  {
    title: "Allocation",
    sortBy: "AllocName",
    width: "32%",
    cell: (r) => (
      <a class="name" href={allocURL(r.AllocID)}>
        {r.AllocName}
      </a>
    ),
  },
  {
    title: "Status",
    sortBy: "-Why",
    tooltip: (r) => withCheckDisplayNames(r.Why ?? "healthy"),
    cell: (r) =>
      r.Why ? (
        <Status state={r.Cause === "check_failing" || r.Cause === "node_down" ? "failed" : "pending"}>
          {withCheckDisplayNames(r.Why)}
        </Status>
      ) : (
        <Status state="running">healthy</Status>
      ),
  },
  {
    title: "Address",
    class: "wide mono",
    width: "190px",
    cell: (r) => (r.Port ? `${r.Address}:${r.Port}` : r.Address),
  },
  {
    title: "Node",
    sortBy: "NodeName",
    class: "wide",
    width: "16%",
    cell: (r) => <a href={nodeURL(r.NodeID)}>{r.NodeName}</a>,
  },
];

const routeColumns: Column<IngressRoute>[] = [
  { title: "Rule", cell: formatRule, tooltip: formatRule, class: "mono" },
  { title: "Protocol", width: "28%", cell: formatProtocol, tooltip: formatProtocol },
  {
    title: "Backends",
    width: "34%",
    tooltip: (r) => r.Why ?? "",
    cell: (r) => r.Why || (r.Sleeping ? "sleeping" : pluralize(r.Serving, "allocation")),
  },
];

const routeID = (r: IngressRoute) => r.Route.Name + formatProtocol(r) + formatRule(r);

/** The service page. The id has the same form as a job's, "web@default". */
export function ServicePage({ id }: { id: string }) {
  const { name, namespace } = parseNamespacedID(id);
  const apiPath = (path: string, extra = {}) => query(path, { namespace, stale: true, ...extra });
  const exact = `ServiceName == ${filterString(name)}`;
  const { data: lists, error } = useQuery<ServicesOfNamespace[]>(
    apiPath("v1/services", { prefix: name, filter: exact }),
  );
  const { data: routes } = useQuery<IngressRoute[]>(apiPath("v1/ingress", { prefix: name, filter: exact }));
  const { data: names } = useQuery<NameMeaning[]>(apiPath(`v1/name/${encodeURIComponent(name)}`));
  if (!lists) return error ? <ErrorPanel error={error} /> : null;
  const service = lists[0]?.Services?.[0];
  if (!service) {
    return (
      <div class="panel empty">
        <h1>Service {name} not found</h1>
        No job in namespace {namespace} currently registers this service.{" "}
        <a href="services">
          <u>All services</u>
        </a>
      </div>
    );
  }
  return (
    <>
      <ul class="crumbs">
        <li>
          <a href="services">Services</a>
        </li>
        <li>{namespace}</li>
      </ul>
      <div class="title">
        <h1>{name}</h1>
        <p>
          <HealthyCount service={service} /> {!service.Sleeping && <span class="dim">healthy</span>}
        </p>
      </div>
      <div class="cols">
        <div class="stack">
          <FailingChecks
            name={name}
            path={apiPath(`v1/service/${encodeURIComponent(name)}`, { all: true, filter: 'Why != ""' })}
          />
          <PagedTable<ServiceRegistration>
            label="Allocations"
            defaultSort="-Why"
            columns={columns}
            id={(r) => r.ID}
            path={apiPath(`v1/service/${encodeURIComponent(name)}`, { all: true })}
            empty={
              <div class="empty">
                <b>No allocations</b>
                {service.Sleeping
                  ? "This service is scaled to zero until a request arrives at the ingress."
                  : "The job of this service is stopped or still starting."}
              </div>
            }
          />
          {routes && routes.some(formatRule) && (
            <Panel title="Ingress">
              <Table columns={routeColumns} rows={routes} id={routeID} />
            </Panel>
          )}
        </div>
        <Panel title="Service">
          <dl class="properties">
            <dt>Address</dt>
            <dd class="mono">{formatAddress(service) || "per allocation"}</dd>
            <dt>Jobs</dt>
            <dd>
              {(service.Jobs ?? []).map((j) => (
                <a key={j} href={jobURL(j, namespace)}>
                  <u>{j}</u>
                </a>
              ))}
            </dd>
            {names && (
              <>
                <dt>DNS names</dt>
                <dd class="mono">
                  {names.slice(0, 3).map((n) => (
                    <div key={n.Name}>{n.Name}</div>
                  ))}
                </dd>
              </>
            )}
            {(service.Tags ?? []).length > 0 && (
              <>
                <dt>Tags</dt>
                <dd>{service.Tags!.join(", ")}</dd>
              </>
            )}
            <dt>Allowed from</dt>
            <dd>
              {(service.AllowFrom ?? []).join(", ") ||
                (service.OnNetworks ? "its Compose networks" : service.Isolated ? "its namespace" : "all services")}
            </dd>
          </dl>
        </Panel>
      </div>
    </>
  );
}

/** Lists the failing health checks, grouped by their output. */
function FailingChecks({ path }: { name: string; path: string }) {
  const { data } = useQuery<ServiceRegistration[]>(path);
  const byReason = new Map<string, ServiceRegistration[]>();
  for (const r of data ?? []) {
    if (r.Cause === "check_failing") byReason.set(r.Why!, [...(byReason.get(r.Why!) ?? []), r]);
  }
  if (byReason.size === 0) return null;
  return (
    <Panel title="Failing health checks">
      {[...byReason].slice(0, 5).map(([reason, registrations]) => (
        <div key={reason} class="check">
          <p>
            {registrations
              .slice(0, 3)
              .map((r) => r.AllocName)
              .join(", ")}
            {registrations.length > 3 ? ` and ${formatCount(registrations.length - 3)} more` : ""}
          </p>
          <pre class="output" tabIndex={0} aria-label="Check output">
            {withCheckDisplayNames(reason).replace(/^its /, "")}
          </pre>
        </div>
      ))}
    </Panel>
  );
}
