// The releases of a stack or job: who deployed each, what it changed and how that ended.
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { query } from "../api";
import { useMissingPermission } from "../auth";
import { Ago, ErrorPanel, Panel, Summary } from "../components/common";
import { Diff } from "../components/diff";
import { type State, Status } from "../components/icons";
import { capitalize, formatList, inRegion, pluralize, shellQuote, withCheckDisplayNames } from "../format";
import { namespaceFlag } from "../jobs/address";
import { useQuery } from "../live";
import type { Release, ReleaseList, ReleaseVolume, SnapshotRestoreView } from "../types";
import { byAuthor } from "./application";
import { RawChanges, settingsOf, type Subject, subjectPath } from "./changes";

const maxSettings = 6;

/** Abbreviates a commit ID. The commit of a build is short already, and may have a suffix. */
export const shortCommit = (commit: string) => (/^[0-9a-f]{40,}$/.test(commit) ? commit.slice(0, 7) : commit);

/** The panel of releases. buttons are shown next to each, and details in its disclosure. */
export function ReleaseHistory(p: {
  of: Subject;
  title: string;
  max: number;
  running?: number | null; // the version that runs, which is older while the newest has not replaced it
  end?: ComponentChildren;
  buttons?: (r: Release) => ComponentChildren;
  details?: (r: Release) => ComponentChildren;
}) {
  const { data, error } = useQuery<ReleaseList>(subjectPath("releases", p.of, { stale: true }));
  const [all, setAll] = useState(false);
  if (!data) return error ? <ErrorPanel error={error} /> : <p class="panel empty">Loading…</p>;

  const releases = data.Releases ?? [];
  const isUnfinished = (releases[0]?.Verdict.Code ?? "") in outcomes;
  const current = isUnfinished ? releases.find((r) => r.Version === p.running && !r.Drift) : releases[0];
  return (
    <Panel title={p.title} end={p.end}>
      {data.Restoring && <Restore volume={data.Restoring} />}
      <ol class="releases">
        {releases.slice(0, all ? undefined : p.max).map((r, i) => (
          <Row key={`${r.Version} ${r.Drift}`} of={p.of} r={r} current={r === current} details={p.details?.(r)}>
            {i > 0 && p.buttons?.(r)}
          </Row>
        ))}
      </ol>
      {!all && releases.length > p.max && (
        <p class="summary">
          <button type="button" class="btn" onClick={() => setAll(true)}>
            Show all {releases.length}
          </button>
        </p>
      )}
    </Panel>
  );
}

const outcomes: Record<string, [State, string]> = {
  in_progress: ["pending", "In progress"],
  awaiting_promotion: ["pending", "Awaiting promotion"],
  paused: ["blocked", "Paused"],
  overdue: ["failed", "Overdue"],
  failed: ["failed", "Failed"],
  cancelled: ["complete", "Canceled"],
};

function outcomeOf(r: Release, current: boolean): [State, string] {
  if (r.RolledBack) return ["failed", "Failed and rolled back"];
  return outcomes[r.Verdict.Code] ?? (current ? ["running", "Current"] : ["complete", "Deployed"]);
}

function Row(p: { of: Subject; r: Release; current: boolean; details: ComponentChildren; children: ComponentChildren }) {
  const { r } = p;
  const [open, setOpen] = useState(false);
  const [state, label] = outcomeOf(r, p.current);
  const changes = r.Changes ?? [];
  const settings = settingsOf(p.of, changes);
  const more = settings.length - maxSettings;
  const explains = r.Verdict.Reason && r.Verdict.Code in outcomes;
  return (
    <li>
      <div class="release-name">
        <h3>{r.Drift ? `After v${r.Version}` : `v${r.Version}`}</h3>
        <Status state={state}>{label}</Status>
        {r.Tag && <span class="tag">{r.Tag}</span>}
        <small title={r.By}>
          {r.Time && <Ago at={r.Time} />}
          {r.Time && " ago"}
          {byAuthor(r.By)}
        </small>
        {r.Commit && <small title={r.Commit}>commit {shortCommit(r.Commit)}</small>}
      </div>
      <div class="release-body">
        {explains && (
          <p class={state === "failed" ? "failed" : "dim"}>{capitalize(withCheckDisplayNames(r.Verdict.Reason!))}</p>
        )}
        {r.Reason && <p>{capitalize(r.Reason)}</p>}
        {settings.length > 0 && <Diff inline changes={settings.slice(0, maxSettings)} />}
        {settings.length === 0 && !r.Reason && <p class="dim">{r.Version > 0 ? "No changes listed" : "First release"}</p>}
        {(p.details || more > 0 || changes.some((c) => c.Diff)) && (
          <details onToggle={(e) => setOpen(e.currentTarget.open)}>
            <summary>{more > 0 ? `${pluralize(more, "more change")} and details` : "Details"}</summary>
            {open && more > 0 && <Diff inline changes={settings.slice(maxSettings)} />}
            {open && <RawChanges changes={changes} />}
            {open && p.details}
          </details>
        )}
      </div>
      <div class="buttons">{p.children}</div>
    </li>
  );
}

const phases: Record<string, string> = {
  preparing: "Nodes are fetching the images, and nothing has stopped yet.",
  stopping: "The processes that use the data are stopping.",
  replacing: "The contents of the volumes are being replaced.",
};

/** The progress or result of a rollback with data. The cluster continues it when the page is closed. */
function Restore({ volume }: { volume: ReleaseVolume }) {
  const denied = useMissingPermission("volume:read", volume.Namespace);
  const path = query(`v1/volume-restore/${encodeURIComponent(volume.Name)}`, { namespace: volume.Namespace });
  const { data: r, error } = useQuery<SnapshotRestoreView>(denied ? null : path, 2_000);
  if (!r) return error ? <Summary state="unknown">The state of the restore is unknown: {error.message}.</Summary> : null;

  const volumes = formatList((r.Volumes ?? []).map((v) => v.Name));
  const cancel = `drover volume restore --cancel${namespaceFlag(volume.Namespace)} ${shellQuote(volume.Name)}`;
  return (
    <div role="status">
      {r.Phase === "done" && (
        <Summary state="complete">
          <b>Restored {volumes}.</b> The replaced data is in snapshot {r.Previous}.
        </Summary>
      )}
      {r.Phase === "canceled" && (
        <Summary state="failed">
          <b>The restore of {volumes} was canceled:</b> {r.Problem}.{" "}
          {r.Undecided
            ? "Some volumes may have been replaced, so the processes that use them wait. Roll back with data again."
            : "No volume has changed, and the earlier release does not run."}
        </Summary>
      )}
      {phases[r.Phase!] && (
        <Summary state={r.Problem ? "blocked" : "pending"}>
          <b>Restoring {volumes}.</b> {r.Problem ? `Waiting: ${r.Problem}.` : phases[r.Phase!]} To cancel, run{" "}
          <code class="mono">{inRegion(cancel)}</code>
        </Summary>
      )}
    </div>
  );
}
