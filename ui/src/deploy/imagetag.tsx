// The dialog that changes the image tag of one task.
import { useState } from "preact/hooks";
import { query, read, write } from "../api";
import { Action } from "../components/dialog";
import { StatusIcon } from "../components/icons";
import { PlanPreview } from "../components/plan";
import { jobSpec } from "../components/submission";
import { shellQuote } from "../format";
import { namespaceFlag } from "../jobs/address";
import { ErrorLine, useTask } from "../manage/form";
import type { JobSubmission, JobView, Submission } from "../types";
import { useGenerated } from "./generate";

/** Returns the tasks whose images can have a tag, unlike files and bare digests. */
const containersOf = (job: JobView) =>
  (job.TaskGroups ?? []).flatMap((g) =>
    (g.Tasks ?? []).flatMap((t) => {
      const image = t.Config?.image;
      if (typeof image !== "string" || /^(file:\/\/|sha256:|$)/.test(image)) return [];
      const [, repository = "", tag] = /^(.*?)(?::([^:/@]+))?(?:@.*)?$/s.exec(image)!;
      if (repository.includes("${")) return [];
      return [{ id: `${g.Name}/${t.Name}`, group: g.Name, task: t.Name, repository, tag: tag ?? "" }];
    }),
  );

async function sourceOf(job: JobView): Promise<Submission | undefined> {
  if (!job.HasSubmission) return undefined;
  const path = `v1/job/${encodeURIComponent(job.ID)}/submission`;
  const text = (await read<JobSubmission>(query(path, { namespace: job.Namespace, version: job.Version }))).data!;
  const { Source, Format, Variables = "", VariableFlags } = text;
  return { Source, Format, Variables, VariableFlags };
}

export function ChangeImageTag(p: { job: JobView }) {
  // The version that the user saw. The change is refused if someone else changes the job in the meantime.
  const [base, setBase] = useState<{ job: JobView; source?: Submission }>();
  const [chosen, setChosen] = useState<{ id?: string; tag?: string }>({});
  const loading = useTask();

  const job = base?.job ?? p.job;
  const containers = containersOf(job);
  const c = containers.find((other) => other.id === chosen.id) ?? containers[0];
  const tag = chosen.tag ?? c?.tag ?? "";
  const valid = /^\w[\w.-]{0,127}$/.test(tag);
  const image = `${c?.repository}:${tag}`;
  const { result, error, current } = useGenerated(
    base && c && valid
      ? {
          Namespace: job.Namespace,
          Job: { ...jobSpec(job), Version: job.Version, CreateIndex: job.CreateIndex, Stack: job.Stack ?? "" },
          Submission: base.source,
          Settings: { Group: c.group, Task: c.task, Image: image },
        }
      : undefined,
  );
  if (!c || job.ParentID) return null;

  const flag = namespaceFlag(job.Namespace);
  const batch = job.Type.endsWith("batch");
  const severalTasks = job.TaskGroups!.flatMap((g) => g.Tasks).length > 1;
  const target = `--name ${shellQuote(job.ID)}${severalTasks ? ` --task ${shellQuote(c.id)}` : ""}`;
  const warnings = [...(result?.Warnings ?? []), ...(job.Stop ? ["The job is stopped, and will be started."] : [])];
  return (
    <Action
      label="Change image tag"
      confirmLabel="Deploy"
      capability="submit-job"
      namespace={job.Namespace}
      title={`Change the image tag of ${job.Name}?`}
      command={batch ? `drover job run${flag} FILE` : `drover deploy${flag} ${shellQuote(image)} ${target}`}
      ready={current && result !== undefined}
      onOpen={() => {
        setChosen({});
        setBase(undefined);
        void loading.start(async () => setBase({ job: p.job, source: await sourceOf(p.job) }));
      }}
      onClose={() => setBase(undefined)}
      run={() =>
        write(query("v1/jobs", { namespace: job.Namespace }), {
          Job: result!.Job,
          Submission: result!.Submission,
          Pin: "off",
          EnforceIndex: true,
          JobModifyIndex: job.JobModifyIndex,
        })
      }
    >
      {containers.length > 1 && (
        <label class="form-row">
          <span>Task</span>
          <select class="field" value={c.id} onChange={(e) => setChosen({ id: e.currentTarget.value })}>
            {containers.map(({ id }) => (
              <option key={id} value={id}>
                {id}
              </option>
            ))}
          </select>
        </label>
      )}
      <label class="form-row">
        <span>Tag</span>
        <input class="field" value={tag} onInput={(e) => setChosen({ id: c.id, tag: e.currentTarget.value.trim() })} />
      </label>
      <ErrorLine error={loading.error ?? (current ? error : undefined)} />
      {!current && !loading.error && (
        <p class="dim">{valid ? "Planning…" : `Enter a tag of ${c.repository}, such as 1.29.`}</p>
      )}
      {current && result?.Job && <PlanPreview job={result.Job} />}
      {current &&
        warnings.map((w) => (
          <p key={w} class="status">
            <StatusIcon state="lost" /> <span class="wrap">{w}</span>
          </p>
        ))}
    </Action>
  );
}
