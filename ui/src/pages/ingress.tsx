// The ingress: its traffic, routes and certificates, and a route tester.
import "../ingress/ingress.css";
import { filterString, query, write } from "../api";
import { Panel, Summary } from "../components/common";
import { Action } from "../components/dialog";
import { Status, type State } from "../components/icons";
import type { Column } from "../components/table";
import { capitalize, formatCount, pluralize, shellQuote } from "../format";
import { summarize } from "../ingress/statistics";
import { RouteTester } from "../ingress/tester";
import { maxLines, maxNodes, type Traffic, useTraffic } from "../ingress/traffic";
import { formatLatency, formatRate, formatShare, LatestRequests, TrafficSummary } from "../ingress/trafficpanels";
import { useCertificateState, useRouteJob } from "../ingress/uncertified";
import { useQuery } from "../live";
import { flags, useCan } from "../manage/form";
import { actionColumn, List, Search, searchFilter, Until } from "../manage/list";
import { namespace, useTargetNamespace } from "../overview";
import { getParam, parseNamespacedID, serviceURL, setParam } from "../router";
import type { Certificate, IngressAddress, IngressRoute, NodeListItem } from "../types";

/** Returns the nodes whose access logs are read, and the number of ready nodes. Holders of floating IPs come first. */
function useLogNodes(addresses: IngressAddress[] | undefined, enabled: boolean) {
  const name = getParam("node");
  const holders = (addresses ?? []).filter((a) => a.NodeID && !name).map((a) => `ID == "${a.NodeID}"`);
  const path = (filter: string) => query("v1/nodes", { stale: true, sort: "Name", per_page: maxNodes, filter });
  const filter = `Status == "ready"${name && ` and Name contains ${filterString(name)}`}`;
  const ready = useQuery<NodeListItem[]>(enabled ? path(filter) : null, 30_000, 5_000);
  const first = useQuery<NodeListItem[]>(enabled && holders.length ? path(holders.join(" or ")) : null, 30_000, 5_000);
  const nodes = ready.data && [...new Map([...(first.data ?? []), ...ready.data].map((n) => [n.ID, n])).values()];
  return { nodes: nodes?.slice(0, maxNodes), total: ready.total ?? 0 };
}

/** Returns the namespace whose requests are shown. Users whose policies name namespaces can read only one at a time. */
function useLogNamespace(): string {
  const own = useTargetNamespace();
  const all = useCan("read-logs", "no-such-namespace"); // only a rule for all namespaces covers this one
  return namespace.value === "*" && all ? "*" : own;
}

export function IngressPage() {
  const scope = { stale: true, namespace: namespace.value };
  const { data: addresses } = useQuery<IngressAddress[]>(query("v1/ingress/addresses", scope));
  const { data: some, total = 0 } = useQuery<unknown[]>(
    query("v1/ingress", { ...scope, sort: "ServiceName", per_page: 1 }),
  );
  const service = getParam("service") ? parseNamespacedID(getParam("service")) : undefined;
  const visible = useLogNamespace();
  const selection = { namespace: service?.namespace ?? visible, service: service?.name ?? "" };
  const mayReadLogs = useCan("read-logs", selection.namespace);
  const mayReadNodes = useCan("node:read");
  const mayDeploy = useCan("submit-job", useTargetNamespace());
  const { nodes, total: ready } = useLogNodes(addresses, mayReadLogs && mayReadNodes && total > 0);
  const traffic = useTraffic(nodes, selection);
  return (
    <>
      <div class="title">
        <h1>Ingress</h1>
        {some && (
          <p>
            {pluralize(total, "route")}
            {addresses?.map((a) => `. ${a.Address} is on ${a.NodeName ?? "no node"}`)}
          </p>
        )}
      </div>
      {some && (
        <div class="stack">
          {total > 0 && mayReadLogs && mayReadNodes && (
            <Panel
              title="Traffic"
              note={`${service?.name ?? (selection.namespace === "*" ? "all services" : `namespace ${selection.namespace}`)}, last 5 minutes`}
              end={
                <span class="ranges">
                  {service && (
                    <button class="link" onClick={() => setParam("service", "")}>
                      Show all services
                    </button>
                  )}
                  {(ready > maxNodes || getParam("node")) && <Search label="Node name" param="node" />}
                </span>
              }
            >
              {traffic ? <TrafficSummary traffic={traffic} /> : <p class="hint">Reading the access logs…</p>}
              {ready > maxNodes && (
                <Summary state="blocked">
                  These are the requests of {maxNodes} of {formatCount(ready)} nodes. Enter a name to select others.
                </Summary>
              )}
              {traffic?.logs.some((l) => l.requests.length >= maxLines) && (
                <p class="summary">Busy nodes contribute only their last {formatCount(maxLines)} requests.</p>
              )}
            </Panel>
          )}
          <Panel title="Routes" end={total > 0 && <Search label="Host or service" />}>
            <List<IngressRoute>
              path={query("v1/ingress", {
                ...scope,
                sort: "Serving,ServiceName",
                filter: searchFilter("ServiceName", "Route.Rule"),
              })}
              columns={[...routeColumns, ...(traffic ? trafficColumns(traffic) : [])]}
              id={(r) => JSON.stringify([r.Namespace, r.ServiceName, r.TCP, r.Route])}
              empty={
                <>
                  <b>{total > 0 ? "No matching routes" : "No routes yet"}</b>
                  An ingress block in a job's service routes a host name to it.
                  {total === 0 && mayDeploy && (
                    <div class="buttons">
                      <a class="btn primary" href="deploy">
                        Deploy
                      </a>
                    </div>
                  )}
                </>
              }
            />
          </Panel>
          <div class="cols">
            <div class="stack">
              <Panel title="Certificates">
                <List<Certificate>
                  path={query("v1/ingress/certificates", {
                    ...scope,
                    sort: "NotAfter,Host",
                    filter: searchFilter("Host", "Service"),
                  })}
                  columns={certificateColumns}
                  id={(c) => c.Host}
                  empty={'No certificates. A route with tls = "auto" orders one for each of its hosts.'}
                />
              </Panel>
              {traffic && <LatestRequests traffic={traffic} />}
            </div>
            <RouteTester />
          </div>
        </div>
      )}
    </>
  );
}

/** Returns the URL of a route whose rule is just one host and an optional path. */
function routeURL({ Route: r, TCP }: IngressRoute): string | undefined {
  const m = /^Host\(`([a-z0-9.-]+)`\)(?: && PathPrefix\(`(\/[\w./~-]*)`\))?$/i.exec(r.Rule);
  if (!m || TCP || !["", "http", "https"].includes(r.Entry ?? "")) return undefined;
  return `${r.Entry || (r.Certificate ? "https" : "http")}://${m[1]}${m[2] ?? ""}`;
}

function RouteName({ route }: { route: IngressRoute }) {
  const url = routeURL(route);
  const job = useRouteJob(url?.startsWith("https:") ? route : null);
  const certificate = useCertificateState(url ?? "", route.Namespace, job);
  const notes = [route.Why, route.Conflicts, route.Notes, route.Ignored].flat().filter(Boolean) as string[];
  return (
    <>
      {certificate === "missing" ? (
        <Status state="blocked">{url} has no certificate</Status>
      ) : certificate === undefined ? (
        <span class="name">{url}</span>
      ) : url ? (
        <a class="name underline" href={url} target="_blank" rel="noreferrer">
          {url}
        </a>
      ) : (
        <span class="mono">{route.TCP ? `TCP port ${route.TCP} ${route.Route.Rule}` : route.Route.Rule}</span>
      )}
      {certificate === "unchecked" && <small>Certificate not checked</small>}
      {!url && route.Route.Entry && <small>Entry point {route.Route.Entry}</small>}
      <small class="narrow">
        to <a href={serviceURL(route.ServiceName, route.Namespace)}>{route.ServiceName}</a>
        {route.Namespace !== "default" && ` in ${route.Namespace}`}
      </small>
      {notes.map((note) => (
        <small key={note}>{capitalize(note)}</small>
      ))}
    </>
  );
}

const routeColumns: Column<IngressRoute>[] = [
  { title: "Route", cell: (r) => <RouteName route={r} /> },
  {
    title: "Service",
    class: "wide",
    width: "18%",
    cell: (r) => (
      <a href={serviceURL(r.ServiceName, r.Namespace)}>
        {r.ServiceName} {r.Namespace !== "default" && <small>{r.Namespace}</small>}
      </a>
    ),
  },
  {
    title: "Backends",
    width: "116px",
    cell: (r) => (
      <Status state={r.Sleeping ? "sleeping" : r.Serving > 0 && !r.Why ? "running" : "failed"}>
        {r.Sleeping ? "sleeping" : `${formatCount(r.Serving)} ready`}
      </Status>
    ),
  },
];

/** The traffic of each route's service. The access log does not name routes. */
function trafficColumns({ logs }: Traffic): Column<IngressRoute>[] {
  const column = (title: string, cell: (s: ReturnType<typeof summarize>, id: string) => preact.ComponentChildren) => ({
    title,
    class: "wide num",
    width: "128px",
    cell: (r: IngressRoute) => {
      const s = summarize(logs, (l) => l.service === r.ServiceName && l.namespace === r.Namespace);
      return s.count > 0 ? cell(s, `${r.ServiceName}@${r.Namespace}`) : <span class="dim">–</span>;
    },
  });
  return [
    column("Service traffic", (s, id) => (
      <button class="link" title="Show only this service's traffic" onClick={() => setParam("service", id)}>
        {formatRate(s.rate)}
      </button>
    )),
    column("Errors", (s) => <span class={s.errors > 0 ? "failed" : ""}>{formatShare(s.errors)}</span>),
    column("95th percentile", (s) => formatLatency(s.p95)),
  ];
}

const certificateStates: Record<string, State> = {
  valid: "running",
  failed: "failed",
  unused: "complete",
  skipped: "blocked",
};

const certificateColumns: Column<Certificate>[] = [
  {
    title: "Host",
    cell: (c) => (
      <>
        <b>{c.Host}</b>
        {c.Issuer && <small>Issued by {c.Issuer}</small>}
        {c.NotAfter > 0 && (
          <small>
            {c.NotAfter / 1e6 > Date.now() ? "Expires" : "Expired"} <Until at={c.NotAfter} />
          </small>
        )}
        {(c.Problem || c.Waiting) && <small class="failed">{capitalize(c.Problem || c.Waiting!)}</small>}
      </>
    ),
  },
  {
    title: "Status",
    width: "96px",
    cell: (c) => <Status state={certificateStates[c.Status] ?? "pending"}>{c.Status}</Status>,
  },
  { title: "Next order", class: "wide num", width: "96px", cell: (c) => c.NextOrder > 0 && <Until at={c.NextOrder} /> },
  actionColumn("108px", (c) => <Renew certificate={c} />),
];

function Renew({ certificate: c }: { certificate: Certificate }) {
  if (!useCan("submit-job", c.Namespace) || ["unused", "skipped"].includes(c.Status)) return null;
  return (
    <Action
      label="Renew"
      title={`Order a new certificate for ${c.Host}?`}
      command={`drover ingress renew${flags({ namespace: c.Namespace !== "default" && c.Namespace })} ${shellQuote(c.Host)}`}
      run={() => write(query(`v1/ingress/certificate/${encodeURIComponent(c.Host)}/renew`, { namespace: c.Namespace }))}
    >
      The current certificate is served until the new one is issued. The order counts against the CA's rate limits.
    </Action>
  );
}
