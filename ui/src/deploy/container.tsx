// The form that creates a job with one container.
import { useState } from "preact/hooks";
import { filterString, query } from "../api";
import { Panel, Summary } from "../components/common";
import { capitalize } from "../format";
import { useQuery } from "../live";
import { ErrorLine, TextField, useForm, useTask } from "../manage/form";
import { getParam } from "../router";
import type { JobListItem } from "../types";
import { ContainerFields, focusInvalid } from "./fields";
import { generate, type Request, serviceWarnings, useGenerated } from "./generate";
import type { Proposal } from "./proposal";
import { defaults, isValid, settingsOf } from "./values";

export const nameProblem = (name: string) =>
  !/^[a-z0-9]([a-z0-9-]{0,48}[a-z0-9])?$/.test(name) && "Use up to 50 lowercase letters, digits and hyphens.";

/** Suggests a job name for an image: "shop" for "registry.example.com/team/shop:4". */
const nameFromImage = (image: string) =>
  image
    .replace(/@.*/, "")
    .replace(/.*\//, "")
    .replace(/:.*/, "")
    .toLowerCase()
    .replace(/[^a-z0-9]+/g, "-")
    .slice(0, 50)
    .replace(/^-|-$/g, "");

export function ContainerForm({ namespace, propose }: { namespace: string; propose: (p: Proposal) => void }) {
  const form = useForm({ ...defaults, image: getParam("image") });
  const [typedName, setName] = useState("");
  const [tried, setTried] = useState(false);
  const { busy, error, start } = useTask();

  const v = form.values;
  const name = typedName.trim() || nameFromImage(v.image.trim());
  const secrets = v.env.filter((r) => r.secret);
  const invalid = Boolean(nameProblem(name)) || !isValid(v, defaults);
  const request: Request = { Name: name, Namespace: namespace, Settings: settingsOf(v, defaults) };
  const preview = useGenerated(invalid ? undefined : request);
  const filter = `ID == ${filterString(name)}`;
  const sameName = query("v1/jobs", { namespace, prefix: name, filter });
  const { data: same } = useQuery<JobListItem[]>(nameProblem(name) ? null : sameName);

  const submit = (e: Event) => {
    e.preventDefault();
    setTried(true);
    if (invalid) return focusInvalid(e);

    void start(async () => {
      const warnings = v.port ? await serviceWarnings(name, namespace) : [];
      const source = (await generate(request)).Submission!.Source;
      const Items = Object.fromEntries(secrets.map((r) => [r.name, r.value]));
      const variable = secrets.length > 0 ? { Path: `nomad/jobs/${name}`, Items } : undefined;
      propose({ source, origin: "deploy", warnings, secrets: variable });
    });
  };

  const nameField = (
    <TextField
      label="Application name"
      placeholder={nameFromImage(v.image.trim())}
      hint={same?.length ? `The job ${name} exists. Choose another name, or change that job on its page.` : undefined}
      problem={tried && nameProblem(name)}
      value={typedName}
      set={setName}
    />
  );
  return (
    <div class="deploy-layout">
      <form class="stack" onSubmit={submit}>
        <ContainerFields form={form} old={defaults} tried={tried} namespace={namespace} name={nameField} />
        <div class="buttons">
          <button class="btn primary" disabled={busy}>
            Review and plan
          </button>
          <ErrorLine error={error} />
        </div>
      </form>
      <Panel title="Job file" note="you can edit it in the next step">
        {invalid && <p class="hint">Complete the form to see its job file.</p>}
        {!invalid && preview.error && <p class="hint">{preview.error.message}</p>}
        {preview.result?.Warnings?.map((w) => (
          <Summary key={w} state="blocked">
            {capitalize(w)}
          </Summary>
        ))}
        {!invalid && preview.result && <pre class="output">{preview.result.Submission?.Source}</pre>}
      </Panel>
    </div>
  );
}
