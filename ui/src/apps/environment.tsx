// The environment values of an application. The list shows only names, and the browser never gets a secret's value.
import { useState } from "preact/hooks";
import { query, write } from "../api";
import { Panel, Summary } from "../components/common";
import { Action } from "../components/dialog";
import { formatList, shellQuote } from "../format";
import { namespaceFlag } from "../jobs/address";
import { CheckField, SelectField, TextField, useForm } from "../manage/form";
import { variableURL } from "../router";
import type { JobRegisterAnswer } from "../types";
import { AffectedJobs, useCanUseVariables, useVariableInfo, variableCommand, variablePath } from "../variables/common";
import { type EnvValue, envValuesOf, hasSecret, shownValue, storesSecret, type Target, targetsOf } from "./envvalues";
import { changeSetting, deployCommand, overrideNote, SettingAction, type Settings } from "./setting";

const labelsOf = (targets: Target[]) => formatList(targets.map((t) => t.label));
const idsOf = (v: EnvValue) => v.targets.map((t) => t.id);
const groupsOf = (targets: Target[]) => targets.map((t) => t.group);
const restarts = (targets: Target[]) => `It redeploys ${labelsOf(targets)}.`;
const envFileNote = (s: Settings) => (s.app.Origin === "deploy" ? " Deploying an env file replaces its secrets." : "");

export function Environment(settings: Settings) {
  const values = settings.jobs.flatMap(envValuesOf).sort((a, b) => a.name.localeCompare(b.name));
  const passesAll = (t: Target) => t.task.Templates?.some((f) => f.EmbeddedTmpl?.includes("droverSecretEnvAll"));
  const incomplete = settings.jobs.some((job) => !job.envFile && targetsOf(job).some(passesAll));
  return (
    <Panel title="Environment" end={<AddValue settings={settings} values={values} />}>
      {values.length === 0 && !incomplete && <p class="empty">No environment values.</p>}
      <ul class="setting-rows">
        {values.map((v) => (
          <Row key={JSON.stringify([v.job.ID, v.name, v.targets[0]!.id])} settings={settings} v={v} />
        ))}
      </ul>
      {incomplete && <Summary state="unknown">The names in the env file are not available to your token.</Summary>}
    </Panel>
  );
}

interface Props {
  settings: Settings;
  v: EnvValue;
}

function Row({ settings, v }: Props) {
  const { source, name, job } = v;
  const mayLink = useCanUseVariables(job.Namespace);
  const isTemplate = source.kind === "template";
  const paths = isTemplate ? source.paths : [];
  return (
    <li>
      <b>
        <span class={name && "mono"}>{name || "Other values"}</span>{" "}
        {source.kind !== "plain" && <span class="tag">{isTemplate ? "template" : "secret"}</span>}
      </b>
      <span class="dim">
        used by {labelsOf(v.targets)}
        {isTemplate && <small>Change it in the {paths.length > 0 ? "variable" : "job file"}</small>}
        {paths.map((path) => (
          <a key={path} {...(mayLink && { class: "underline", href: variableURL(path, job.Namespace) })}>
            {path}
          </a>
        ))}
      </span>
      {!isTemplate && (
        <span class="buttons">
          {source.kind === "variable" ? (
            <ChangeItem settings={settings} v={v} {...source} />
          ) : (
            <ChangeValue settings={settings} v={v} />
          )}
          <SettingAction
            settings={settings}
            job={job}
            label="Remove"
            danger
            subject={name}
            summary={`Remove ${name}`}
            command={source.kind === "plain" ? deployCommand(settings.app, "remove-env", name) : ""}
            effect={restarts(v.targets)}
            replaces={groupsOf(v.targets)}
            run={() => changeSetting(job, { Tasks: idsOf(v), RemoveEnv: name })}
          />
        </span>
      )}
    </li>
  );
}

function ChangeValue({ settings, v }: Props) {
  const { source, name, job } = v;
  const shown = shownValue(v);
  const { values, bind, reset } = useForm({ value: shown ?? "", task: "" });
  const { value, task } = values;
  const rows = shown?.includes("\n") ? 4 : 0; // an input element would remove the line breaks

  const url = query(`v1/vars/env/${encodeURIComponent(job.ID)}`, { namespace: job.Namespace });
  const inFile = {
    run: () => write<JobRegisterAnswer>(url, { Set: { [name]: value }, Task: task }),
    command:
      `drover job env set${namespaceFlag(job.Namespace)}${task && ` --task ${shellQuote(task)}`} ` +
      `${shellQuote(job.ID)} ${shellQuote(`${name}=-`)}`,
    effect: "It redeploys every process that has the current value. Later releases keep it until the file changes it.",
    lasts: true,
  };
  const isSecret = storesSecret(v, value);
  const embedsSecret = hasSecret(shown ?? "");
  const hasOtherUses = source.kind === "inserted" || embedsSecret;
  const inJob = {
    run: () => changeSetting(job, { Tasks: idsOf(v), SetEnv: name, Value: value, Secret: isSecret }),
    command: isSecret || embedsSecret ? "" : deployCommand(settings.app, "env", `${name}=${value}`),
    effect: restarts(v.targets) + (hasOtherUses ? " Other uses of the old secret stay as they are." : ""),
  };
  const storage =
    (isSecret && "It is stored as a secret: encrypted, and never shown here.") ||
    (embedsSecret && "It contains a secret. If you replace that reference, the whole value is stored as a secret.") ||
    "It is stored as plain text.";
  return (
    <SettingAction
      settings={settings}
      job={job}
      label="Change"
      subject={name}
      summary={`Change ${name}`}
      ready={shown === undefined ? value !== "" : value !== shown}
      onOpen={reset}
      replaces={groupsOf(v.targets.filter((t) => task === "" || t.id === task))}
      {...(source.kind === "file" ? inFile : inJob)}
    >
      <TextField label="New value" hint={storage} secret={shown === undefined} rows={rows} {...bind("value")} />
      {source.kind === "file" && v.targets.length > 1 && (
        <SelectField
          label="Process"
          hint="Select one only if the processes have different values."
          options={[["", labelsOf(v.targets)], ...v.targets.map((t): [string, string] => [t.id, t.label])]}
          {...bind("task")}
        />
      )}
    </SettingAction>
  );
}

/** Changes a secret that is an item of a variable, and so not part of a release. */
function ChangeItem({ settings, v, path, item }: Props & { path: string; item: string }) {
  const variable = { Path: path, Namespace: v.job.Namespace };
  const [value, setValue] = useState<string>(); // undefined while the dialog is closed
  const { data: info } = useVariableInfo(value === undefined ? null : variable);
  const note = overrideNote(settings.app);
  return (
    <Action
      label="Change"
      subject={v.name}
      title={`Change ${v.name}`}
      command={variableCommand("set", variable, [`${item}=-`])}
      capability="variables"
      namespace={variable.Namespace}
      ready={Boolean(value && info)}
      onOpen={() => setValue("")}
      onClose={() => setValue(undefined)}
      run={async () => {
        await write(variablePath("vars/patch", variable), { Set: { [item]: value } });
        settings.setSubmitted({ job: v.job, summary: `Change ${v.name}` });
      }}
    >
      <TextField label="New value" secret value={value ?? ""} set={setValue} />
      <p>
        This is the item {item} of the variable{" "}
        <a class="underline" href={variableURL(variable.Path, variable.Namespace)}>
          {variable.Path}
        </a>
        . To undo the change, restore the variable's previous version; a rollback may not do that.
      </p>
      {info && <AffectedJobs info={info} />}
      {note && <p class="caution">If the files of {settings.app.Name} set this secret, the next apply overrides it.</p>}
    </Action>
  );
}

function AddValue({ settings, values: existing }: { settings: Settings; values: EnvValue[] }) {
  const targets = settings.jobs.flatMap(targetsOf);
  const keyOf = (t: Target) => `${t.job.ID} ${t.id}`;
  const { values, bind, reset } = useForm({ name: "", value: "", secret: true, target: "" });
  const { value, secret } = values;
  const name = values.name.trim();
  const to = targets.find((t) => keyOf(t) === values.target) ?? targets[0]!;
  const taken = name !== "" && existing.some((v) => v.name === name && v.targets.some((t) => keyOf(t) === keyOf(to)));
  return (
    <SettingAction
      settings={settings}
      job={to.job}
      label="Add value"
      summary={`Add ${name || "a value"}`}
      command={secret ? "" : deployCommand(settings.app, "env", `${name || "NAME"}=${value}`)}
      ready={name !== "" && !taken}
      onOpen={reset}
      effect={restarts([to]) + (secret ? envFileNote(settings) : "")}
      replaces={[to.group]}
      run={() => changeSetting(to.job, { Tasks: [to.id], SetEnv: name, Value: value, Secret: secret })}
    >
      <TextField label="Name" problem={taken && `${to.label} has this value already.`} {...bind("name")} />
      <TextField label="Value" secret={secret} {...bind("value")} />
      <CheckField label="Secret" hint="Stored encrypted, and never shown here." {...bind("secret")} />
      {targets.length > 1 && (
        <SelectField
          label="Process"
          options={targets.map((t) => [keyOf(t), t.label])}
          {...bind("target")}
          value={keyOf(to)}
        />
      )}
    </SettingAction>
  );
}
