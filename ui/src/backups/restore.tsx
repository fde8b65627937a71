// Starts, shows and cancels restores of volumes.
import { query, request, write } from "../api";
import { Panel } from "../components/common";
import { Action } from "../components/dialog";
import { type State, Status } from "../components/icons";
import type { Column } from "../components/table";
import { capitalize, formatBytes, formatDate } from "../format";
import { DialogForm, flags, SelectField, TextField, useForm } from "../manage/form";
import { actionColumn } from "../manage/list";
import type { Backup, BackupRestore, BackupVolume, BackupVolumeStatus } from "../types";
import { Rows, VolumeName } from "./rows";

type Volume = { Name: string; Namespace: string };

const restorePath = (v: Volume) =>
  query(`v1/backups/restore/${encodeURIComponent(v.Name)}`, { namespace: v.Namespace });
const command = (v: Volume) =>
  `drover backup restore${flags({ namespace: v.Namespace !== "default" && v.Namespace, volume: v.Name })}`;

const inPlaceHint =
  "Stop its jobs first. The other volumes of its allocation are restored too. Current contents are kept on their node.";

export function RestoreForm({ volume, backups }: { volume: BackupVolumeStatus; backups: Backup[] }) {
  const isSaved = (s: BackupVolume) => s.Key === volume.Key && s.Namespace === volume.Namespace && Boolean(s.Snapshot);
  const choices = backups.flatMap((b) => {
    const saved = b.Volumes?.find(isSaved);
    if (!saved) return [];

    const fault = b.Damaged?.includes(saved.Repository) ? "damaged" : saved.Inconsistent && "may be inconsistent";
    const label = formatDate(saved.Time ?? b.Time) + (fault ? ` (${fault})` : "");
    return [{ id: b.ID, at: b.Time, label, saved }];
  });
  const consistent = choices.find((c) => !c.saved.Inconsistent && !c.saved.Live);
  const preferred = (choices[0]?.saved.Inconsistent && consistent) || choices[0];
  const deleted = volume.Coverage === "deleted";
  const { values: v, bind } = useForm({
    backup: preferred?.id ?? "",
    target: deleted ? "same" : "copy",
    name: `${volume.Name}-copy`,
  });

  const chosen = choices.find((c) => c.id === v.backup);
  const as = v.target === "copy" ? v.name.trim() : undefined;
  const node = volume.Type === "named" ? volume.Node : undefined;
  const run = async () => {
    // A JavaScript number rounds nanoseconds, possibly to before the backup.
    const started = await write<BackupRestore>(restorePath(volume), { As: as, At: chosen!.at + 1e6, Node: node });
    const warnings = started.Warning?.split("\n").map((line) => `${capitalize(line)}.`);
    return warnings && <p>The restore has started. {warnings.join(" ")}</p>;
  };

  return (
    <DialogForm
      submit="Restore"
      danger
      command={command(volume) + flags({ as, at: v.backup, node })}
      ready={Boolean(chosen) && as !== ""}
      run={run}
    >
      <SelectField label="Data of" options={choices.map((c) => [c.id, c.label])} {...bind("backup")} />
      <SelectField
        label="Restore into"
        options={[
          ["copy", "a new volume"],
          ["same", volume.Name],
        ]}
        hint={v.target === "same" ? inPlaceHint : ""}
        {...bind("target")}
      />
      {v.target === "copy" && <TextField label="Name of the new volume" {...bind("name")} />}
    </DialogForm>
  );
}

function progress(r: BackupRestore): [State, string] {
  const active = r.Error ? "failed" : "pending";
  const known: Record<string, [State, string]> = {
    waiting: ["blocked", r.Error ? "waiting for newer data" : "waiting for its old nodes"],
    pending: [active, "waiting for a node with space"],
    running: [active, `${formatBytes(r.Copied)} of ${formatBytes(r.Bytes)}`],
    complete: ["complete", "restored"],
  };
  return known[r.Status] ?? ["unknown", r.Status];
}

const columns: Column<BackupRestore>[] = [
  {
    title: "Volume",
    cell: (r) => (
      <>
        <VolumeName volume={r} />
        <small>
          from {r.Source} in {r.Backup}
          {r.Node && `, on ${r.Node}`}
        </small>
      </>
    ),
  },
  {
    title: "Status",
    cell: (r) => (
      <>
        <Status state={progress(r)[0]}>{progress(r)[1]}</Status>
        {r.Error && <small class="failed">{capitalize(r.Error)}</small>}
        {r.Previous && <small>Previous contents: {r.Previous}</small>}
      </>
    ),
  },
  actionColumn("112px", (r) =>
    r.Status === "complete" || r.Status === "canceled" ? null : (
      <Action
        label="Cancel"
        confirmLabel="Cancel the restore"
        title={`Cancel the restore of ${r.Name}?`}
        capability="volume:write"
        namespace={r.Namespace}
        command={`${command(r)} --cancel`}
        run={() => request(restorePath(r), { method: "DELETE" })}
      >
        The volume keeps its current contents, and a new copy is deleted. Its jobs keep waiting if it has no contents,
        or if it was being restored together with other volumes.
      </Action>
    ),
  ),
];

export function RestoresPanel({ restores }: { restores: BackupRestore[] }) {
  return (
    <Panel title="Restores">
      <Rows columns={columns} rows={restores} id={(r) => r.ID} />
      {restores.some((r) => r.Status === "waiting" && !r.Error) && (
        <div class="buttons footer">
          <Action
            label="Remove the old nodes"
            title="Are the old nodes lost?"
            capability="acl:write"
            command="drover backup restore --warning-nodes"
            run={() => write("v1/backups/lost-nodes")}
          >
            The machines that have not returned can never rejoin, and their volumes are restored from the backup. Power
            them off first, including any that joined after the backup.
          </Action>
        </div>
      )}
    </Panel>
  );
}
