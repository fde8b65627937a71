import { query } from "../api";
import { useView } from "../live";
import { Panel, Trouble } from "../components/common";
import { Status } from "../components/icons";
import { type Column, LongTable, Table } from "../components/table";
import { jobOf, toAlloc, toJob, toNode } from "../router";
import type { IngressRoute, NameMeaning, ServiceRegistration, ServicesOfNamespace } from "../types";
import { count } from "../format";
import { placeOf, ruleOf, Serving } from "./services";
import "./service.css";

const columns: Column<ServiceRegistration>[] = [
  { title: "Allocation", by: "AllocName", width: "24%", cell: (r) => <a class="name" href={toAlloc(r.AllocID)}>{r.AllocName}</a> },
  {
    title: "State", by: "-Why", hint: (r) => r.Why ?? "serves",
    cell: (r) => (r.Why ? <Status state={/check .* is |down/.test(r.Why) ? "failed" : "pending"}>{r.Why}</Status> : <Status state="running">serves</Status>),
  },
  { title: "Address", class: "wide mono", width: "190px", cell: (r) => (r.Port ? `${r.Address}:${r.Port}` : r.Address) },
  { title: "Node", by: "NodeName", class: "wide", width: "16%", cell: (r) => <a href={toNode(r.NodeID)}>{r.NodeName}</a> },
];

const routeColumns: Column<IngressRoute>[] = [
  { title: "Requests for", cell: ruleOf, hint: ruleOf, class: "mono" },
  { title: "By", width: "96px", cell: (r) => (r.TCP ? "TCP" : r.Route.Entry || "http, https") },
  { title: "Lead to", width: "34%", hint: (r) => r.Why ?? "", cell: (r) => r.Why || `${count(r.Serving)} of its allocations` },
];

/** id is "web@default", as of a job. */
export function ServicePage({ id }: { id: string }) {
  const { name, namespace } = jobOf(id);
  const of = (path: string, more = {}) => query(path, { namespace, stale: true, ...more });
  const exact = `ServiceName == ${JSON.stringify(name)}`;
  const { data: lists, error } = useView<ServicesOfNamespace[]>(of("v1/services", { prefix: name, filter: exact }));
  const { data: routes } = useView<IngressRoute[]>(of("v1/ingress", { prefix: name, filter: exact }));
  const { data: names } = useView<NameMeaning[]>(of(`v1/name/${encodeURIComponent(name)}`));
  if (!lists) return error ? <Trouble error={error} /> : null;
  const service = lists[0]?.Services?.[0];
  if (!service) {
    return (
      <div class="panel empty">
        <h1>There is no service {name}</h1>
        No job of namespace {namespace} offers it now. <a href="services"><u>All services</u></a>
      </div>
    );
  }
  return (
    <>
      <ul class="crumbs"><li><a href="services">Services</a></li><li>{namespace}</li></ul>
      <div class="title"><h1>{name}</h1><p><Serving of={service} /> <span class="dim">healthy</span></p></div>
      <div class="cols">
        <div class="stack">
          <Failing name={name} path={of(`v1/service/${encodeURIComponent(name)}`, { all: true, filter: 'Why != ""' })} />
          <LongTable<ServiceRegistration> label="Allocations" start="-Why" columns={columns} id={(r) => r.ID}
            path={of(`v1/service/${encodeURIComponent(name)}`, { all: true })}
            empty={<div class="empty"><b>No allocation offers it</b>Its job is stopped, or still starting.</div>} />
          {routes && routes.some((r) => r.Route.Rule || r.TCP) && (
            <Panel title="From outside"><Table columns={routeColumns} rows={routes} id={(r) => r.Route.Name + ruleOf(r)} /></Panel>
          )}
        </div>
        <Panel title="Service">
          <dl class="facts">
            <dt>Address</dt><dd class="mono">{placeOf(service) || "none of its own"}</dd>
            <dt>Offered by</dt><dd>{(service.Jobs ?? []).map((j) => <a key={j} href={toJob(j, namespace)}><u>{j}</u></a>)}</dd>
            {names && <><dt>Names</dt><dd class="mono">{names.slice(0, 3).map((n) => <div key={n.Name}>{n.Name}</div>)}</dd></>}
            {(service.Tags ?? []).length > 0 && (<><dt>Tags</dt><dd>{service.Tags!.join(", ")}</dd></>)}
            <dt>Reached by</dt><dd>{(service.AllowFrom ?? []).join(", ") || "everybody in the cluster"}</dd>
          </dl>
        </Panel>
      </div>
    </>
  );
}

/** What the checks say that keep allocations from serving, each once. */
function Failing({ path }: { name: string; path: string }) {
  const { data } = useView<ServiceRegistration[]>(path);
  const says = new Map<string, ServiceRegistration[]>();
  for (const r of data ?? []) {
    if (/its check .* is /.test(r.Why ?? "")) says.set(r.Why!, [...(says.get(r.Why!) ?? []), r]);
  }
  if (says.size === 0) return null;
  return (
    <Panel title="Failing checks">
      {[...says].slice(0, 5).map(([why, some]) => (
        <div key={why} class="check">
          <p>{some.slice(0, 3).map((r) => r.AllocName).join(", ")}{some.length > 3 ? ` and ${count(some.length - 3)} more` : ""}</p>
          <pre class="out" tabIndex={0} aria-label="What the check says">{why.replace(/^its /, "")}</pre>
        </div>
      ))}
    </Panel>
  );
}
