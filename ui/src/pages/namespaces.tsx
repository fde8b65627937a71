// Namespaces with their quotas, and the page of one namespace.
import { query } from "../api";
import { ErrorPanel, Panel, Summary } from "../components/common";
import type { Column } from "../components/table";
import { capitalize, formatCount, formatMHz, formatMiB, pluralize } from "../format";
import { useQuery } from "../live";
import { DialogButton, useCan } from "../manage/form";
import { List, Properties, Search, searchFilter } from "../manage/list";
import { DeleteNamespace, isRestricted, NamespaceForm, namespacePath, namespaceURL } from "../manage/namespace";
import { QuotaForm, RemoveQuota } from "../manage/namespace";
import { selectNamespace } from "../overview";
import type { NamespaceView, QuotaLine, QuotaView } from "../types";

const resourceNames: Record<string, string> = {
  cpu: "CPU",
  cores: "Reserved cores",
  memory_max: "Maximum memory",
  disk: "Ephemeral disk",
  host_volumes: "Volumes",
};
const nameOf = (l: QuotaLine) => resourceNames[l.Resource] ?? capitalize(l.Resource);

/** Returns the used part of a limit. A negative limit allows nothing, and 0 is no limit. */
const shareOf = (l: QuotaLine) => (l.Limit > 0 ? l.Used / l.Limit : l.Limit < 0 && l.Used > 0 ? 1 : 0);

function usageOf(l: QuotaLine): string {
  const format = l.Unit === "MiB" ? formatMiB : l.Unit === "MHz" ? formatMHz : formatCount;
  if (l.Limit <= 0) return `${format(l.Used)}, ${l.Limit < 0 ? "none allowed" : "no limit"}`;
  return `${format(l.Used)} of ${format(l.Limit)}${l.Used >= l.Limit ? ", full" : ""}`;
}

const Bar = ({ line }: { line: QuotaLine }) => (
  <span class="bar" aria-hidden="true">
    <i class={shareOf(line) >= 1 ? "full" : ""} style={{ width: `${Math.min(100, 100 * shareOf(line))}%` }} />
  </span>
);

/** Shows the resource that is closest to its limit. */
function Tightest({ quota }: { quota: QuotaView }) {
  const [line] = (quota.Usage ?? []).filter((l) => l.Limit !== 0).sort((a, b) => shareOf(b) - shareOf(a));
  if (!line) return <span class="dim">no limits</span>;
  return (
    <>
      {nameOf(line)}: {usageOf(line)}
      <Bar line={line} />
    </>
  );
}

function useQuotas() {
  const { data } = useQuery<QuotaView[]>("v1/quotas?stale", undefined, 3_000);
  return data && new Map(data.map((q) => [q.Name, q]));
}

export function NamespacesPage() {
  const quotas = useQuotas();
  const columns: Column<NamespaceView>[] = [
    {
      title: "Namespace",
      cell: (n) => (
        <>
          <a class="name" href={namespaceURL(n.Name)}>
            {n.Name}
          </a>{" "}
          {isRestricted(n) && <span class="tag">restricted</span>}
          {n.Description && <small>{n.Description}</small>}
        </>
      ),
    },
    { title: "Jobs", class: "wide", width: "96px", cell: (n) => formatCount(n.Jobs) },
    { title: "Quota", class: "wide", width: "18%", cell: (n) => n.Quota ?? <span class="dim">none</span> },
    {
      title: "Closest to its limit",
      cell: (n) => {
        const quota = quotas?.get(n.Quota ?? "");
        return quota ? <Tightest quota={quota} /> : <span class="dim">{n.Quota ? "" : "no limits"}</span>;
      },
    },
  ];
  return (
    <>
      <div class="title">
        <h1>Namespaces</h1>
        <p>Each has its own jobs, variables, volumes and host names</p>
        {useCan("operator:write") && (
          <div class="buttons actions">
            <DialogButton label="Create namespace" primary>
              <NamespaceForm />
            </DialogButton>
          </div>
        )}
      </div>
      <div class="toolbar">
        <Search label="Search by name" />
      </div>
      <section class="panel" aria-label="Namespaces">
        <List<NamespaceView>
          path={query("v1/namespaces", { stale: true, sort: "Name", filter: searchFilter("Name") })}
          columns={columns}
          id={(n) => n.Name}
          empty="No matching namespaces."
        />
      </section>
    </>
  );
}

export function NamespacePage({ id }: { id: string }) {
  const { data: n, error } = useQuery<NamespaceView>(namespacePath(id));
  const quotas = useQuotas();
  const mayChange = useCan("operator:write");
  if (!n || !quotas) return error ? <ErrorPanel error={error} /> : null;
  const quota = quotas.get(n.Quota ?? "");
  const others = (quota?.Namespaces ?? []).filter((name) => name !== n.Name);
  return (
    <>
      <ul class="crumbs">
        <li>
          <a href="namespaces">Namespaces</a>
        </li>
      </ul>
      <div class="title long">
        <h1>{n.Name}</h1>
        <p>{n.Description}</p>
        <div class="buttons actions">
          <a class="btn" href="jobs" onClick={() => selectNamespace(n.Name)}>
            View {pluralize(n.Jobs, "job")}
          </a>
          {mayChange && (
            <DialogButton label="Edit" title={`Edit namespace ${n.Name}`}>
              <NamespaceForm current={n} />
            </DialogButton>
          )}
          {mayChange && n.Name !== "default" && <DeleteNamespace namespace={n} />}
        </div>
      </div>
      <div class="cols">
        <div class="stack">
          {n.Warnings && (
            <Panel title="Warnings">
              {n.Warnings.map((w) => (
                <Summary key={w} state="blocked">
                  {capitalize(w)}.
                </Summary>
              ))}
            </Panel>
          )}
          <Panel
            title="Quota"
            note={[n.Quota, others.length > 0 && `shared with ${others.join(", ")}`].filter(Boolean).join(", ")}
          >
            {quota ? (
              <div class="meters">
                {quota.Usage?.filter((l) => l.Limit !== 0 || l.Used > 0).map((l) => (
                  <div key={l.Resource}>
                    <span>{nameOf(l)}</span>
                    <span class="dim">{usageOf(l)}</span>
                    {l.Limit !== 0 && <Bar line={l} />}
                  </div>
                ))}
              </div>
            ) : (
              <p class="hint">Without a quota, the jobs of this namespace can reserve all resources of the cluster.</p>
            )}
            {mayChange && (
              <div class="buttons footer">
                <DialogButton label="Set limits" title={`Set the limits of ${n.Name}`}>
                  <QuotaForm namespace={n} quota={quotas.get(n.Quota || n.Name)} />
                </DialogButton>
                {n.Quota && <RemoveQuota namespace={n} quota={quota} />}
              </div>
            )}
          </Panel>
        </div>
        <Restrictions namespace={n} />
      </div>
    </>
  );
}

function Restrictions({ namespace: n }: { namespace: NamespaceView }) {
  const c = n.Capabilities;
  const pools = n.NodePoolConfiguration;
  const allowed = (only?: string[] | null, except?: string[] | null) =>
    (only?.join(", ") || "all") + (except?.length ? ` except ${except.join(", ")}` : "");
  return (
    <Panel title="Restrictions">
      <Properties
        rows={[
          ["Host access", c?.DisableHostAccess ? "rejected" : "each node decides"],
          ["Connections from other namespaces", n.Isolated ? "only with allow_from" : "allowed"],
          ["Task drivers", allowed(c?.EnabledTaskDrivers, c?.DisabledTaskDrivers)],
          ["Network modes", allowed(c?.EnabledNetworkModes, c?.DisabledNetworkModes)],
          ["Static ports", c?.StaticPorts ? c.StaticPorts.join(", ") || "none" : "all"],
          ["Maximum priority", c?.MaxPriority || 100],
          ["Node pools", allowed(pools?.Allowed, pools?.Denied)],
          ["Default node pool", pools?.Default],
          ["Host names", n.Ingress?.Hosts?.join(", ") || "those it claims first"],
          ["Ingress ports", n.Ingress?.Ports?.join(", ")],
        ]}
      />
    </Panel>
  );
}
