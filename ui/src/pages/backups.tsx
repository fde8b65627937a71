// The off-site backups, the coverage of each volume, and restores.
import { ApiError, query, request } from "../api";
import { RestoreForm, RestoresPanel } from "../backups/restore";
import { Rows, VolumeName } from "../backups/rows";
import { change, Disable, SettingsForm, SettingsPanel } from "../backups/settings";
import { Ago, ErrorPanel, Panel, Summary } from "../components/common";
import { Action } from "../components/dialog";
import { Status } from "../components/icons";
import type { Column } from "../components/table";
import { capitalize, formatBytes, formatDate, pluralize } from "../format";
import { refresh, useQuery } from "../live";
import { DialogButton, ErrorLine, useCan, useTask } from "../manage/form";
import { actionColumn, Properties, Until } from "../manage/list";
import { namespace } from "../overview";
import type { Backup, BackupProgress, BackupRestore, BackupStatus, BackupVolumeStatus } from "../types";

const pollInterval = 2_000; // the event stream does not report progress
const path = (tail: string) => query(`v1/backups${tail}`, { namespace: namespace.value });

export function BackupsPage() {
  const { data, error } = useQuery<BackupStatus>(path("/status"), pollInterval);
  return (
    <>
      <div class="title">
        <h1>Backups</h1>
        <p>Encrypted off-site copies of the state, the volumes and the imported images</p>
      </div>
      {!data && error && <ErrorPanel error={error} />}
      {data && (data.Configured ? <Configured status={data} /> : <NotConfigured declined={!!data.Declined} />)}
    </>
  );
}

function NotConfigured({ declined }: { declined: boolean }) {
  return (
    <div class="panel empty">
      <b>{declined ? "Backups are disabled" : "Backups are not configured"}</b>
      With a bucket and the recovery code, you can rebuild this cluster on empty machines.
      {useCan("acl:write") ? (
        <div class="buttons">
          <DialogButton label="Configure backups" primary>
            <SettingsForm />
          </DialogButton>
          {!declined && <Disable />}
        </div>
      ) : (
        " Configuring them requires a management token."
      )}
    </div>
  );
}

function Configured({ status }: { status: BackupStatus }) {
  const list = useQuery<Backup[]>(path(""), 5 * pollInterval);
  const restores = useQuery<BackupRestore[]>(path("/restores"), pollInterval).data ?? [];
  const backups = [...(list.data ?? [])].reverse();
  const own = backups.filter((b) => !b.Foreign);
  const restoreColumn = actionColumn("112px", (v: BackupVolumeStatus) => <Restore volume={v} backups={own} />);

  return (
    <div class="cols">
      <div class="stack">
        <StatusPanel status={status} />
        {restores.length > 0 && <RestoresPanel restores={restores} />}
        <Panel title="Volumes">
          <Rows
            columns={[...volumeColumns, restoreColumn]}
            rows={status.Volumes ?? []}
            id={(v) => `${v.Namespace} ${v.Key} ${v.Type} ${v.Node}`}
            empty="No volumes."
          />
        </Panel>
      </div>
      <div class="stack">
        {status.Settings && <SettingsPanel settings={status.Settings} />}
        {!list.data && list.error && <ErrorPanel error={list.error} />}
        {list.data && (
          <Panel title="History" note={pluralize(backups.length, "backup")}>
            <Rows columns={backupColumns} rows={backups} id={(b) => b.ID} empty="No backups yet." />
          </Panel>
        )}
      </div>
    </div>
  );
}

const since = (at?: number) =>
  at ? (
    <>
      <Ago at={at} /> ago
    </>
  ) : (
    "never"
  );

function progressText(p: BackupProgress) {
  const verb = { backup: "Backing up", prune: "Removing expired backups", verify: "Verifying" }[p.Operation];
  const count = p.Total > 0 && `${p.Done} of ${p.Total} done`;
  const size = p.TotalBytes > 0 && `${formatBytes(p.Bytes)} of ${formatBytes(p.TotalBytes)}`;
  return [verb ?? p.Operation, count, size].filter(Boolean).join(", ");
}

function StatusPanel({ status: s }: { status: BackupStatus }) {
  return (
    <Panel title="Status">
      <Properties
        rows={[
          ["Last complete", since(s.Complete)],
          ["Next backup", s.Next && <Until key="next" at={s.Next} />],
          ["Last verification", s.Settings && since(s.Verification?.Time)],
        ]}
      />
      <div role="status">
        {s.Paused && <Summary state="blocked">Backups are paused, because this cluster was restored.</Summary>}
        {s.Error && <Summary state="failed">{capitalize(s.Error)}</Summary>}
        {s.Last !== s.Complete && (
          <Summary state="failed">The newest backup is {s.Damaged ? "damaged" : "partial"}.</Summary>
        )}
        {s.Verification?.Errors?.map((e) => (
          <Summary key={e.Repository} state="failed">
            {e.Volume ? `Volume ${e.Volume}` : `Repository ${e.Repository}`} failed verification: {e.Error}
          </Summary>
        ))}
        {s.Progress && <Summary state="pending">{progressText(s.Progress)}</Summary>}
      </div>
      {useCan("operator:backup") && <Buttons paused={s.Paused} running={!!s.Progress} />}
    </Panel>
  );
}

/** Runs a backup or a verification, without a time limit. The last line of the response has the result. */
async function runToEnd(route: string) {
  const res = await request(route, { method: "PUT", signal: new AbortController().signal });
  const lines = (await res.text().catch(() => "")).trim().split("\n");
  const last = JSON.parse(lines.at(-1) || "{}");
  refresh();

  if (last.Error) throw new ApiError(last.Error.Code, last.Error.Message, last.Error.Next);
  if (!last.Backup && !last.Verification) throw new ApiError("unknown", "the connection to the leader was lost");
}

function Buttons({ paused, running }: { paused: boolean; running: boolean }) {
  const { busy, error, start } = useTask();
  const button = (label: string, route: string, title: string) => (
    <button type="button" class="btn" disabled={busy} title={title} onClick={() => start(() => runToEnd(route))}>
      {label}
    </button>
  );

  return (
    <div class="buttons footer">
      {paused ? (
        <Action
          label="Resume"
          title="Does this cluster replace the original?"
          capability="acl:write"
          command="drover backup resume"
          run={() => change("PUT", "v1/backups/resume")}
        >
          The cluster becomes active, and takes over the backup location. Do not resume in a rehearsal.
        </Action>
      ) : (
        button("Back up now", "v1/backups", "drover backup create")
      )}
      {button("Verify all data", "v1/backups/verify", "drover backup verify")}
      {running && (
        <Action
          label="Stop"
          title="Stop the running operation?"
          capability="operator:backup"
          command="drover backup cancel"
          run={() => change("PUT", "v1/backups/cancel")}
        >
          Earlier backups are not affected. A canceled scheduled backup starts again one interval later.
        </Action>
      )}
      <ErrorLine error={error} />
    </div>
  );
}

function Restore({ volume, backups }: { volume: BackupVolumeStatus; backups: Backup[] }) {
  const mayRestore = useCan("volume:write", volume.Namespace);
  if (!mayRestore || !volume.Time || backups.length === 0) return null;
  return (
    <DialogButton label="Restore" title={`Restore ${volume.Name}`}>
      <RestoreForm volume={volume} backups={backups} />
    </DialogButton>
  );
}

const coverages: Record<string, string> = {
  snapshot: "read from a snapshot",
  live: "read live",
  "not-covered": "not covered",
};

const volumeColumns: Column<BackupVolumeStatus>[] = [
  {
    title: "Volume",
    cell: (v) => (
      <>
        <VolumeName volume={v} />
        <small>
          {v.Type}
          {v.Node && ` on ${v.Node}`}, {coverages[v.Coverage] ?? v.Coverage}
        </small>
        {v.Error && <small class="failed">Not saved: {v.Error}</small>}
        {v.Inconsistent && <small class="failed">May be inconsistent: {v.Inconsistent}</small>}
        {v.VerifyError && <small class="failed">Failed verification: {v.VerifyError}</small>}
      </>
    ),
  },
  { title: "Saved", width: "104px", cell: (v) => since(v.Time) },
  { title: "Size", class: "wide", width: "88px", cell: (v) => v.Time && formatBytes(v.Bytes ?? 0) },
  {
    title: "Verified",
    class: "wide",
    width: "104px",
    cell: (v) => v.Time && (v.VerifyError ? "failed" : since(v.VerifiedAt)),
  },
];

const backupColumns: Column<Backup>[] = [
  {
    title: "Started",
    tooltip: (b) => b.ID,
    cell: (b) => (
      <>
        {formatDate(b.Time)}
        <small>
          {formatBytes(b.Bytes)}, {formatBytes(b.Uploaded)} uploaded
        </small>
        {b.Foreign && <small class="failed">Written by another copy of this cluster</small>}
      </>
    ),
  },
  {
    title: "Status",
    width: "120px",
    cell: (b) => {
      const fault = b.Damaged?.length ? "damaged" : b.Partial && "partial";
      if (!fault && b.Unverified) return <Status state="unknown">unverified</Status>;
      return <Status state={fault ? "failed" : "complete"}>{fault || "complete"}</Status>;
    },
  },
];
