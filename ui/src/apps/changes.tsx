// What a release or a rollback changes, as the server describes it.
import "./releases.css";
import { query } from "../api";
import { Diff, rawChanges } from "../components/diff";
import { formatList } from "../format";
import type { ApplicationProcess, JobChange, ReleaseChange } from "../types";

/** A stack or a job. Every application is one. */
export interface Subject {
  Name: string;
  Namespace: string;
  IsStack: boolean;
  Processes?: ApplicationProcess[] | null;
}

export const subjectPath = (route: string, of: Subject, params = {}) =>
  query(`v1/${route}/${encodeURIComponent(of.Name)}`, { namespace: of.Namespace, is_stack: of.IsStack, ...params });

/** Leaves out the path that two images share, and their digests if their tags differ. */
function shortImages({ Old = "", New = "" }: JobChange): Partial<JobChange> {
  const path = (image: string) => image.slice(0, image.lastIndexOf("/") + 1);
  const name = (image: string) => image.replace(/@.*/, "");
  const short = (image: string) =>
    (name(Old) === name(New) ? image : name(image)).slice(path(Old) === path(New) ? path(image).length : 0);
  return { Old: short(Old), New: short(New) };
}

/** Returns the changed settings of all jobs, images first. One line lists all processes that have the same change. */
export function settingsOf(of: Subject, changes: ReleaseChange[]): JobChange[] {
  const lines = new Map<string, { change: JobChange; owners: string[] }>();
  const add = (owner: string, change: JobChange) => {
    const key = JSON.stringify([change.Setting, change.Old, change.New, change.Note]);
    lines.set(key, { change, owners: [...(lines.get(key)?.owners ?? []), owner] });
  };

  for (const c of changes) {
    if (c.Starts || c.Stops) add("", { Kind: "other", Setting: c.Job, Note: c.Starts ? "started" : "stopped" });
    for (const s of c.Settings ?? []) {
      const [, process = "", Setting = s.Setting] = /^([^ ]+): (.*)$/.exec(s.Group ? s.Setting : "") ?? [];
      const owner = c.Job === of.Name ? process : [c.Job, process].filter(Boolean).join("/");
      add(owner, { ...s, Setting, ...(s.Kind === "image" && shortImages(s)) });
    }
  }

  const all = [...lines.values()].map(({ change, owners }) => {
    const names = owners.some(Boolean) ? `${formatList(owners.map((o) => o || of.Name))}: ` : "";
    return { ...change, Setting: names + change.Setting };
  });
  return all.sort((a, b) => Number(b.Kind === "image") - Number(a.Kind === "image"));
}

/** Warns about the processes whose replicas all stop before a new one is ready. */
export function Downtime({ names }: { names: string[] }) {
  if (names.length === 0) return null;

  const text = names.length > 1 ? "are unavailable while they are replaced" : "is unavailable while it is replaced";
  return (
    <p class="caution">
      {formatList(names)} {text}.
    </p>
  );
}

/** The changed fields of the job specifications. */
export function RawChanges({ changes }: { changes: ReleaseChange[] }) {
  return (
    <>
      {changes
        .filter((c) => c.Diff)
        .map((c) => (
          <div key={c.Job}>
            <p class="dim">Job {c.Job}</p>
            <Diff changes={rawChanges(c.Diff)} />
          </div>
        ))}
    </>
  );
}
