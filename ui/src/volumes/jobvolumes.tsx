// The volumes of a job, on its page.
import { query } from "../api";
import { Panel } from "../components/common";
import { Table } from "../components/table";
import { useQuery } from "../live";
import type { JobView, VolumeView } from "../types";
import { volumeColumns as c, volumeID } from "./common";

export function JobVolumes({ job }: { job: JobView }) {
  const { data } = useQuery<VolumeView[]>(query("v1/volumes", { namespace: job.Namespace, stale: true }));
  const requests = (job.TaskGroups ?? []).flatMap((g) => Object.values(g.Volumes ?? {}));
  const volumes = (data ?? []).filter(
    (v) =>
      v.Allocations?.some((a) => a.JobID === job.ID && a.Namespace === job.Namespace) ||
      requests.some((r) => r.Source === (r.PerAlloc ? v.Name.replace(/\[\d+\]$/, "") : v.Name)),
  );
  if (volumes.length === 0) return null;
  return (
    <Panel title="Volumes">
      <Table columns={[c.name, c.status, c.type, c.location, c.replicas]} rows={volumes} id={volumeID} />
    </Panel>
  );
}
