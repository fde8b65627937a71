import { useEffect, useState } from "preact/hooks";
import { Failure, query, write } from "../api";
import { refresh, useView } from "../live";
import { useLack } from "../auth";
import { asked, go, jobOf, toJob } from "../router";
import { Panel, Trouble } from "../components/common";
import { Diff } from "../components/diff";
import { Editor } from "../components/editor";
import { Plan, planOf } from "../components/plan";
import { type Draft, keepDraft, keptDraft, readDraft, specOf } from "../components/submission";
import type { Job, JobParseAnswer, JobPlanAnswer, JobRegisterAnswer, JobVersionsAnswer, TextNote } from "../types";
import { examples } from "./examples";

/** How long nobody types before the text is looked at. */
const pause = 800;

/** What the scheduler said to a text. */
interface Planned {
  of: string; // the text
  job: Job;
  view: JobPlanAnswer;
  warnings: string[];
}

const failure = (e: unknown) => (e instanceof Failure ? e : new Failure("bug", String(e)));

/** The text with its variables: a plan belongs to both. */
const whole = (d: Draft) => d.source + "\0" + d.variables;

const parse = (d: Draft, pin: string) =>
  write<JobParseAnswer>(query("v1/jobs/parse", { namespace: d.base?.namespace }),
    { JobHCL: d.source, Variables: d.variables, Pin: pin });

/** Keeps the counts that the cluster has, where a plan would change them. */
function keepCounts(job: Job, plan: JobPlanAnswer): Job {
  const now = new Map((plan.Diff ?? []).filter((d) => d.Old).map((d) => [d.Path, Number(d.Old)]));
  const groups = (job.TaskGroups ?? []).map((g) => ({ ...g, Count: now.get(`group.${g.Name}.count`) ?? g.Count }));
  return { ...job, TaskGroups: groups };
}

async function makePlan(d: Draft, keep: boolean): Promise<Planned> {
  const parsed = await parse(d, "auto");
  let job = specOf(parsed);
  let view = await planOf(job);
  if (keep && view.JobModifyIndex > 0) {
    job = keepCounts(job, view);
    view = await planOf(job);
  }
  const warnings = (parsed.Warnings ?? []).map((w) => `Line ${w.Line}: ${w.Message}`);
  return { of: whole(d), job, view, warnings };
}

/** ?job=web@default says which job is edited; without it a new one is written. */
export function EditPage() {
  const of = asked("job");
  const [draft, setDraft] = useState<Draft>();
  const [error, setError] = useState<Failure>();
  const [round, setRound] = useState(0); // how often it was begun anew
  useEffect(() => {
    const kept = keptDraft(of);
    if (kept || !of) return setDraft(kept ?? { source: "", variables: "" });
    const { name, namespace } = jobOf(of);
    readDraft(name, namespace).then(setDraft, (e) => setError(failure(e)));
  }, [of, round]);
  if (!draft) return error ? <Trouble error={error} /> : null;
  const again = () => {
    keepDraft(of, null);
    setDraft(undefined);
    setRound(round + 1);
  };
  return <Desk key={of + round} of={of} start={draft} again={again} />;
}

function Desk({ of, start, again }: { of: string; start: Draft; again: () => void }) {
  const [draft, setDraft] = useState(start);
  const [notes, setNotes] = useState<TextNote[]>([]);
  const [error, setError] = useState<Failure>();
  const [planned, setPlanned] = useState<Planned>();
  const [keep, setKeep] = useState(false);
  const [busy, setBusy] = useState(false);
  const text = whole(draft);
  const empty = !draft.source.trim();
  const fail = (e: unknown) => {
    const f = failure(e);
    setNotes(f.notes);
    setError(f.notes.length > 0 ? undefined : f);
  };
  const work = async (what: () => Promise<void>) => {
    setBusy(true);
    setError(undefined);
    await what().catch(fail);
    setBusy(false);
  };
  // A mistake is marked while the text is written, without a word about what else is missing.
  useEffect(() => {
    if (!draft.source.trim() || text === whole(start)) return;
    let mine = true;
    const timer = setTimeout(() => {
      parse(draft, "").then(() => mine && setNotes([]), (e) => mine && setNotes(failure(e).notes));
    }, pause);
    return () => ((mine = false), clearTimeout(timer));
  }, [text]);
  const plan = (counts = keep, of = draft) => work(async () => {
    setPlanned(await makePlan(of, counts));
    setNotes([]);
  });
  const run = (p: Planned) => work(async () => {
    const format = /^\s*\{/.test(draft.source) ? "json" : "hcl2";
    const res = await write<JobRegisterAnswer>(query("v1/jobs", { namespace: p.job.Namespace }), {
      Job: p.job, EnforceIndex: true, JobModifyIndex: p.view.JobModifyIndex,
      Submission: { Source: draft.source, Format: format, Variables: draft.variables },
    }).catch(async (e) => {
      if (failure(e).code === "conflict") setPlanned(await makePlan(draft, keep)); // with what is there now
      throw e;
    });
    keepDraft(of, null);
    go(toJob(res.ID, res.Namespace));
    refresh();
  });
  const base = draft.base;
  const lack = useLack("submit-job", base?.namespace);
  const title = base ? `Edit ${base.id}` : "Run a job";
  const changed = planned && base && planned.job.ID === base.id && planned.view.JobModifyIndex !== base.index;
  const set = (some: Partial<Draft>) => {
    setDraft({ ...draft, ...some });
    keepDraft(of, { ...draft, ...some });
  };
  const keys = (e: KeyboardEvent) => {
    if (e.key !== "Enter" || !(e.ctrlKey || e.metaKey) || empty || busy || lack) return;
    e.preventDefault();
    void plan();
  };
  const about = (of: string) => notes.filter((n) => n.Text === of);
  return (
    <>
      <ul class="crumbs">
        <li><a href="jobs">Jobs</a></li>
        {base && <li><a href={toJob(base.id, base.namespace)}>{base.id}</a></li>}
      </ul>
      <div class="title">
        <h1>{title}</h1>
        <p>{base ? `version ${base.version}` : "Nothing runs before you have seen what it would do."}</p>
      </div>
      <div class="desk" onKeyDown={keys}>
        <div class="stack">
          <Panel title="Job file" note={base && !base.stored ? "as JSON: its text is not stored" : undefined}
            end={keptDraft(of) && <button class="link" onClick={again}>Start over</button>}>
            <Editor label="Job file" value={draft.source} notes={about("job file")} onInput={(source) => set({ source })} />
          </Panel>
          <details class="panel" open={draft.variables !== "" || notes.some((n) => /^variable .* has no value/.test(n.Message))}>
            <summary class="head">Variables <span class="dim">name = value, each on a line</span></summary>
            <Editor label="Variables" value={draft.variables} notes={about("variables")} onInput={(variables) => set({ variables })} />
          </details>
        </div>
        <div class="stack">
          {empty && <Examples take={(source) => set({ source })} />}
          {error && <Trouble error={error} />}
          {changed && (
            <Changed base={base} again={again} rebase={(index, version) => {
              const next = { ...draft, base: { ...base, index, version } };
              setDraft(next);
              void plan(keep, next);
            }} />
          )}
          <Panel title="What it would do">
            {!planned && <p class="note">Which allocations would start and end, on which nodes, and what has no place.</p>}
            {planned && <Outcome planned={planned} old={planned.of !== text} keep={keep}
              setKeep={(on) => (setKeep(on), void plan(on))} />}
            {lack && <p class="note">This {lack}.</p>}
            <div class="do foot">
              <button class={planned?.of === text || empty ? "btn" : "btn ink"} disabled={busy || empty || lack !== ""} onClick={() => plan()}>
                {planned ? "Plan again" : "Plan"}
              </button>
              {planned && planned.of === text && !changed && (
                <>
                  <button class="btn ink" disabled={busy} onClick={() => run(planned)}>Run</button>
                  <code class="mono">drover job run -check-index {planned.view.JobModifyIndex} {planned.job.ID}.nomad.hcl</code>
                </>
              )}
            </div>
          </Panel>
        </div>
      </div>
    </>
  );
}

function Outcome(p: { planned: Planned; old: boolean; keep: boolean; setKeep: (on: boolean) => void }) {
  const { view, warnings } = p.planned;
  const counts = (view.Diff ?? []).some((d) => /^group\..*\.count$/.test(d.Path) && d.Old && d.New);
  return (
    <div class={p.old ? "old" : undefined}>
      {p.old && <p class="note">The text has changed since.</p>}
      <Plan plan={{ ...view, Warnings: [...warnings, ...(view.Warnings ?? [])] }} />
      {(counts || p.keep) && (
        <label class="note">
          <input type="checkbox" checked={p.keep} onChange={(e) => p.setKeep(e.currentTarget.checked)} /> Keep the counts as they are now
        </label>
      )}
    </div>
  );
}

/** Somebody else was faster: what they changed, and the two ways on. */
function Changed(p: { base: NonNullable<Draft["base"]>; again: () => void; rebase: (index: number, version: number) => void }) {
  const { id, namespace, version } = p.base;
  const { data } = useView<JobVersionsAnswer>(
    query(`v1/job/${encodeURIComponent(id)}/versions`, { namespace, diff_version: String(version) }));
  const now = data?.Versions?.[0];
  if (!now) return null;
  return (
    <section class="panel" role="alert" aria-label="Changed since you read it">
      <div class="head"><h2>{id} was changed since you read it</h2></div>
      <div class="plan">
        <p>Version {version} became version {now.Version}{now.Reason ? `: ${now.Reason}` : ""}. Your text does not have that yet.</p>
        <Diff lines={data.Diffs?.[0] ?? []} />
        <div class="do">
          <button class="btn" onClick={() => p.rebase(now.JobModifyIndex, now.Version)}>Go on with my text</button>
          <button class="btn" onClick={p.again}>Drop it and read version {now.Version}</button>
        </div>
      </div>
    </section>
  );
}

function Examples({ take }: { take: (source: string) => void }) {
  return (
    <Panel title="Start from an example">
      <ul class="examples">
        {examples.map((e) => (
          <li key={e.name}>
            <button onClick={() => take(e.source)}><b>{e.name}</b> {e.about}</button>
          </li>
        ))}
      </ul>
    </Panel>
  );
}
