// Comparing the versions of a job, and returning to an earlier one.
import { useRef, useState } from "preact/hooks";
import { query } from "../api";
import { Rollback } from "../apps/rollback";
import { Diff } from "../components/diff";
import { jobSpec } from "../components/submission";
import { formatAge, formatList, pluralize } from "../format";
import { useQuery } from "../live";
import type { DeploymentView, Job, JobVersionsAnswer, JobView } from "../types";

const versionsPath = (job: JobView, params = {}) =>
  query(`v1/job/${encodeURIComponent(job.ID)}/versions`, { namespace: job.Namespace, stale: true, ...params });

export const useVersions = (job: JobView) => useQuery<JobVersionsAnswer>(versionsPath(job)).data;

export const jobSubject = (job: JobView) => ({ Name: job.ID, Namespace: job.Namespace, IsStack: false });

/** Returns the status of a version's deployment, or "" if it has none. */
const versionOutcome = (v: Job, deployments: DeploymentView[]) =>
  deployments.find((d) => d.JobVersion === v.Version)?.Status ?? "";

/** Lists the images of a version without their paths. The start of the digest tells two builds of a tag apart. */
function versionImages(v: Job): string {
  const images = (v.TaskGroups ?? []).flatMap((g) => g.Tasks ?? []).map((t) => String(t.Config?.image ?? ""));
  const short = images.filter(Boolean).map((image) => image.replace(/.*\//, "").replace(/@sha256:(\w{12})\w*/, "@$1"));
  return short.length > 0 ? formatList([...new Set(short)], 3) : "";
}

/** Reports whether two versions differ in more than their counts. */
function differs(a: Job, b: Job): boolean {
  const text = (v: Job) =>
    JSON.stringify({
      ...jobSpec(v),
      RegionalCopy: undefined,
      TaskGroups: v.TaskGroups?.map((g) => ({ ...g, Count: 0 })),
    });
  return text(a) !== text(b);
}

/** A deployment of no allocations proves nothing. */
const becameHealthy = ({ Rollout: r }: Job) =>
  r && (r.Status === "successful" || r.Proven) && Object.values(r.Groups ?? {}).some((g) => g.Best);

function VersionSelect(p: {
  label?: string;
  versions: Job[];
  value: number;
  note: (v: Job) => string | false;
  onChange: (version: number) => void;
}) {
  const describe = (v: Job) =>
    [`v${v.Version}`, v.VersionTag?.Name, versionImages(v), p.note(v), `${formatAge(v.SubmitTime)} ago`]
      .filter(Boolean)
      .join(", ");
  return (
    <select class="field" aria-label={p.label} value={p.value} onChange={(e) => p.onChange(+e.currentTarget.value)}>
      {p.versions.map((v) => (
        <option key={v.Version} value={v.Version}>
          {describe(v)}
        </option>
      ))}
    </select>
  );
}

/** Reverts a job to a version of the user's choice, by default the last stable one, like `drover job revert`. */
export function RollBack({ job, deployments }: { job: JobView; deployments: DeploymentView[] }) {
  const [current, ...earlier] = useVersions(job)?.Versions ?? [];
  const [chosen, setChosen] = useState<number>();
  const different = earlier.filter((v) => v.CreateIndex === job.CreateIndex && differs(v, current!));
  const working = different.find(becameHealthy) ?? different[0] ?? earlier[0];
  const version = earlier.find((v) => v.Version === chosen) ?? working;
  if (!version) {
    return (
      <button class="btn" disabled>
        Roll back…
      </button>
    );
  }
  return (
    <Rollback of={jobSubject(job)} version={version.Version} onOpen={() => setChosen(working?.Version)}>
      <label class="form-row">
        <span>Version</span>
        <VersionSelect
          versions={earlier}
          value={version.Version}
          note={(v) => versionOutcome(v, deployments)}
          onChange={setChosen}
        />
      </label>
    </Rollback>
  );
}

/** A button that opens the comparison of two versions. There must be at least two. */
export function Compare({ job, versions }: { job: JobView; versions: Job[] }) {
  const dialog = useRef<HTMLDialogElement>(null);
  const [open, setOpen] = useState(false);
  const show = () => {
    setOpen(true);
    dialog.current?.showModal();
  };
  return (
    <>
      <button class="btn" onClick={show}>
        Compare
      </button>
      <dialog
        ref={dialog}
        class="compare-dialog"
        aria-label="Compare versions"
        onClose={() => setOpen(Boolean(dialog.current?.open))}
      >
        {open && <Comparison job={job} versions={versions} close={() => dialog.current?.close()} />}
      </dialog>
    </>
  );
}

function Comparison({ job, versions, close }: { job: JobView; versions: Job[]; close: () => void }) {
  const [from, setFrom] = useState(versions[1]!.Version);
  const [to, setTo] = useState(versions[0]!.Version);
  const { data, error } = useQuery<JobVersionsAnswer>(versionsPath(job, { diff_version: from }));
  const at = data?.Versions?.findIndex((v) => v.Version === to) ?? -1;
  const lines = data && (data.Settings?.[at] ?? []);
  const note = (v: Job) => v.Version === job.Version && "current";
  return (
    <div class="empty compare">
      <b>Compare versions of {job.Name}</b>
      <div class="buttons">
        <VersionSelect label="From version" versions={versions} value={from} note={note} onChange={setFrom} />
        <span aria-hidden="true">→</span>
        <VersionSelect label="To version" versions={versions} value={to} note={note} onChange={setTo} />
      </div>
      <p role="status">
        {lines
          ? `${lines.length > 0 ? pluralize(lines.length, "change") : "No changes"} from version ${from} to ${to}.`
          : (error?.message ?? "Loading…")}
      </p>
      {lines && lines.length > 0 && <Diff changes={lines} />}
      <div class="dialog-footer buttons">
        {from !== job.Version && (
          <Rollback of={jobSubject(job)} version={from} label={`Roll back to v${from}`} onDone={close} />
        )}
        <button class="btn" onClick={close}>
          Close
        </button>
      </div>
    </div>
  );
}
