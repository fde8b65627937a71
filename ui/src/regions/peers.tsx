// The regions that a cluster is paired with.
import { missingPermission, useSelf } from "../auth";
import { Panel } from "../components/common";
import { type State, Status } from "../components/icons";
import { useQuery } from "../live";
import { regionNames, regionURL } from "../region";
import type { PeerView, RegionView } from "../types";

const statusIcons: Record<string, State> = { connected: "running", pending: "pending", unreachable: "lost" };

export function Peers() {
  const { data: self } = useSelf();
  const allowed = self && !missingPermission(self, "node:read");
  const { data } = useQuery<RegionView>(allowed ? "v1/region?stale" : null, 15_000, 5_000);
  if (!data?.Peers?.length) return null;

  return (
    <Panel title="Paired regions">
      <ul>
        {data.Peers.map((p) => (
          <li key={p.Name} class="summary">
            <span class="grow">
              <PeerLink peer={p} />
              {p.Message && <p>{p.Message}</p>}
            </span>
            <span>
              <Status state={statusIcons[p.Status] ?? "failed"}>{p.Status}</Status>
            </span>
          </li>
        ))}
      </ul>
    </Panel>
  );
}

function PeerLink({ peer }: { peer: PeerView }) {
  const name = (
    <b>
      <u>{peer.Name}</u>
    </b>
  );
  if (regionNames.includes(peer.Name)) return <a href={regionURL(peer.Name)}>{name}</a>;
  if (!peer.URL?.startsWith("https://")) return <b>{peer.Name}</b>;

  return (
    <a href={`${peer.URL}/ui/`} target="_blank" rel="noopener noreferrer">
      {name}
    </a>
  );
}
