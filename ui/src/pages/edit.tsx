import "./edit.css";
import { useEffect, useState } from "preact/hooks";
import { type ApiError, query, write } from "../api";
import { applicationOfJob, applicationURL } from "../apps/application";
import { refresh, useQuery } from "../live";
import { useMissingPermission } from "../auth";
import { inRegion } from "../format";
import { getParam, navigate, parseNamespacedID, jobURL } from "../router";
import { Panel, ErrorPanel } from "../components/common";
import { Diff } from "../components/diff";
import { Editor } from "../components/editor";
import { Plan, allowing, fetchPlan } from "../components/plan";
import { type Draft, saveDraft, loadSavedDraft, fetchDraft, jobSpec } from "../components/submission";
import type { Job, JobParseAnswer, JobPlanAnswer, JobRegisterAnswer, JobVersionsAnswer, TextNote } from "../types";
import { ConversionNotes } from "../deploy/compose";
import { isManifest } from "../deploy/detect";
import { pinImages } from "../deploy/pin";
import { type Proposal, planProposal, runProposal } from "../deploy/proposal";
import { toApiError } from "../manage/form";
import { useTargetNamespace } from "../overview";
import { examples } from "./examples";

/** Milliseconds after the last keystroke until the text is validated. */
const validateDelay = 800;

/** A plan, with the draft that it was computed for. */
interface PlanResult {
  draftKey: string; // the contentKey of the draft
  job: Job;
  view: JobPlanAnswer;
  warnings: string[];
  scaled: Map<string, number>; // see scaledCounts
  removals: boolean; // the user has accepted what this draft removes
}

/** Returns a key for the source and the input variables, because a plan depends on both. */
const contentKey = (d: Draft) => d.source + "\0" + d.variables;

const parse = (d: Draft, namespace: string) =>
  write<JobParseAnswer>(query("v1/jobs/parse", { namespace }), {
    JobHCL: d.source,
    Variables: d.variables,
  });

/** Returns the current counts of the groups that the plan would scale although the user has not edited their count. */
async function scaledCounts(d: Draft, job: Job, plan: JobPlanAnswer): Promise<Map<string, number>> {
  const current = new Map((plan.Diff ?? []).map((line) => [line.Path, line]));
  const countOf = (name: string) => current.get(`group.${name}.count`)?.Old;
  const changed = (job.TaskGroups ?? []).filter((g) => countOf(g.Name));
  // The stored file may not parse here, for example if it reads other files. Then no count is known to be edited.
  const original =
    changed.length > 0 && d.original
      ? await parse(d.original, job.Namespace).catch((e) => {
          if (toApiError(e).code !== "invalid") throw e;
        })
      : undefined;
  const unedited = changed.filter((g) => !original?.TaskGroups?.some((o) => o.Name === g.Name && o.Count !== g.Count));
  return new Map(unedited.map((g) => [g.Name, Number(countOf(g.Name))]));
}

const submissionOf = (d: Draft) => ({
  Source: d.source,
  Format: /^\s*\{/.test(d.source) ? "json" : "hcl2",
  Variables: d.variables,
});

async function makePlan(
  d: Draft,
  namespace: string,
  preserveCounts: boolean,
  removals: boolean,
  form?: Proposal,
): Promise<PlanResult> {
  const parsed = await parse(d, namespace);
  let job = jobSpec(parsed);
  const unresolved = await pinImages([job]);
  let view = await (form ? planProposal(form, job, submissionOf(d)) : fetchPlan(job, removals));
  const scaled = await scaledCounts(d, job, view);
  if (preserveCounts && scaled.size > 0) {
    job = { ...job, TaskGroups: job.TaskGroups!.map((g) => ({ ...g, Count: scaled.get(g.Name) ?? g.Count })) };
    view = await fetchPlan(job, removals);
  }
  const warnings = (parsed.Warnings ?? []).map((w) => `Line ${w.Line}: ${w.Message}`).concat(unresolved);
  return { draftKey: contentKey(d), job, view, warnings, scaled, removals };
}

/** Edits the job that ?job=web@default names, or a new job if the parameter is absent. */
export function EditPage() {
  const jobID = getParam("job");
  const [draft, setDraft] = useState<Draft>();
  const [error, setError] = useState<ApiError>();
  const [generation, setGeneration] = useState(0); // incremented when the draft is discarded
  useEffect(() => {
    const saved = loadSavedDraft(jobID);
    if (saved || !jobID) return setDraft(saved ?? { source: "", variables: "" });
    const { name, namespace } = parseNamespacedID(jobID);
    fetchDraft(name, namespace).then(
      (d) => setDraft({ ...d, original: d }),
      (e) => setError(toApiError(e)),
    );
  }, [jobID, generation]);
  if (!draft) return error ? <ErrorPanel error={error} /> : null;
  const discard = () => {
    saveDraft(jobID, null);
    setDraft(undefined);
    setGeneration(generation + 1);
  };
  return <JobEditor key={jobID + generation} jobID={jobID} initial={draft} discard={discard} />;
}

/** Edits, plans and runs a job file. A generated file is planned at once, and is not saved as a draft. */
export function JobEditor(p: {
  jobID?: string;
  initial: Draft;
  discard: () => void;
  generated?: Proposal;
}) {
  const { jobID, initial, discard, generated } = p;
  const save = (d: Draft | null) => jobID !== undefined && saveDraft(jobID, d);
  const selected = useTargetNamespace();
  const namespace = initial.base?.namespace ?? selected;
  const [draft, setDraft] = useState(initial);
  const [notes, setNotes] = useState<TextNote[]>([]);
  const [error, setError] = useState<ApiError>();
  const [planned, setPlanned] = useState<PlanResult>();
  const [preserveCounts, setPreserveCounts] = useState(initial.original !== undefined);
  const [busy, setBusy] = useState(false);
  const text = contentKey(draft);
  const empty = !draft.source.trim();
  const fail = (e: unknown) => {
    const f = toApiError(e);
    setNotes(f.notes);
    setError(f.notes.length > 0 ? undefined : f);
  };
  const withBusy = async (task: () => Promise<void>) => {
    setBusy(true);
    setError(undefined);
    await task().catch(fail);
    setBusy(false);
  };
  // Validate while the user types. Only errors with a position are shown.
  useEffect(() => {
    if (empty || isManifest(draft.source) || text === contentKey(initial)) return;
    let active = true;
    const timer = setTimeout(() => {
      parse(draft, namespace).then(
        () => active && setNotes([]),
        (e) => active && setNotes(toApiError(e).notes),
      );
    }, validateDelay);
    return () => {
      active = false;
      clearTimeout(timer);
    };
  }, [text]);
  const accepted = planned?.draftKey === text && planned.removals;
  const updatePlan = async (target: Draft, counts: boolean, removals = accepted) =>
    setPlanned(await makePlan(target, namespace, counts, removals, generated));
  const plan = (counts = preserveCounts, target = draft, removals = accepted) =>
    withBusy(async () => {
      await updatePlan(target, counts, removals);
      setNotes([]);
    });
  useEffect(() => {
    if (generated) void plan();
  }, []);
  const run = (p: PlanResult) =>
    withBusy(async () => {
      const submission = submissionOf(draft);
      const request = { Job: p.job, EnforceIndex: true, JobModifyIndex: p.view.JobModifyIndex, Submission: submission };
      const sent = generated
        ? runProposal(generated, p.job, submission)
        : write<JobRegisterAnswer>(query("v1/jobs", { namespace: p.job.Namespace }), {
            ...request,
            ...allowing(p.removals),
          });
      const res = await sent.catch(async (e) => {
        // Plan again against the current job.
        if (toApiError(e).code === "conflict") await updatePlan(draft, preserveCounts);
        throw e;
      });
      save(null);
      navigate(draft.base ? jobURL(res.ID, res.Namespace) : applicationURL(applicationOfJob(res.ID, res.Namespace)));
      refresh();
    });
  const base = draft.base;
  const denied = useMissingPermission("submit-job", namespace);
  const conflict = planned && base && planned.job.ID === base.id && planned.view.JobModifyIndex !== base.index;
  const set = (update: Partial<Draft>) => {
    setDraft({ ...draft, ...update });
    save({ ...draft, ...update });
  };
  const onKeyDown = (e: KeyboardEvent) => {
    if (e.key !== "Enter" || !(e.ctrlKey || e.metaKey) || empty || busy || denied) return;
    e.preventDefault();
    void plan();
  };
  const notesFor = (file: string) => notes.filter((n) => n.Text === file);
  return (
    <>
      {/* A new job file is one input of the Deploy page, which has a heading. */}
      {(base || generated) && <Heading base={base} namespace={namespace} />}
      <div class="editor-layout" onKeyDown={onKeyDown}>
        <div class="stack">
          <Panel
            title="Job file"
            note={base && !base.stored ? "shown as JSON because the source is not stored" : undefined}
            end={
              (generated || loadSavedDraft(jobID ?? "")) && (
                <button class="link" onClick={discard}>
                  {generated ? "Back to the form" : "Discard changes"}
                </button>
              )
            }
          >
            <Editor
              label="Job file"
              value={draft.source}
              notes={notesFor("job file")}
              onInput={(source) => set({ source })}
            />
          </Panel>
          <details
            class="panel"
            open={draft.variables !== "" || notes.some((n) => n.Cause === "unset_variable")}
          >
            <summary class="head">
              Input variables <span class="dim">one name = value per line</span>
            </summary>
            <Editor
              label="Input variables"
              value={draft.variables}
              notes={notesFor("variables")}
              onInput={(variables) => set({ variables })}
            />
          </details>
        </div>
        <div class="stack">
          {empty && <Examples onSelect={(source) => set({ source })} />}
          {isManifest(draft.source) && (
            <p class="panel empty">
              <b>This is not a job file</b>
              <a href="deploy?from=kubernetes">Deploy Kubernetes manifests</a>
            </p>
          )}
          {error && <ErrorPanel error={error} />}
          {error?.causeCode === "removes" && (
            <button class="btn" disabled={busy} onClick={() => plan(preserveCounts, draft, true)}>
              Plan with these removals
            </button>
          )}
          {conflict && (
            <EditConflict
              base={base}
              discard={discard}
              rebase={(index, version) => {
                const next = { ...draft, base: { ...base, index, version } };
                setDraft(next);
                void plan(preserveCounts, next);
              }}
            />
          )}
          <Panel title="Plan">
            {!planned && (
              <p class="note">
                The plan shows which allocations will start and stop on each node, and which cannot be placed.
              </p>
            )}
            {planned && (
              <PlanOutput
                planned={{ ...planned, warnings: [...(generated?.warnings ?? []), ...planned.warnings] }}
                outdated={planned.draftKey !== text}
                preserveCounts={preserveCounts}
                setPreserveCounts={(on) => {
                  setPreserveCounts(on);
                  void plan(on);
                }}
              />
            )}
            {generated?.secrets && (
              <p class="note">
                Run also stores {Object.keys(generated.secrets.Items).join(", ")} in the variable{" "}
                {generated.secrets.Path}.
              </p>
            )}
            {denied && <p class="note">Running a job {denied}.</p>}
            <div class="buttons footer">
              <button
                class={planned?.draftKey === text || empty ? "btn" : "btn primary"}
                disabled={busy || empty || denied !== ""}
                onClick={() => plan()}
              >
                {planned ? "Plan again" : "Plan"}
              </button>
              {planned && planned.draftKey === text && !conflict && (
                <>
                  <button class="btn primary" disabled={busy} onClick={() => run(planned)}>
                    Run
                  </button>
                  <code class="mono">
                    {inRegion(`drover job run -check-index ${planned.view.JobModifyIndex} ${planned.job.ID}.nomad.hcl`)}
                  </code>
                </>
              )}
            </div>
          </Panel>
          {generated?.conversion && <ConversionNotes conversion={generated.conversion} from="Compose" />}
        </div>
      </div>
    </>
  );
}

function Heading({ base, namespace }: { base: Draft["base"]; namespace: string }) {
  return (
    <>
      <ul class="crumbs">
        <li>{base ? <a href="jobs">Jobs</a> : <a href="./">Applications</a>}</li>
        {base && (
          <li>
            <a href={jobURL(base.id, base.namespace)}>{base.id}</a>
          </li>
        )}
        <li>{namespace}</li>
      </ul>
      <div class="title">
        <h1>{base ? `Edit ${base.id}` : "Review and run"}</h1>
        <p>{base ? `version ${base.version}` : `in namespace ${namespace}, unless the file names another`}</p>
      </div>
    </>
  );
}

function PlanOutput(p: {
  planned: PlanResult;
  outdated: boolean;
  preserveCounts: boolean;
  setPreserveCounts: (on: boolean) => void;
}) {
  const { view, warnings, scaled } = p.planned;
  return (
    <div class={p.outdated ? "outdated" : undefined}>
      {p.outdated && <p class="note">The job file has changed since this plan.</p>}
      <Plan plan={{ ...view, Warnings: [...warnings, ...(view.Warnings ?? [])] }} />
      {scaled.size > 0 && (
        <label class="note">
          <input
            type="checkbox"
            checked={p.preserveCounts}
            onChange={(e) => p.setPreserveCounts(e.currentTarget.checked)}
          />{" "}
          Preserve current group counts ({[...scaled].map(([group, count]) => `${group}: ${count}`).join(", ")})
        </label>
      )}
    </div>
  );
}

/** Shows the changes that another user made during the edit, and offers to keep or discard the draft. */
function EditConflict(p: {
  base: NonNullable<Draft["base"]>;
  discard: () => void;
  rebase: (index: number, version: number) => void;
}) {
  const { id, namespace, version } = p.base;
  const { data } = useQuery<JobVersionsAnswer>(
    query(`v1/job/${encodeURIComponent(id)}/versions`, { namespace, diff_version: String(version) }),
  );
  const latest = data?.Versions?.[0];
  if (!latest) return null;
  return (
    <section class="panel" role="alert" aria-label="Edit conflict">
      <div class="head">
        <h2>{id} was modified while you were editing</h2>
      </div>
      <div class="plan">
        <p>
          The job was updated from version {version} to {latest.Version}
          {latest.Reason ? `: ${latest.Reason}` : ""}. Your draft does not include these changes.
        </p>
        <Diff changes={data.Settings?.[0] ?? []} />
        <div class="buttons">
          <button class="btn" onClick={() => p.rebase(latest.JobModifyIndex, latest.Version)}>
            Keep my draft
          </button>
          <button class="btn" onClick={p.discard}>
            Discard draft and load version {latest.Version}
          </button>
        </div>
      </div>
    </section>
  );
}

function Examples({ onSelect }: { onSelect: (source: string) => void }) {
  return (
    <Panel title="Start from an example">
      <ul class="examples">
        {examples.map((e) => (
          <li key={e.name}>
            <button onClick={() => onSelect(e.source)}>
              <b>{e.name}</b> {e.about}
            </button>
          </li>
        ))}
      </ul>
    </Panel>
  );
}
