// The sites of a cluster and the paths of the pod network between them.
import "./sites.css";
import { ErrorPanel } from "../components/common";
import { type State, Status, StatusIcon } from "../components/icons";
import { formatCount, pluralize } from "../format";
import { useQuery } from "../live";
import { nodeURL } from "../router";
import type { Site, SiteMap, SitePath } from "../types";

const pollInterval = 5_000; // round trips change without an event
const maxDrawnSites = 6;
const maxListedPaths = 10;

const siteIcons: Record<string, State> = { ready: "running", degraded: "blocked", unreachable: "lost" };
const faults: Record<string, string> = {
  site_unreachable: "site unreachable",
  no_wireguard: "no WireGuard",
  no_relay: "no relay",
  relay_down: "relay down",
  packet_loss: "packet loss on 4791/udp",
};

export function Sites() {
  const { data, error } = useQuery<SiteMap>("v1/sites?stale", pollInterval);
  if (!data) return error ? <ErrorPanel error={error} /> : null;
  const sites = data.Sites ?? [];
  if (sites.length < 2) return null;

  const paths = [...(data.Paths ?? [])].sort((a, b) => Number(!a.Fault) - Number(!b.Fault));
  const drawn = sites.length <= maxDrawnSites;
  const pointOf = (name: string) => position(sites, name);
  return (
    <section class="panel sites" aria-label="Sites">
      <div class={drawn ? `site-graph of-${sites.length}` : undefined}>
        {drawn && (
          <svg class="site-lines" aria-hidden="true">
            {paths.map((p) => {
              const [a, b] = [pointOf(p.A), pointOf(p.B)];
              return <line key={pathKey(p)} class={`path-${p.Status}`} x1={a.left} y1={a.top} x2={b.left} y2={b.top} />;
            })}
          </svg>
        )}
        <ul class="site-boxes">
          {sites.map((s) => (
            <li key={s.Name} class={`site-${s.Status}`} style={pointOf(s.Name)}>
              <SiteSummary site={s} server={data.Server} />
            </li>
          ))}
        </ul>
      </div>
      <div>
        <h2>Paths between sites</h2>
        <ul class="site-paths">
          {paths.slice(0, maxListedPaths).map((p) => (
            <PathItem key={pathKey(p)} path={p} />
          ))}
        </ul>
        {paths.length === 0 && <p class="dim">Fewer than two sites have a pod network.</p>}
        {paths.length > maxListedPaths && (
          <p class="dim">
            {formatCount(paths.length - maxListedPaths)} more: <code class="mono">drover site list</code>
          </p>
        )}
      </div>
    </section>
  );
}

const pathKey = (p: SitePath) => `${p.A}/${p.B}`;

/** Returns the center of a site's box. The sites form an ellipse, so that no line passes through a third box. */
function position(sites: Site[], name: string) {
  const start = sites.length === 2 ? -Math.PI / 2 : 0;
  const angle = start + (2 * Math.PI * sites.findIndex((s) => s.Name === name)) / sites.length;
  const height = sites.length === 3 ? 100 / 1.5 : 50;
  return { left: `${50 + 50 * Math.sin(angle)}%`, top: `${height * (1 - Math.cos(angle))}%` };
}

function SiteSummary({ site: s, server }: { site: Site; server: string }) {
  const access = s.Public === 0 ? "outbound-only" : s.Public === s.Nodes ? "public" : `${s.Public} public`;
  return (
    <>
      <Status state={siteIcons[s.Status] ?? "unknown"}>
        <b title={s.Name}>{s.Name}</b> {s.Status}
      </Status>
      <small>
        {formatCount(s.Ready)} of {pluralize(s.Nodes, "node")}, {access}
      </small>
      {s.RoundTrip ? <small>{`${(s.RoundTrip / 1e6).toFixed(1)} ms from ${server}`}</small> : null}
      {s.HoldsQuorum && <small>holds the quorum</small>}
    </>
  );
}

function PathItem({ path: p }: { path: SitePath }) {
  return (
    <li>
      <svg class="sample" aria-hidden="true">
        <line class={`path-${p.Status}`} x1="0" y1="50%" x2="100%" y2="50%" />
      </svg>
      <span>
        <b>
          {p.A} – {p.B}
        </b>{" "}
        {p.Status}
        {p.RelayID && (
          <>
            {" through "}
            <a href={nodeURL(p.RelayID)}>{p.Relay}</a>
          </>
        )}
        {p.Fault && `: ${faults[p.Fault] ?? p.Fault}`}
      </span>
      {p.Fault && <StatusIcon state="failed" />}
    </li>
  );
}
