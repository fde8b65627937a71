// The versions of a job with what changed in each, and the way back to one.
import { useState } from "preact/hooks";
import { query, request, write } from "../api";
import { useView } from "../live";
import type { DiffLine, Job, JobVersionsAnswer, JobView } from "../types";
import { counted } from "../format";
import { Ago, Panel } from "./common";
import { Diff } from "./diff";
import { Action } from "./dialog";
import { inNamespace } from "./jobactions";
import { Preview } from "./plan";
import { specOf } from "./submission";

const most = 10;

export function Versions({ job }: { job: JobView }) {
  const { data } = useView<JobVersionsAnswer>(
    query(`v1/job/${encodeURIComponent(job.ID)}/versions`, { namespace: job.Namespace, stale: true }));
  const versions = data?.Versions ?? [];
  if (versions.length === 0) return null;
  return (
    <Panel title="Versions" end={versions.length > most ? `${most} of ${versions.length}` : undefined}>
      <ol class="versions">
        {versions.slice(0, most).map((v, i) => <Version key={v.Version} of={job} v={v} diff={data?.Diffs?.[i]} />)}
      </ol>
    </Panel>
  );
}

function Version({ of: job, v, diff }: { of: JobView; v: Job; diff?: DiffLine[] }) {
  const is = v.Version === job.Version;
  const tag = v.VersionTag?.Name;
  const path = (tail: string, more = {}) => query(`v1/job/${encodeURIComponent(job.ID)}${tail}`, { namespace: job.Namespace, ...more });
  const flag = inNamespace(job.Namespace);
  return (
    <li>
      <details>
        <summary>
          <b>{v.Version}</b>
          {tag && <span class="tag">{tag}</span>}
          <span class="grow">{v.Reason || (diff ? (diff.length ? counted(diff.length, "change") : "as before") : v.Version === 0 ? "the first one" : "the oldest one kept")}</span>
          <small>{is ? "current" : <><Ago at={v.SubmitTime} /> ago</>}{v.SubmittedBy && ` by ${v.SubmittedBy}`}</small>
        </summary>
        {diff && diff.length > 0 && <Diff lines={diff} />}
        <div class="do">
          {!is && (
            <Action label="Revert" needs="submit-job" of={job.Namespace} title={`Revert ${job.Name} to version ${v.Version}?`} command={`drover job revert${flag} ${job.ID} ${v.Version}`}
              run={() => write(path("/revert"), { JobVersion: v.Version, EnforcePriorVersion: job.Version })}>
              <Preview job={specOf(v)} />
            </Action>
          )}
          {tag ? (
            <Action label="Remove the tag" needs="submit-job" of={job.Namespace} title={`Remove the tag ${tag}?`} command={`drover job tag unset${flag} --name ${tag} ${job.ID}`}
              run={() => request(path("/tag", { tag }), { method: "DELETE" })}>
              Version {v.Version} is then kept only as long as any other.
            </Action>
          ) : <Tag job={job} version={v.Version} path={path} />}
        </div>
      </details>
    </li>
  );
}

function Tag(p: { job: JobView; version: number; path: (tail: string, more: object) => string }) {
  const [name, setName] = useState("");
  return (
    <Action label="Tag" needs="submit-job" of={p.job.Namespace} title={`Name version ${p.version}`} ready={name !== ""}
      command={`drover job tag apply${inNamespace(p.job.Namespace)} --name ${name || "…"} --version ${p.version} ${p.job.ID}`}
      run={() => write(p.path("/tag", { tag: name }), { Version: p.version })}>
      <p>A version with a name is kept for as long as the job.</p>
      <label class="given">
        <span>Name</span>
        <input class="field" type="text" value={name} placeholder="stable" onInput={(e) => setName(e.currentTarget.value.trim())} />
      </label>
    </Action>
  );
}
