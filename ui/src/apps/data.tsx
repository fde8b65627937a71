// The Data tab of an application: its volumes, with their use, snapshots and last backup.
import "./data.css";
import { query } from "../api";
import { useMissingPermission } from "../auth";
import { Ago, ErrorPanel, Panel, Summary } from "../components/common";
import { Status } from "../components/icons";
import { capitalize } from "../format";
import { jobPath } from "../jobs/address";
import { useQuery } from "../live";
import { useCan } from "../manage/form";
import { Properties } from "../manage/list";
import type {
  ApplicationView,
  ApplicationVolume,
  BackupStatus,
  JobVersionsAnswer,
  StackView,
  VolumeSnapshot,
  VolumeView,
} from "../types";
import { TakeSnapshot } from "../volumes/actions";
import {
  formatCapacity,
  formatLocation,
  formatType,
  formatUsed,
  namespaceOf,
  VolumeStatus,
  volumeID,
  volumePath,
  volumeURL,
} from "../volumes/common";
import { SnapshotList } from "../volumes/snapshots";

export function DataTab({ app }: { app: ApplicationView }) {
  const requests = app.Volumes ?? [];
  const enabled = useCan("volume:read", app.Namespace) && requests.length > 0;
  const { data, error } = useQuery<VolumeView[]>(enabled ? query("v1/volumes", { namespace: app.Namespace }) : null);
  const denied = useMissingPermission("volume:read", app.Namespace);

  if (requests.length === 0) {
    return (
      <div class="panel empty">
        <b>No volumes</b>
        Files that {app.Name} writes in its containers are lost when those are replaced.
      </div>
    );
  }
  if (denied) return <p class="panel empty">Viewing volumes {denied}.</p>;
  if (!data) return error ? <ErrorPanel error={error} /> : <p class="dim">Loading…</p>;

  return (
    <div class="stack wrapped app-data">
      {requests.map((r) => {
        const volumes = data.filter((v) => r.Name === (r.PerAlloc ? v.Name.replace(/\[\d+\]$/, "") : v.Name));
        return volumes.length > 0 ? (
          volumes.map((v) => <Volume key={volumeID(v)} app={app} request={r} listed={v} />)
        ) : (
          <Panel key={r.Name} title={r.Name} note="does not exist yet">
            <Properties rows={[["Mounted", mountsOf(r)]]} />
          </Panel>
        );
      })}
    </div>
  );
}

const mountsOf = (r: ApplicationVolume) =>
  r.Mounts?.map((m) => (
    <div key={m.Process + m.Path}>
      in {m.Process} at <span class="mono">{m.Path}</span>
      {m.ReadOnly && ", read-only"}
    </div>
  ));

function Volume({ app, request, listed }: { app: ApplicationView; request: ApplicationVolume; listed: VolumeView }) {
  // Lists lack the current use of a pool volume.
  const v = useQuery<VolumeView>(listed.Pool ? volumePath(listed.Name, app.Namespace) : null).data ?? listed;
  const hasSnapshots = v.Pool?.Created && v.Status !== "deleting";
  const end = (
    <span class="buttons">
      {v.Pool && ["ready", "moving"].includes(v.Status) && <TakeSnapshot volume={v} />}
      <a class="job-link" href={volumeURL(v)} aria-label={`Volume ${v.Name}`}>
        Volume
      </a>
    </span>
  );
  return (
    <Panel title={v.Name} note={<VolumeStatus volume={v} />} end={end}>
      <Properties
        rows={[
          ["Mounted", mountsOf(request)],
          ["Used", formatUsed(v) ? `${formatUsed(v)} of ${formatCapacity(v)}` : "not measured"],
          ["Storage", [`${formatType(v)} volume`, formatLocation(v)].filter(Boolean).join(" on ")],
          ["Last backup", <LastBackup key="backup" volume={v} />],
          ["Snapshots", !v.Pool && "None: only pool volumes have snapshots."],
        ]}
      />
      {v.Problem && <Summary state="failed">{capitalize(v.Problem)}</Summary>}
      {hasSnapshots && <SnapshotList volume={v} describe={(s) => <Occasion app={app} snapshot={s} />} />}
    </Panel>
  );
}

const withoutBackup: Record<string, string> = {
  "not-covered": "Volumes of this type are not backed up, so back up its storage separately.",
  excluded: "The volume is excluded from backups. Remove backup = false to include it.",
};

function LastBackup({ volume: v }: { volume: VolumeView }) {
  const { data, error } = useQuery<BackupStatus>(query("v1/backups/status", { namespace: namespaceOf(v) }));
  if (!data) return <>{error ? `Unknown: ${error.message}` : "…"}</>;

  // A named volume has a row for each node. The oldest tells what is safe.
  const [row] = (data.Volumes ?? [])
    .filter((b) => b.Name === v.Name && b.Namespace === namespaceOf(v) && b.Coverage !== "deleted")
    .sort((a, b) => (a.Time ?? 0) - (b.Time ?? 0));
  const problem =
    withoutBackup[row?.Coverage ?? ""] ||
    (!data.Configured && "Backups are not set up. An administrator can do that under Backups.") ||
    (data.Paused && "Backups are paused.") ||
    (row?.Error && `The newest backup could not save it: ${row.Error}`) ||
    (row?.Inconsistent && `Its newest backup may be inconsistent: ${row.Inconsistent}`) ||
    (row?.VerifyError && `Its backup failed verification: ${row.VerifyError}`);
  return (
    <>
      <Status state={row?.Time && !problem ? "running" : "blocked"}>
        {row?.Time ? <Ago at={row.Time} /> : "None"}
        {row?.Time ? " ago" : ""}
      </Status>
      <p class="dim">{problem || (!row?.Time && "The next backup will include it.")}</p>
    </>
  );
}

/** Tells why a snapshot was taken. The job that took it need not mount the volume, but the name starts with its ID. */
function Occasion({ app, snapshot: s }: { app: ApplicationView; snapshot: VolumeSnapshot }) {
  const ID = app.Jobs?.find((id) => s.Name.replace(/(-\d+){1,2}$/, "") === `update-${id}`);
  const versions = useQuery<JobVersionsAnswer>(ID ? jobPath({ ID, Namespace: app.Namespace }, "/versions") : null).data;
  const stackPath = query(`v1/stack/${encodeURIComponent(app.Name)}`, { namespace: app.Namespace });
  const stack = useQuery<StackView>(ID && app.IsStack ? stackPath : null).data;

  const version = versions?.Versions?.find((j) => j.Rollout?.Snapshots?.some((u) => u.ID === s.ID))?.Version;
  const releases = (stack?.Versions ?? []).filter((k) => k.Jobs?.some((j) => j.ID === ID && j.Version === version));
  const release = app.IsStack ? releases.map((k) => k.Version).sort((a, b) => a - b)[0] : version;
  if (release !== undefined) return <>before release v{release}</>;
  return <>{s.Name.startsWith("update-") ? "before a release" : s.Kind}</>;
}
