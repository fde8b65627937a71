// The rollback of a stack or job, with or without its data. It has the guards of `drover job revert`.
import "../manage/manage.css";
import type { ComponentChildren } from "preact";
import { useEffect, useState } from "preact/hooks";
import { ApiError, query, read, write } from "../api";
import { useMissingPermission } from "../auth";
import { Action } from "../components/dialog";
import { Diff } from "../components/diff";
import { capitalize, formatAge, formatDate, formatList, shellQuote } from "../format";
import { namespaceFlag } from "../jobs/address";
import { ErrorLine, toApiError } from "../manage/form";
import type { DataRevertAnswer, RollbackPlan } from "../types";
import { Downtime, RawChanges, settingsOf, type Subject, subjectPath } from "./changes";

/** What the user confirms. It is read once, so that it cannot change unnoticed. */
interface Preview {
  version: number;
  withData: boolean;
  plan?: RollbackPlan;
  data?: DataRevertAnswer;
  error?: ApiError;
}

const kindOf = (of: Subject) => (of.IsStack ? "stack" : "job");

const fetchPlan = async (of: Subject, to: number) =>
  (await read<RollbackPlan>(subjectPath("revert-plan", of, { to }))).data!;

const revertData = (of: Subject, body: object) =>
  write<DataRevertAnswer>(
    query(`v1/revert-data/${kindOf(of)}/${encodeURIComponent(of.Name)}`, { namespace: of.Namespace }),
    body,
  );

async function loadPreview(of: Subject, version: number, withData: boolean): Promise<Preview> {
  const preview: Preview = { version, withData };
  try {
    preview.plan = await fetchPlan(of, version);
    if (withData) preview.data = await revertData(of, { Version: version, DryRun: true });
  } catch (e) {
    preview.error = toApiError(e);
  }
  return preview;
}

async function rollBack(of: Subject, { version, plan, data }: Preview) {
  if (plan && (await fetchPlan(of, version)).Basis !== plan.Basis) {
    const next = "Close this dialog and open it again to see what a rollback would do now.";
    throw new ApiError("conflict", `nothing was rolled back, because ${of.Name} has changed since this preview`, next);
  }
  if (data) return revertData(of, { Version: version, Digest: data.Digest });

  const body = of.IsStack
    ? { Version: version, SkipJobs: true }
    : { JobVersion: version, EnforcePriorVersion: plan?.Version };
  return write(query(`v1/${kindOf(of)}/${encodeURIComponent(of.Name)}/revert`, { namespace: of.Namespace }), body);
}

/** A button that previews a rollback. withData preselects the restore. Children are shown above the preview. */
export function Rollback(p: {
  of: Subject;
  version: number;
  withData?: boolean;
  label?: string;
  onOpen?: () => void;
  onDone?: () => void;
  children?: ComponentChildren;
}) {
  const { of, version } = p;
  const [open, setOpen] = useState(false);
  const [withData, setWithData] = useState(false);
  const [loaded, setLoaded] = useState<Preview>();
  const noRestore = useMissingPermission("volume:write", of.Namespace);
  useEffect(() => {
    let active = open;
    if (open) void loadPreview(of, version, withData).then((preview) => active && setLoaded(preview));
    return () => {
      active = false;
    };
  }, [open, version, withData]);

  const preview = loaded?.version === version && loaded.withData === withData ? loaded : undefined;
  const target = of.IsStack ? ` --to ${version} ${shellQuote(of.Name)}` : ` ${shellQuote(of.Name)} ${version}`;
  return (
    <Action
      label={p.label ?? (p.withData ? "Roll back with data" : "Roll back")}
      confirmLabel={withData ? "Roll back with data" : "Roll back"}
      danger={withData}
      capability={p.withData && noRestore ? "volume:write" : "submit-job"}
      namespace={of.Namespace}
      title={`Roll back ${of.Name} to v${version}?`}
      command={`drover ${kindOf(of)} revert${withData ? " --data" : ""}${namespaceFlag(of.Namespace)}${target}`}
      ready={Boolean(preview && !preview.error)}
      onOpen={() => {
        setLoaded(undefined);
        setWithData(Boolean(p.withData));
        setOpen(true);
        p.onOpen?.();
      }}
      onClose={() => setOpen(false)}
      run={() => rollBack(of, preview!).then(p.onDone)}
    >
      {p.children}
      {(withData || loaded?.plan?.HasSnapshots) && (
        <label class="tick">
          <input
            type="checkbox"
            checked={withData}
            disabled={noRestore !== ""}
            onChange={(e) => setWithData(e.currentTarget.checked)}
          />
          <span>
            Also restore the data
            {(noRestore || !withData) && (
              <small>{capitalize(noRestore) || `Volumes return to their contents from the end of v${version}.`}</small>
            )}
          </span>
        </label>
      )}
      {preview ? <Effects of={of} preview={preview} /> : <p class="dim">Planning…</p>}
    </Action>
  );
}

function Effects({ of, preview: { plan, data, error } }: { of: Subject; preview: Preview }) {
  if (error || !plan) return <ErrorLine error={error} />;

  const changes = plan.Changes ?? [];
  const settings = settingsOf(of, changes);
  const unavailable = (plan.Unavailable ?? []).map(
    ({ Job, Group }) => of.Processes?.find((p) => p.Job === Job && p.Group === Group)?.Name ?? Group,
  );
  const snapshots = data?.Restore.Volumes?.map((v) => `${v.Name} is restored from snapshot ${v.Snapshot}.`);
  const steps = (data ? [...(snapshots ?? []), ...(data.Notes ?? [])] : plan.Steps) ?? [];
  return (
    <div class="rollback">
      {data ? <DataEffects of={of} data={data} /> : <p class="kept">The data in volumes stays as it is.</p>}
      {!data && <Downtime names={unavailable} />}
      {!data && plan.NewerData && (
        <p class="loss">The image of {formatList(plan.NewerData)} changes, and may not read its current data.</p>
      )}
      {plan.Warnings?.map((w) => (
        <p key={w} class="caution">
          {capitalize(w)}.
        </p>
      ))}

      <h2>Changes</h2>
      {settings.length > 0 ? <Diff inline changes={settings} /> : <p>No settings change.</p>}
      <p>
        Replaced replicas lose what they wrote outside of volumes. The values of env files roll back, but other secrets
        keep their current values.
      </p>
      {(steps.length > 0 || changes.some((c) => c.Diff)) && (
        <details>
          <summary>Details</summary>
          {steps.map((step) => (
            <p key={step}>{step}</p>
          ))}
          <RawChanges changes={changes} />
        </details>
      )}
    </div>
  );
}

function DataEffects({ of, data }: { of: Subject; data: DataRevertAnswer }) {
  const stops = (data.Stops ?? []).map((k) => (k.Namespace === of.Namespace ? k.ID : `${k.ID} in ${k.Namespace}`));
  return (
    <div class="loss">
      {data.Restore.Volumes?.map((v) => (
        <p key={v.Name}>
          Volume <b>{v.Name}</b> returns to its contents of <b class="age">{formatAge(v.Time)} ago</b> (
          {formatDate(v.Time)}).
        </p>
      ))}
      <p>Later writes are set aside in a new snapshot, and are not merged.</p>
      <p>
        Down during the restore: <b>{stops.join(", ")}</b>.
      </p>
    </div>
  );
}
