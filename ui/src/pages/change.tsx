// Changes one container of an existing job in the form, as `drover deploy` does.
import "../deploy/deploy.css";
import { useEffect, useRef, useState } from "preact/hooks";
import { ApiError, read } from "../api";
import { useMissingPermission } from "../auth";
import { ErrorPanel, Panel } from "../components/common";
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
import { planSecrets, readsOtherVariable, secretPath } from "../deploy/secrets";
import { isValid, serviceOf, settingsOf, type Values, valuesOf } from "../deploy/values";
import { formatList } from "../format";
import { jobPath } from "../jobs/address";
import { ErrorLine, SelectField, toApiError, useForm, useTask } from "../manage/form";
import { editJobURL, jobURL, navigate, parseNamespacedID } from "../router";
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
  return (
    <>
      <ul class="crumbs">
        <li>
          <a href="jobs">Jobs</a>
        </li>
        <li>
          <a href={jobURL(name, namespace)}>{name}</a>
        </li>
        <li>{namespace}</li>
      </ul>
      <div class="title">
        <h1>Edit {name}</h1>
        <p>Settings that are not shown here stay as they are.</p>
        <a class="btn actions" href={editJobURL(name, namespace)}>
          Edit job file
        </a>
      </div>
      {denied ? <p class="panel empty">Editing {denied}.</p> : error && <ErrorPanel error={error} />}
      {tasks.length > 1 && (
        <div class="deploy-sources">
          <SelectField label="Task" options={tasks.map((t) => [t.id, t.id])} value={target!.id} set={setChosen} />
        </div>
      )}
      {base && target && !denied && <ChangeForm key={target.id} base={base} group={target.group} task={target.task} />}
    </>
  );
}

interface Change {
  values: Values;
  addedSecrets: string[];
  warnings: string[];
  result: JobGenerateAnswer;
  plan: JobPlanAnswer;
}

const typedSecrets = (v: Values) => v.env.filter((r) => r.secret && r.value !== "");

function ChangeForm({ base, group, task }: { base: Editable; group: TaskGroup; task: Task }) {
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
      if (typedSecrets(values).length > 0 && readsOtherVariable(job.ID, task)) {
        const message = `this task's secrets are not in the variable ${secretPath(job.ID)}`;
        throw new ApiError("invalid", message, "Change them under Variables.");
      }

      const settings = { ...settingsOf(values, old), Group: group.Name, Task: task.Name };
      await checkUnchanged(job);
      const warnings = !service && settings.Port ? await serviceWarnings(job.ID, job.Namespace) : [];
      const result = await generate(changeRequest(base, settings));
      setChange({ values, addedSecrets: settings.Secrets ?? [], warnings, result, plan: await fetchPlan(result.Job!) });
    });
  };
  return (
    <div class="deploy-layout">
      <form class="stack" onSubmit={submit}>
        {limited && <p class="dim">The form cannot edit this job's file, so it offers only some settings.</p>}
        <ContainerFields form={form} old={old} tried={tried} namespace={job.Namespace} tls={tls} limited={limited} />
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

/** The new version needs its new secrets to start. Those that may be in use change only once it is accepted. */
async function applyChange(job: JobView, { values, addedSecrets, result, plan }: Change) {
  await checkUnchanged(job);
  const { added, replaced, store } = await planSecrets(job.ID, job.Namespace, typedSecrets(values), addedSecrets);
  const names = formatList(replaced.map((r) => r.name));
  const runsCommand = plan.Diff?.length && result.Job!.TaskGroups?.some((g) => g.Tasks?.some((t) => t.BeforeDeploy));
  if (replaced.length > 0 && runsCommand) {
    const message = `changing ${names} would restart tasks even if the command before the deployment fails`;
    throw new ApiError("invalid", message, "Change secrets and other settings in separate steps.");
  }

  await store(added);
  await registerChange(job, result);
  await store(replaced).catch((e) => {
    const { code, message } = toApiError(e);
    const next = "Set the value under Variables.";
    throw new ApiError(code, `the job was submitted, but storing ${names} failed: ${message}`, next);
  });
}

function Review({ job, change }: { job: JobView; change: Change }) {
  const { busy, error, start } = useTask();
  const box = useRef<HTMLDivElement>(null);
  useEffect(() => box.current?.focus(), []);

  const secrets = typedSecrets(change.values);
  const warnings = [...change.warnings, ...changeWarnings(job, change.result), ...(change.plan.Warnings ?? [])];
  if (secrets.length > 0) {
    warnings.push(
      `Deploy stores ${formatList(secrets.map((r) => r.name))} in the variable ${secretPath(job.ID)}. ` +
        "Tasks that read it restart, and a rollback does not restore it.",
    );
  }

  const deploy = async () => {
    await applyChange(job, change);
    navigate(jobURL(job.ID, job.Namespace));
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
