import { query } from "../api";
import { jobPath } from "../jobs/address";
import { useQuery } from "../live";
import type { Certificate, IngressRoute, JobProblems, ServicesOfNamespace } from "../types";

/** The hosts that have a certificate and those that lack one. They may be wildcards. */
export type KnownHosts = Pick<JobProblems, "Certified" | "Uncertified">;

/** A URL is usable if it has a certificate or needs none. */
export type CertificateState = "usable" | "missing" | "unchecked";

export function certificateState(url: string, known: KnownHosts): CertificateState {
  const host = /^https:\/\/([^/:]+)/.exec(url.toLowerCase())?.[1];
  if (host === undefined) return "usable";

  for (const name of [host, host.replace(/^[^.]+/, "*")]) {
    const isName = (h: string) => h.toLowerCase() === name;
    if (known.Certified?.some(isName)) return "usable";
    if (known.Uncertified?.some(isName)) return "missing";
  }
  return "unchecked";
}

/** Returns the hosts of a namespace for which the cluster orders certificates. Null fetches nothing. */
export function useOrderedHosts(namespace: string | null): KnownHosts {
  const { data } = useQuery<Certificate[]>(namespace && query("v1/ingress/certificates", { namespace, stale: true }));
  const isValid = (c: Certificate) => c.NotAfter > Date.now() * 1e6;
  const hosts = (valid: boolean) => (data ?? []).filter((c) => isValid(c) === valid).map((c) => c.Host);
  return { Certified: hosts(true), Uncertified: hosts(false) };
}

/** Each row of a list makes its own request, so they poll rarely. */
const rowInterval = 30_000;

/** Returns the state of the certificate of a job's URL, or undefined while it loads. */
export function useCertificateState(url: string, Namespace: string, ID?: string): CertificateState | undefined {
  const secure = url.startsWith("https:");
  const path = secure && ID ? `${jobPath({ ID, Namespace }, "/problems")}&stale=true` : null;
  const { data, error } = useQuery<JobProblems>(path, rowInterval, rowInterval);
  return !secure || data || error ? certificateState(url, data ?? {}) : undefined;
}

/** Returns a job that declares a route, or undefined while that is not known. Null fetches nothing. */
export function useRouteJob(route: IngressRoute | null): string | undefined {
  const path = route && query("v1/services", { namespace: route.Namespace, prefix: route.ServiceName, stale: true });
  const { data } = useQuery<ServicesOfNamespace[]>(path, rowInterval, rowInterval);
  const service = data?.flatMap((n) => n.Services ?? []).find((s) => s.ServiceName === route?.ServiceName);
  return route?.Jobs?.[0] ?? service?.Jobs?.[0];
}
