// Searches the cluster for the command palette.
import { filterString, query, read, write } from "../api";
import { applicationOfJob, applicationURL } from "../apps/application";
import { missingPermission } from "../auth";
import { shortID } from "../format";
import { routeHosts } from "../jobs/urls";
import { allocURL, jobURL, nodeURL, serviceURL, variableURL } from "../router";
import type { ACLSelf, ApplicationListItem, DeploymentView, FuzzySearchAnswer, NodeListItem } from "../types";
import type { AllocListItem, ServicesOfNamespace, VariableMetadata, VolumeView } from "../types";

export interface SearchResult {
  name: string;
  detail: string;
  url: string;
  run?: () => void; // called instead of navigating
}

/** The number of results of each kind. */
const perKind = 6;
const maxLength = 128;

async function list<T>(path: string, params: Record<string, string>): Promise<T[]> {
  return (await read<T[]>(query(path, { stale: true, namespace: "*", per_page: perKind, ...params }))).data ?? [];
}

const contains = (field: string, text: string) => ({ filter: `${field} contains ${filterString(text)}` });

const hostOf = (text: string) =>
  text
    .toLowerCase()
    .replace(/^https?:\/\//, "")
    .split(/[/:?#]/)[0]!;

/** Finds applications by name or host name. The text may be a pasted URL. */
async function applications(text: string): Promise<SearchResult[]> {
  const search = hostOf(text);
  const apps = search.length < 2 ? [] : await list<ApplicationListItem>("v1/applications", { search });
  return apps.map((app) => {
    const host = (app.Routes ?? []).flatMap(routeHosts).find((name) => name.includes(search));
    const url = applicationURL(app);
    if (!host || app.Name.toLowerCase().includes(search)) {
      return { name: app.Name, detail: `application in ${app.Namespace}`, url };
    }
    return { name: host, detail: `host of application ${app.Name} in ${app.Namespace}`, url };
  });
}

async function byName(text: string): Promise<SearchResult[]> {
  const { Matches } = await write<FuzzySearchAnswer>("v1/search/fuzzy?stale&namespace=*", { Text: text });
  const matches = (kind: string, max = perKind) =>
    (Matches?.[kind] ?? []).slice(0, max).map((m) => ({ name: m.ID, scope: m.Scope ?? [] }));
  return [
    ...matches("jobs", 10).map(({ name, scope }) => ({
      name,
      detail: `job in ${scope[0]}`,
      url: jobURL(name, scope[0]!),
    })),
    ...matches("nodes").map(({ name, scope }) => ({ name, detail: "node", url: nodeURL(scope[0]!) })),
    ...matches("images").map(({ name, scope }) => ({
      name,
      detail: `image of ${scope[1]} in ${scope[0]}`,
      url: applicationURL(applicationOfJob(scope[1]!, scope[0]!)),
    })),
    ...matches("allocs").map(({ name, scope }) => ({
      name,
      detail: `allocation ${shortID(scope[1]!)}`,
      url: allocURL(scope[1]!),
    })),
  ];
}

/** Returns the searches that apply to a text, in the order of their results, each with the capability that it needs. */
function searches(text: string): [capability: string, search: () => Promise<SearchResult[]>][] {
  const prefix = text.toLowerCase();
  const byID =
    <T extends { ID: string }>(path: string, describe: (x: T) => [detail: string, url: string]) =>
    async () =>
      (/^[0-9a-f][0-9a-f-]{2,}$/.test(prefix) ? await list<T>(path, { prefix }) : [])
        .filter((x) => x.ID.startsWith(prefix))
        .map((x) => ({ name: shortID(x.ID), detail: describe(x)[0], url: describe(x)[1] }));
  const services = async () =>
    (await list<ServicesOfNamespace>("v1/services", contains("ServiceName", text)))
      .flatMap((n) => n.Services ?? [])
      .map((s) => ({
        name: s.ServiceName,
        detail: `service in ${s.Namespace}`,
        url: serviceURL(s.ServiceName, s.Namespace),
      }));
  const volumes = async () =>
    (await list<VolumeView>("v1/volumes", contains("Name", text))).map(({ Name, Namespace = "default" }) => ({
      name: Name,
      detail: `volume in ${Namespace}`,
      url: `volumes/${encodeURIComponent(Name)}@${encodeURIComponent(Namespace)}`,
    }));
  const variables = async () =>
    (await list<VariableMetadata>("v1/vars", contains("Path", text))).map((v) => ({
      name: v.Path,
      detail: `variable in ${v.Namespace}`,
      url: variableURL(v.Path, v.Namespace),
    }));
  return [
    ["status", () => applications(text)],
    ["status", () => byName(text)],
    ["read-job", byID<AllocListItem>("v1/allocations", (a) => [`allocation ${a.Name}`, allocURL(a.ID)])],
    ["node:read", byID<NodeListItem>("v1/nodes", (n) => [`node ${n.Name}`, nodeURL(n.ID)])],
    [
      "read-job",
      byID<DeploymentView>("v1/deployments", (d) => [`deployment of ${d.JobID}`, jobURL(d.JobID, d.Namespace)]),
    ],
    ["read-job", services],
    ["volume:read", volumes],
    ["variables", variables],
  ];
}

/** Reads the user's capabilities in a namespace that they have access to. */
async function readSelf(): Promise<ACLSelf> {
  const inNamespace = async (namespace: string) =>
    (await read<ACLSelf>(query("v1/acl/token/self", { namespace, stale: true }))).data!;
  const self = await inNamespace("default");
  return !self.Namespaces?.length || self.Namespaces.includes("default") ? self : inNamespace(self.Namespaces[0]!);
}

let self: ACLSelf | undefined;

/** Searches everything that the user may list. The error is that of a search that failed. */
export async function searchCluster(text: string): Promise<{ hits: SearchResult[]; error?: string }> {
  self ??= await readSelf();
  const results = await Promise.allSettled(
    searches(text.slice(0, maxLength))
      .filter(([capability]) => capability === "status" || !missingPermission(self, capability))
      .map(([, search]) => search()),
  );
  const found = results.flatMap((r) => (r.status === "fulfilled" ? r.value : []));
  const hits = [...new Map(found.map((h) => [`${h.url} ${h.name}`, h])).values()];
  // A name matches all allocations of its job, which would otherwise bury the other kinds.
  const rank = (h: SearchResult) => Number(h.url.startsWith("allocations/") && h.name.endsWith("]"));
  const exact = (h: SearchResult) => Number(h.name === text);
  hits.sort((a, b) => exact(b) - exact(a) || rank(a) - rank(b));
  return { hits, error: results.find((r) => r.status === "rejected")?.reason.message };
}
