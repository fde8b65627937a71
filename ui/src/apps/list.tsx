// The list of applications on the first page. The server searches and sorts it, and returns a page at a time.
import "./list.css";
import { useEffect, useRef } from "preact/hooks";
import { filterString, query } from "../api";
import { Ago, Panel } from "../components/common";
import { type Column, Pager, pageSize, Table } from "../components/table";
import { formatList, pluralize } from "../format";
import { certificateState, type KnownHosts } from "../ingress/uncertified";
import { useQuery } from "../live";
import { namespace } from "../overview";
import { favourites } from "../preferences";
import { getParam, setParam } from "../router";
import type { ApplicationListItem, Certificate } from "../types";
import { applicationAddresses, applicationURL, byAuthor, useApplications } from "./application";
import { ApplicationStatus } from "./status";

const maxFilterLength = 1_000;

const keyOf = (app: ApplicationListItem) => `${app.Namespace}/${app.ID}`;

/** Returns the favorites, or as many as fit in a filter expression. A favorite job stands for its application. */
function useFavorites(): ApplicationListItem[] | undefined {
  let filter = "";
  for (const favorite of favourites()) {
    const [ns, ...rest] = favorite.split("/");
    const id = filterString(rest.join("/"));
    const term = `${filter && " or "}(Namespace == ${filterString(ns!)} and (ID == ${id} or ${id} in Jobs))`;
    if (filter.length + term.length < maxFilterLength) filter += term;
  }

  const path = query("v1/applications", { stale: true, namespace: namespace.value, filter });
  const { data, error } = useQuery<ApplicationListItem[]>(filter ? path : null);
  return filter && !error ? data : [];
}

/** Returns the hosts that still wait for their first certificate. */
function useUncertified(apps: ApplicationListItem[]): KnownHosts {
  const secure = apps.flatMap(applicationAddresses).some((a) => a.href?.startsWith("https:"));
  const path = query("v1/ingress/certificates", { stale: true, namespace: namespace.value, filter: "NotAfter == 0" });
  return { Uncertified: useQuery<Certificate[]>(secure ? path : null, undefined, 5_000).data?.map((c) => c.Host) };
}

function Address({ app, hosts }: { app: ApplicationListItem; hosts: KnownHosts }) {
  const [first, ...others] = applicationAddresses(app);
  if (!first) return <span aria-hidden="true">–</span>;

  const text = first.label.replace(/^https?:\/\//, "");
  const uncertified = certificateState(first.label, hosts) === "missing";
  return (
    <>
      {first.href && !uncertified ? (
        <a href={first.href} target="_blank" rel="noopener noreferrer">
          {text}
        </a>
      ) : (
        text
      )}
      {uncertified && <small> no certificate</small>}
      {others.length > 0 && <small> +{others.length}</small>}
    </>
  );
}

function Release({ app }: { app: ApplicationListItem }) {
  return (
    <>
      {app.Release !== undefined && `v${app.Release} `}
      {app.Commit && <code class="mono dim">{app.Commit.slice(0, 7)} </code>}
      {app.NewerImages ? <span class="tag">newer image</span> : null}
    </>
  );
}

function Deployed({ app }: { app: ApplicationListItem }) {
  if (!app.DeployTime) return null;

  return (
    <>
      <Ago at={app.DeployTime} /> ago{byAuthor(app.DeployedBy)}
    </>
  );
}

type AppColumn = Column<ApplicationListItem>;

const namespaceColumn: AppColumn = { title: "Namespace", width: "12%", class: "wide dim", cell: (a) => a.Namespace };

const columns = (favorites: ApplicationListItem[], hosts: KnownHosts, namespaced: boolean): AppColumn[] => [
  {
    title: "Name",
    width: "16%",
    cell: (app) => (
      <>
        <a class="name" href={applicationURL(app)}>
          {app.Name}
        </a>{" "}
        {namespaced && <small class="narrow">in {app.Namespace}</small>}{" "}
        {favorites.includes(app) && (
          <small role="img" aria-label="Favorite">
            ★
          </small>
        )}
      </>
    ),
  },
  ...(namespaced ? [namespaceColumn] : []),
  {
    title: "State",
    width: "15%",
    class: "state",
    tooltip: (app) => app.Condition?.Summary ?? "",
    cell: (app) => <ApplicationStatus app={app} />,
  },
  {
    title: "URL",
    class: "url dim",
    tooltip: (app) => formatList(applicationAddresses(app).map((a) => a.label)),
    cell: (app) => <Address app={app} hosts={hosts} />,
  },
  {
    title: "Release",
    width: "15%",
    class: "release",
    tooltip: (app) => app.Commit ?? "",
    cell: (app) => <Release app={app} />,
  },
  {
    title: "Deployed",
    width: "20%",
    class: "wide dim",
    tooltip: (app) => app.DeployedBy ?? "",
    cell: (app) => <Deployed app={app} />,
  },
];

/**
 * Returns the rows of the page and search that the URL selects, or undefined until the first ones have loaded. Without
 * a search, the favorites come first.
 */
export function useApplicationRows() {
  const search = getParam("search").trim();
  const page = Math.max(0, Math.trunc(Number(getParam("page"))) - 1) || 0;
  const nextToken = page > 0 ? String(page * pageSize) : undefined;
  const { data, error, total = 0 } = useApplications({ namespace: namespace.value, search, nextToken });
  const favorites = useFavorites();

  // The page no longer exists, for example in another namespace.
  useEffect(() => {
    if (page > 0 && data?.length === 0) setParam("page", "");
  }, [data]);

  const rest = (data ?? []).filter((app) => !favorites?.some((f) => keyOf(f) === keyOf(app)));
  const apps = search ? (data ?? []) : [...(page === 0 ? (favorites ?? []) : []), ...rest];
  const rows = { apps, favorites: favorites ?? [], search, page, total, error: data ? undefined : error };

  const shown = useRef<typeof rows | undefined>(undefined); // the previous rows stay while the next ones load
  if ((data && favorites) || error) shown.current = rows;
  return shown.current;
}

export function ApplicationList({ rows }: { rows: NonNullable<ReturnType<typeof useApplicationRows>> }) {
  const { apps, favorites, search, page, total, error } = rows;
  const hosts = useUncertified(apps);
  const namespaced = namespace.value === "*" && apps.some((app) => app.Namespace !== "default");
  const top = useRef<HTMLDivElement>(null);

  const turnTo = (next: number) => {
    setParam("page", next > 0 ? String(next + 1) : "");
    top.current?.scrollIntoView();
  };
  const searchField = (
    <input
      class="field"
      type="search"
      placeholder="Name, namespace or host name"
      aria-label="Search applications"
      maxLength={128}
      value={getParam("search")}
      onInput={(e) => {
        if (getParam("page")) setParam("page", "");
        setParam("search", e.currentTarget.value);
      }}
    />
  );

  return (
    <div class="applications" ref={top}>
      <Panel title="Applications" note={search && total > 0 && pluralize(total, "match", "matches")} end={searchField}>
        {apps.length > 0 && <Table columns={columns(favorites, hosts, namespaced)} rows={apps} id={keyOf} />}
        {error ? (
          <p class="empty" role="alert">
            <b>Cannot list the applications</b>
            Reason: {error.message}. See{" "}
            <a class="link" href="jobs">
              Jobs
            </a>{" "}
            instead.
          </p>
        ) : (
          total === 0 && <p class="empty">No matching applications</p>
        )}
        <Pager page={page} total={total} set={turnTo} />
      </Panel>
    </div>
  );
}
