// The environment variables with which the CLI uses a token on another machine.
import { apiBase } from "../api";
import { shellQuote } from "../format";
import { useQuery } from "../live";
import type { AccessInfo } from "../types";
import { Copyable, ErrorLine } from "./form";

const isLoopback = (url: string) => /^(localhost|127(\.\d+){3}|\[::1\])$/.test(new URL(url).hostname);

/** The URL of this page's agent, unless it works only on this machine, such as the end of an SSH tunnel. */
export const remoteBase = apiBase.protocol === "https:" && !isLoopback(apiBase.href) ? apiBase : undefined;

/** Puts the browser's address before those of the servers, which may be private. The CLI accepts no path prefix. */
export function clientAddresses(servers: string[]): string[] {
  const own = remoteBase?.pathname === "/" ? [`https://${remoteBase.hostname}:${remoteBase.port || 443}`] : [];
  return [...new Set([...own, ...servers])];
}

/** The namespace is that of a policy such as "ci@shop". */
export function Environment({ token, policy = "" }: { token: string; policy?: string }) {
  const { data: info, error } = useQuery<AccessInfo>("v1/status/access");
  if (!info) return <ErrorLine error={error} />;
  const addresses = clientAddresses(info.Addresses ?? []);
  const variables = {
    DROVER_ADDR: addresses.join(","),
    DROVER_NAMESPACE: policy.split("@")[1] ?? "default",
    DROVER_TOKEN: token,
    DROVER_CACERT: info.CustomCertificate ? "" : info.CACert.trim(),
  };
  const lines = Object.entries(variables).flatMap(([name, v]) => (v ? [`export ${name}=${shellQuote(v)}`] : []));
  return (
    <>
      <Copyable text={lines.join("\n")} />
      {addresses.every(isLoopback) && <p>These addresses work only on the servers themselves.</p>}
      {info.CustomCertificate && (
        <p>
          The servers use your own certificate. Use one of its names in DROVER_ADDR. If its CA is private, also set
          DROVER_CACERT.
        </p>
      )}
    </>
  );
}
