// The versions of a job on its page, which can also be compared and tagged there.
import { useState } from "preact/hooks";
import { query, request, write } from "../api";
import { ReleaseHistory } from "../apps/history";
import { Rollback } from "../apps/rollback";
import { shellQuote } from "../format";
import { namespaceFlag } from "../jobs/address";
import { Compare, jobSubject, useVersions } from "../jobs/revert";
import type { JobView, Release } from "../types";
import { Action } from "./dialog";

export function Versions({ job }: { job: JobView }) {
  const versions = useVersions(job)?.Versions ?? [];
  return (
    <ReleaseHistory
      of={jobSubject(job)}
      title="Versions"
      max={4}
      end={versions.length > 1 && <Compare job={job} versions={versions} />}
      details={(r) => (
        <div class="buttons">
          {r.Version !== job.Version && <Rollback of={jobSubject(job)} version={r.Version} />}
          {r.Tag ? <RemoveTag job={job} release={r} /> : <Tag job={job} version={r.Version} />}
        </div>
      )}
    />
  );
}

const tagPath = (job: JobView, tag?: string) =>
  query(`v1/job/${encodeURIComponent(job.ID)}/tag`, { namespace: job.Namespace, tag });

function RemoveTag({ job, release }: { job: JobView; release: Release }) {
  const flags = `${namespaceFlag(job.Namespace)} --name ${shellQuote(release.Tag!)}`;
  return (
    <Action
      label="Remove tag"
      capability="submit-job"
      namespace={job.Namespace}
      title={`Remove tag ${release.Tag}?`}
      command={`drover job tag unset${flags} ${shellQuote(job.ID)}`}
      run={() => request(tagPath(job, release.Tag), { method: "DELETE" })}
    >
      Version {release.Version} will be garbage collected like any untagged version.
    </Action>
  );
}

function Tag(p: { job: JobView; version: number }) {
  const [name, setName] = useState("");
  const flags = `${namespaceFlag(p.job.Namespace)} --name ${name ? shellQuote(name) : "…"} --version ${p.version}`;
  return (
    <Action
      label="Tag"
      capability="submit-job"
      namespace={p.job.Namespace}
      title={`Tag version ${p.version}`}
      ready={name !== ""}
      command={`drover job tag apply${flags} ${shellQuote(p.job.ID)}`}
      run={() => write(tagPath(p.job, name), { Version: p.version })}
    >
      <p>A tagged version is retained for as long as the job exists.</p>
      <label class="form-row">
        <span>Name</span>
        <input
          class="field"
          type="text"
          value={name}
          placeholder="stable"
          onInput={(e) => setName(e.currentTarget.value.trim())}
        />
      </label>
    </Action>
  );
}
