// The services of a job, and the URLs of their ingress routes.
import { filterString, query } from "../api";
import { useQuery } from "../live";
import { region } from "../region";
import type { IngressRoute, JobView, ServiceListItem, ServicesOfNamespace } from "../types";

const maxServices = 50;
const maxRoutes = 50;
const maxFilterLength = 1_000;

/** Returns the services that a job registers, and their routes. */
export function useJobServices(job: JobView): { services: ServiceListItem[]; routes: IngressRoute[] } {
  const declared = (job.TaskGroups ?? []).some((g) => [g, ...(g.Tasks ?? [])].some((x) => x.Services?.length));
  const list = (path: string, filter: string, per_page: number) =>
    query(path, { namespace: job.Namespace, stale: true, filter, per_page });
  const { data } = useQuery<ServicesOfNamespace[]>(
    declared ? list("v1/services", `${filterString(job.ID)} in Jobs`, maxServices) : null,
  );
  const services = (data ?? []).flatMap((n) => n.Services ?? []);
  let filter = "";
  for (const s of services) {
    const term = `${filter && " or "}ServiceName == ${filterString(s.ServiceName)}`;
    if (filter.length + term.length < maxFilterLength) filter += term;
  }
  const { data: routes } = useQuery<IngressRoute[]>(filter ? list("v1/ingress", filter, maxRoutes) : null);
  return { services, routes: routes ?? [] };
}

/** An address at which a route is served. */
export interface RouteTarget {
  label: string;
  href?: string; // an http or https URL; absent if a browser cannot open the address
  route: IngressRoute;
}

/** Returns the arguments of the matchers of a rule that have one of the given names and are not negated. */
function matcherArguments(rule: string, names: string): string[] {
  const calls = rule.matchAll(new RegExp(`(!\\s*)?\\b(?:${names})\\(([^)]*)\\)`, "g"));
  return [...calls].flatMap((call) => (call[1] ? [] : [...call[2]!.matchAll(/[`"]([^`"]+)[`"]/g)].map((m) => m[1]!)));
}

/** Returns the host names in a route's rule. */
export const routeHosts = (r: IngressRoute) => matcherArguments(r.Route.Rule, "Host|HostSNI").filter((h) => h !== "*");

function targetsOf(route: IngressRoute): RouteTarget[] {
  const { Rule: rule, Entry: entry = "", Certificate: certificate } = route.Route;
  if (route.TCP) return [{ label: `TCP port ${route.TCP} of every node`, route }];
  const hosts = routeHosts(route);
  if (entry.includes("/")) {
    const label = `entry point ${entry.split("/")[0]}`; // its ports are not part of the route
    return hosts.length > 0 ? hosts.map((host) => ({ label: `${host} on ${label}`, route })) : [{ label, route }];
  }
  const scheme = entry === "https" || entry === "passthrough" || certificate ? "https" : "http";
  // With alternatives, a path may apply to only some of the hosts.
  const paths = matcherArguments(rule, "Path|PathPrefix");
  const path = paths[0]?.startsWith("/") && paths[0] !== "/" ? paths[0] : "";
  if (hosts.length === 0) {
    if (region || /Regexp\(/.test(rule)) return [{ label: rule, route }];
    hosts.push(location.hostname); // every node runs the ingress, including the one that serves this page
  }
  return hosts.map((host) => {
    const label = `${scheme}://${host}${path}`;
    return { label, route, href: /^([\w.-]+|\[[\da-f:]+\])$/i.test(host) ? label : undefined };
  });
}

/** Returns the distinct addresses of routes. An address that is served with and without TLS is listed as HTTPS. */
export function routeTargets(routes: IngressRoute[]): RouteTarget[] {
  const all = new Map(
    routes
      .filter((r) => r.TCP || r.Route.Rule || r.Route.Entry)
      .flatMap(targetsOf)
      .map((t) => [t.label, t]),
  );
  return [...all.values()].filter((t) => !(t.label.startsWith("http:") && all.has(t.label.replace("http:", "https:"))));
}
