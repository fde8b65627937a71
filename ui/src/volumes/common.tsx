// Names, URLs and table columns that the views of volumes share.
import { query } from "../api";
import { NarrowNamespace } from "../components/common";
import { Status, type State } from "../components/icons";
import type { Column } from "../components/table";
import { formatBytes, formatMiB } from "../format";
import type { VolumeView } from "../types";

type VolumeName = Pick<VolumeView, "Name" | "Namespace">;

export const namespaceOf = (v: VolumeName) => v.Namespace ?? "default";
export const volumeID = (v: VolumeView) => `${namespaceOf(v)}/${v.Type}/${v.Name}`;
export const volumeURL = (v: VolumeName) =>
  `volumes/${encodeURIComponent(v.Name)}@${encodeURIComponent(namespaceOf(v))}`;

/** Returns the API path of a volume, or of a route below it. */
export const volumePath = (name: string, namespace: string, tail = "", values = {}) =>
  query(`v1/volume/${encodeURIComponent(name)}${tail}`, { namespace, ...values });

const states: Record<string, State> = { ready: "running", failed: "failed", unavailable: "lost" };

/** Reports whether a pool volume has fewer usable replicas than it should. */
const lacksReplicas = (v: VolumeView) => (v.Replication?.Verified ?? 0) < (v.Pool?.Policy.Replicas ?? 0);

export function VolumeStatus({ volume: v }: { volume: VolumeView }) {
  if (v.AwaitsData) return <Status state="blocked">waiting for data</Status>;
  if (v.Status === "ready" && lacksReplicas(v)) return <Status state="blocked">missing a replica</Status>;
  return <Status state={states[v.Status] ?? "pending"}>{v.MovingTo ? `moving to ${v.MovingTo}` : v.Status}</Status>;
}

const typeNames: Record<string, string> = { created: "directory", nfs: "NFS", smb: "SMB", csi: "CSI" };
export const formatType = (v: VolumeView) => typeNames[v.Type ?? ""] ?? v.Type ?? "";

/** Returns where the data of a volume is. */
export const formatLocation = (v: VolumeView) =>
  v.CSI?.PluginID ?? v.Network?.Source ?? v.NodeName ?? (v.NodeNames ?? []).join(", ");

export const primaryOf = (v: VolumeView) => v.Pool?.Members?.find((m) => m.Role === "primary");

/** Returns the size of a volume's own file system, or "". */
export const formatCapacity = (v: VolumeView) =>
  v.Pool ? formatMiB(v.Pool.CapacityMB) : v.CSI && v.Capacity ? formatBytes(v.Capacity) : "";

export const formatUsed = (v: VolumeView) => (v.Pool?.Created ? formatMiB(primaryOf(v)?.Status.UsedMB ?? 0) : "");

const formatUsers = (v: VolumeView) => [...new Set((v.Allocations ?? []).map((a) => a.JobID))].join(", ");

export const volumeColumns = {
  name: {
    title: "Volume",
    sortBy: "Name",
    tooltip: (v) => v.Name,
    cell: (v) => (
      <>
        <a class="name" href={volumeURL(v)}>
          {v.Name}
        </a>
        <NarrowNamespace name={v.Namespace} />
      </>
    ),
  },
  status: { title: "Status", sortBy: "Status", width: "170px", cell: (v) => <VolumeStatus volume={v} /> },
  type: { title: "Type", sortBy: "Type", class: "wide", width: "96px", cell: formatType },
  location: { title: "Location", class: "wide", cell: formatLocation, tooltip: formatLocation },
  capacity: { title: "Capacity", class: "wide num", width: "96px", cell: formatCapacity },
  replicas: {
    title: "Replicas",
    class: "wide num",
    width: "92px",
    cell: (v) => (v.Pool ? `${v.Replication?.Verified ?? 0} of ${v.Pool.Policy.Replicas ?? 0}` : ""),
  },
  users: { title: "Used by", class: "wide", cell: formatUsers, tooltip: formatUsers },
  namespace: { title: "Namespace", sortBy: "Namespace", class: "wide", width: "120px", cell: namespaceOf },
} satisfies Record<string, Column<VolumeView>>;
