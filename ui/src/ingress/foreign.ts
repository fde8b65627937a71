import type { ForeignPort } from "../types";

/** Reports whether a URL reaches only another program, because its port is left to that program. */
export function isForeign(url: string, ports: ForeignPort[] | null | undefined): boolean {
  const [, scheme, host, explicit] = /^(https?):\/\/\[?([^/]*?)\]?(?::(\d+))?(?:\/|$)/.exec(url) ?? [];
  if (!scheme) return false;

  const port = Number(explicit ?? (scheme === "https" ? 443 : 80));
  return (ports ?? []).some((p) => p.Port === port && p.Protocol === "tcp" && (p.AllNodes || p.HostIP === host));
}
