// Changes one container of an existing job in the form, as `drover deploy` does.
import "../deploy/deploy.css";
import { useEffect, useRef, useState } from "preact/hooks";
import { ApiError, read } from "../api";
import { applicationOfJob, applicationURL, useApplication } from "../apps/application";
import { processName } from "../apps/envvalues";
import { overrideNote } from "../apps/setting";
import { useMissingPermission } from "../auth";
import { ErrorPanel, Panel } from "../components/common";
import { NamespaceTag } from "../components/dialog";
import { fetchPlan, Plan } from "../components/plan";
import {
  type Base,
  changeRequest,
  changeWarnings,
  checkUnchanged,
  editableTasks,
  readBase,
  registerChange,
} from "../deploy/existing";
import { ContainerFields, focusInvalid } from "../deploy/fields";
import { generate, serviceWarnings } from "../deploy/generate";
import { isValid, serviceOf, settingsOf, type Values, valuesOf } from "../deploy/values";
import { jobPath } from "../jobs/address";
import { ErrorLine, SelectField, useForm, useTask } from "../manage/form";
import { editJobURL, getParam, jobURL, navigate, parseNamespacedID } from "../router";
import type { JobGenerateAnswer, JobPlanAnswer, JobView, Task, TaskGroup } from "../types";

type Editable = Base & { limited: boolean };

async function readEditable(ID: string, Namespace: string): Promise<Editable> {
  const base = await readBase((await read<JobView>(jobPath({ ID, Namespace }))).data!);
  const [first] = editableTasks(base.job);
  if (!first) throw new ApiError("invalid", "the form edits only services with an image", "Edit the job file instead.");

  const unchanged = await generate(changeRequest(base, { Group: first.group.Name, Task: first.task.Name }));
  return { ...base, limited: !unchanged.Submission };
}

export function ChangePage({ id }: { id: string }) {
  const { name, namespace } = parseNamespacedID(id);
  const denied = useMissingPermission("submit-job", namespace);
  const [base, setBase] = useState<Editable>();
  const [chosen, setChosen] = useState("");
  const { error, start } = useTask();
  useEffect(() => void start(async () => setBase(await readEditable(name, namespace))), []);

  const tasks = base ? editableTasks(base.job) : [];
  const target = tasks.find((t) => t.id === chosen) ?? tasks[0];
  const labelOf = ({ group, task }: (typeof tasks)[number]) =>
    processName(base!.job, group) + (group.Tasks!.length > 1 ? `/${task.Name}` : "");

  const owner = applicationOfJob(name, namespace);
  const { data: app } = useApplication(base ? owner : null);
  const note = app && overrideNote(app);
  return (
    <>
      <ul class="crumbs">
        <li>
          <a href="./">Applications</a>
        </li>
        <li>
          <a href={applicationURL(owner)}>{base?.job.Stack || name}</a>
        </li>
      </ul>
      <div class="title">
        <h1>Edit {name}</h1>
        <NamespaceTag name={namespace} />
        <p>
          Everything else stays as it is. Host names and the environment are under{" "}
          <a class="underline" href={applicationURL(owner, "settings")}>
            Settings
          </a>
          .
        </p>
        <a class="btn actions" href={editJobURL(name, namespace)}>
          Edit job file
        </a>
      </div>
      {denied ? <p class="panel empty">Editing {denied}.</p> : error && <ErrorPanel error={error} />}
      {tasks.length > 1 && (
        <div class="deploy-sources">
          <SelectField
            label="Process"
            options={tasks.map((t) => [t.id, labelOf(t)])}
            value={target!.id}
            set={setChosen}
          />
        </div>
      )}
      {base && target && !denied && (
        <ChangeForm key={target.id} base={base} group={target.group} task={target.task} note={note} />
      )}
    </>
  );
}

interface Change {
  values: Values;
  warnings: string[];
  result: JobGenerateAnswer;
  plan: JobPlanAnswer;
  removals: boolean; // the user has turned off the port or the command before each deployment
}

function ChangeForm({ base, group, task, note }: { base: Editable; group: TaskGroup; task: Task; note?: string }) {
  const { job, limited } = base;
  const [old] = useState(() => valuesOf(job.ID, group, task));
  const form = useForm(old);
  const [tried, setTried] = useState(false);
  const [change, setChange] = useState<Change>();
  const { busy, error, start } = useTask();
  const { values } = form;
  const reviewed = change?.values === values;
  const service = serviceOf(job.ID, group, task);
  const tls = service?.Ingress && (service.Ingress.TLS || "manual");

  const submit = (e: Event) => {
    e.preventDefault();
    setTried(true);
    if (!isValid(values, old)) return focusInvalid(e);

    setChange(undefined);
    void start(async () => {
      const settings = { ...settingsOf(values, old), Group: group.Name, Task: task.Name };
      await checkUnchanged(job);
      const warnings = !service && settings.Port ? await serviceWarnings(job.ID, job.Namespace) : [];
      const result = await generate(changeRequest(base, settings));
      const removals = settings.Publish === false || settings.Before === "";
      setChange({ values, warnings, result, removals, plan: await fetchPlan(result.Job!, removals) });
    });
  };
  return (
    <div class="deploy-layout">
      <form class="stack" onSubmit={submit}>
        <ContainerFields form={form} old={old} tried={tried} namespace={job.Namespace} tls={tls} limited={limited} />
        {note && <p class="caution">{note}</p>}
        <div class="buttons">
          <button type="submit" class={reviewed ? "btn" : "btn primary"} disabled={busy}>
            Review and plan
          </button>
          <ErrorLine error={error} />
        </div>
      </form>
      <div class="review">
        <Panel title="Changes" note={`from version ${job.Version}`}>
          {reviewed ? <Review job={job} change={change} /> : <p class="hint">Select Review and plan to see them.</p>}
        </Panel>
      </div>
    </div>
  );
}

function Review({ job, change }: { job: JobView; change: Change }) {
  const { busy, error, start } = useTask();
  const box = useRef<HTMLDivElement>(null);
  useEffect(() => box.current?.focus(), []);

  const warnings = [...change.warnings, ...changeWarnings(job, change.result), ...(change.plan.Warnings ?? [])];

  const deploy = async () => {
    await checkUnchanged(job);
    await registerChange(job, change.result, change.removals);
    const fromApplication = getParam("from") === "application";
    navigate(fromApplication ? applicationURL(applicationOfJob(job.ID, job.Namespace)) : jobURL(job.ID, job.Namespace));
  };
  return (
    <div ref={box} tabIndex={-1}>
      <Plan plan={{ ...change.plan, Warnings: warnings }} />
      <div class="buttons footer">
        <button type="button" class="btn primary" disabled={busy} onClick={() => start(deploy)}>
          Deploy
        </button>
        <ErrorLine error={error} />
      </div>
    </div>
  );
}
