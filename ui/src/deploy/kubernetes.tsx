// The form for Kubernetes manifests, and the review of their jobs. Manifests may contain Secrets, so the text is kept
// in memory only.
import { useState } from "preact/hooks";
import { type ApiError, query, write } from "../api";
import { applicationOfJob, applicationURL } from "../apps/application";
import { Panel } from "../components/common";
import { Plan } from "../components/plan";
import { capitalize, inRegion, pluralize } from "../format";
import { refresh } from "../live";
import { ErrorLine, flags, TextField, useForm, useTask } from "../manage/form";
import { namespace as selectedNamespace, selectNamespace } from "../overview";
import { navigate, variableURL } from "../router";
import type { ConvertedSecret, JobConvertAnswer, Prerequisite } from "../types";
import { ConversionNotes } from "./compose";
import { type JobSet, planJobSet } from "./jobset";

const example = `apiVersion: apps/v1
kind: Deployment
metadata:
  name: web`;

interface Converted {
  conversion: JobConvertAnswer;
  stack: string;
  set?: JobSet; // undefined if there are no workloads
}

export function ManifestForm({ namespace, pasted }: { namespace: string; pasted: string }) {
  const { values: v, bind } = useForm({ text: pasted, stack: "", skip: "" });
  const { busy, error, start } = useTask();
  const [converted, setConverted] = useState<Converted>();

  const submit = (e: Event) => {
    e.preventDefault();
    void start(async () => {
      const request = { Manifests: v.text, Skip: v.skip };
      const conversion = await write<JobConvertAnswer>(query("v1/jobs/convert", { namespace }), request);
      const set = conversion.Jobs && (await planJobSet(conversion.Jobs, conversion.Manifests, v.stack.trim()));
      setConverted({ conversion, set, stack: v.stack.trim() });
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
        <p class="hint">
          The agent reads the Secrets and discards their values. You create their variables in the next step. To store
          them together with the jobs, use <code class="mono">drover apply</code> instead.
        </p>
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
    if (jobs.some((j) => j.Namespace !== selectedNamespace.value)) selectNamespace("*");
    // Outside a stack, each job is an application.
    const { Name, Namespace } = jobs[0]!;
    navigate(stack || jobs.length === 1 ? applicationURL(applicationOfJob(Name, Namespace)) : "./");
    refresh();
  };

  return (
    <div class="deploy-layout">
      <div class="stack">
        {!set && <p class="panel empty">The manifests contain no workloads, so there is nothing to run.</p>}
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
              Run {pluralize(jobs.length, "job")}
            </button>
          )}
          <button type="button" class="btn" disabled={busy} onClick={back}>
            Back to the form
          </button>
        </div>
      </div>
      <div class="stack">
        {conversion.Secrets && <Secrets secrets={conversion.Secrets} />}
        {set && set.prerequisites.length > 0 && <Checklist items={set.prerequisites} />}
        <ConversionNotes conversion={conversion} from="Kubernetes" />
      </div>
    </div>
  );
}

function Secrets({ secrets }: { secrets: ConvertedSecret[] }) {
  const namespaces = [...new Set(secrets.map((s) => s.Namespace))];
  const command = `drover var import FILE${flags({ namespace: namespaces.length === 1 && namespaces[0] })}`;

  return (
    <Panel title="Secrets are not stored">
      <p class="hint">
        The pasted values were discarded, and existing variables stay as they are. Jobs wait until these variables
        exist. Open each one to create it, or save the manifests and run <code class="mono">{inRegion(command)}</code>.
      </p>
      <ul class="conversion">
        {secrets.map((s) => (
          <li key={`${s.Path}@${s.Namespace}`}>
            {/* With an opener, the new tab inherits the login. */}
            <a class="mono" href={variableURL(s.Path, s.Namespace)} target="variable">
              {s.Path}
            </a>
            <span class="dim">
              In namespace {s.Namespace}, with {s.Items?.join(", ") ?? "no items"}
            </span>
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
