// The snapshots of the cluster's state that each server writes to its own disk.
import { query } from "../api";
import { capitalize, formatBytes, formatDuration } from "../format";
import { useQuery } from "../live";
import type { ServerHealth, SnapshotFiles } from "../types";
import { Ago, Panel } from "./common";
import { Status } from "./icons";
import { type Column, Table } from "./table";

const pollInterval = 30_000;

const columns: Column<ServerHealth>[] = [
  { title: "Server", width: "25%", cell: (s) => s.Name },
  { title: "Snapshots", cell: (s) => (s.Alive ? <Schedule server={s.ID} /> : <Status state="unknown">unknown</Status>) },
];

export const ScheduledSnapshots = ({ servers }: { servers: ServerHealth[] }) => (
  <Panel title="Scheduled snapshots" note="set in each server's configuration">
    <div class="wrapped">
      <Table columns={columns} rows={servers} id={(s) => s.ID} />
    </div>
  </Panel>
);

function Schedule({ server }: { server: string }) {
  const path = query("v1/operator/snapshots", { server_id: server });
  const { data, error } = useQuery<SnapshotFiles>(path, pollInterval, pollInterval);
  if (error) return <Status state="unknown">{capitalize(error.message)}</Status>;
  if (!data) return null;
  if (!data.Interval) return <Status state="blocked">Not scheduled</Status>;
  const files = data.Files ?? [];
  const latest = files[0];
  return (
    <>
      <Status state={data.LastError ? "failed" : latest ? "running" : "pending"}>
        {latest ? (
          <>
            Has the state of <Ago at={Math.max(latest.Time, latest.Confirmed)} /> ago, {formatBytes(latest.Bytes)}
          </>
        ) : (
          "No snapshot yet"
        )}
      </Status>
      {data.LastError && <small class="failed">{capitalize(data.LastError)}</small>}
      <small>
        Every {formatDuration(data.Interval / 1e6)}; {files.length} of at most {data.Retain} in {data.Directory}
      </small>
    </>
  );
}
