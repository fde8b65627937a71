// The form for Kubernetes manifests, and the review of their jobs. Manifests may contain Secrets, so the text is kept
// in memory only.
import { useState } from "preact/hooks";
import { type ApiError, query, write } from "../api";
import { applicationOfJob, applicationURL } from "../apps/application";
import { Panel } from "../components/common";
import { Plan } from "../components/plan";
import { capitalize, inRegion, pluralize } from "../format";
import { refresh } from "../live";
import { ErrorLine, SelectField, TextField, useForm, useTask } from "../manage/form";
import { namespace as selectedNamespace, selectNamespace } from "../overview";
import { navigate } from "../router";
import type { JobConvertAnswer, PlannedSecret, Prerequisite } from "../types";
import { ConversionNotes } from "./compose";
import { type Differing, type JobSet, planJobSet } from "./jobset";

const example = `apiVersion: apps/v1
kind: Deployment
metadata:
  name: web`;

const differingOptions: [Differing, string][] = [
  ["refuse", "Apply nothing"],
  ["update", "Replace the stored values (--update-secrets)"],
  ["keep", "Keep the stored values (--keep-secrets)"],
];

interface Converted {
  conversion: JobConvertAnswer;
  stack: string;
  set?: JobSet; // undefined if there are no workloads or Secrets
}

export function ManifestForm({ namespace, pasted }: { namespace: string; pasted: string }) {
  const { values: v, bind } = useForm({ text: pasted, stack: "", skip: "", differing: "refuse" });
  const { busy, error, start } = useTask();
  const [converted, setConverted] = useState<Converted>();

  const submit = (e: Event) => {
    e.preventDefault();
    void start(async () => {
      const request = { Manifests: v.text, Skip: v.skip, SecretValues: true };
      const conversion = await write<JobConvertAnswer>(query("v1/jobs/convert", { namespace }), request);
      const stack = v.stack.trim();
      const content = conversion.Jobs ?? conversion.Secrets;
      const set = content && (await planJobSet(conversion, stack, v.differing as Differing));
      setConverted({ conversion, set, stack });
      document.querySelector("main")?.scrollTo(0, 0);
      scrollTo(0, 0);
    });
  };

  if (converted) return <Review {...converted} back={() => setConverted(undefined)} />;
  return (
    <div class="deploy-layout">
      <Panel title="Kubernetes">
        <form class="entries inset" onSubmit={submit}>
          <TextField label="Manifests" hint="YAML or JSON." rows={18} placeholder={example} {...bind("text")} />
          <TextField
            label="Application name"
            hint="Optional. With a name, the workloads form a stack, and are released and rolled back together."
            {...bind("stack")}
          />
          <TextField
            label="Skip"
            hint="Optional. Objects (KIND/NAME) and fields to omit, separated by spaces, as with --skip."
            {...bind("skip")}
          />
          <SelectField label="If a stored Secret differs" options={differingOptions} {...bind("differing")} />
          <Problems error={error} />
          <div class="buttons">
            <button type="submit" class="btn primary" disabled={busy || !v.text.trim()}>
              {busy ? "Working…" : "Convert and plan"}
            </button>
          </div>
        </form>
      </Panel>
      <Panel title="What happens">
        <p class="hint">
          Each workload becomes a job. The next step shows the plans, and everything that works differently than in
          Kubernetes. For a chart, paste the output of <code class="mono">helm template</code>.
        </p>
        <p class="hint">Each Secret becomes an encrypted variable, which is stored together with the jobs.</p>
      </Panel>
    </div>
  );
}

function Problems({ error }: { error?: ApiError }) {
  const notes = error?.notes.filter((n) => n.Text === "manifests") ?? [];
  if (notes.length === 0) return <ErrorLine error={error} />;

  return (
    <div role="alert">
      <ul class="conversion">
        {notes.map((n) => (
          <li key={`${n.Line} ${n.Message}`}>
            <span class="failed">
              Line {n.Line}: {n.Message}
            </span>
            {n.Detail && <span class="dim">{capitalize(n.Detail)}</span>}
          </li>
        ))}
      </ul>
    </div>
  );
}

function Review({ conversion, set, stack, back }: Converted & { back: () => void }) {
  const { busy, error, start } = useTask();
  const jobs = conversion.Jobs ?? [];

  const run = async () => {
    await set!.apply();
    if (jobs.length === 0) return navigate("variables");
    if (jobs.some((j) => j.Namespace !== selectedNamespace.value)) selectNamespace("*");
    // Outside a stack, each job is an application.
    const { Name, Namespace } = jobs[0]!;
    navigate(stack || jobs.length === 1 ? applicationURL(applicationOfJob(Name, Namespace)) : "./");
    refresh();
  };

  return (
    <div class="deploy-layout">
      <div class="stack">
        {!set && <p class="panel empty">The manifests contain no workloads or Secrets, so there is nothing to run.</p>}
        {jobs.map((j, i) => (
          <Panel key={`${j.Name}@${j.Namespace}`} title={`Job ${j.Name} in namespace ${j.Namespace}`}>
            <Plan plan={set!.plans[i]!} />
            <details>
              <summary>Job file</summary>
              <pre class="output">{j.JobHCL}</pre>
            </details>
          </Panel>
        ))}
        <ErrorLine error={error} />
        <div class="buttons">
          {set && (
            <button type="button" class="btn primary" disabled={busy} onClick={() => start(run)}>
              {jobs.length > 0 ? `Run ${pluralize(jobs.length, "job")}` : "Store Secrets"}
            </button>
          )}
          <button type="button" class="btn" disabled={busy} onClick={back}>
            Back to the form
          </button>
        </div>
      </div>
      <div class="stack">
        {set && set.secrets.length > 0 && <Secrets secrets={set.secrets} />}
        {set && set.prerequisites.length > 0 && <Checklist items={set.prerequisites} />}
        <ConversionNotes conversion={conversion} from="Kubernetes" />
      </div>
    </div>
  );
}

function describeSecret(s: PlannedSecret) {
  if (s.Uncompared) return "Kept, because you may not compare it";
  const byVerb = Object.entries({ added: s.Added, changed: s.Changed, removed: s.Removed, kept: s.Kept });
  const changes = byVerb.filter(([, names]) => names).map(([verb, names]) => `${names!.join(", ")} ${verb}`);
  return changes.join("; ") || (s.Action === "create" ? "Created without items" : "Unchanged");
}

function Secrets({ secrets }: { secrets: PlannedSecret[] }) {
  return (
    <Panel title="Secrets">
      <ul class="conversion">
        {secrets.map((s) => (
          <li key={`${s.Path}@${s.Namespace}`}>
            <b class="mono">
              {s.Path} in namespace {s.Namespace}
            </b>
            <span class="dim">{describeSecret(s)}</span>
          </li>
        ))}
      </ul>
    </Panel>
  );
}

function Checklist({ items }: { items: Prerequisite[] }) {
  return (
    <Panel title="To do before the jobs run">
      <ul class="conversion">
        {items.map((p) => (
          <li key={p.Summary + p.Command + p.Config}>
            <b>{p.Jobs?.map((j) => j.ID).join(", ")}</b>
            <span class="dim">{p.Summary}</span>
            {p.Config && <pre class="output">{p.Config}</pre>}
            {p.Command && <pre class="output">{inRegion(p.Command)}</pre>}
          </li>
        ))}
      </ul>
    </Panel>
  );
}
