// The form for a Compose file, and the notes about its conversion.
import { query, write } from "../api";
import { Panel } from "../components/common";
import { ErrorLine, TextField, useForm, useTask } from "../manage/form";
import type { JobConvertAnswer } from "../types";
import { nameProblem } from "./container";
import { isManifest } from "./detect";
import type { Proposal } from "./proposal";

const example = `services:
  web:
    image: nginx:1.29
    ports: ["8080:80"]`;

export function ComposeForm(props: {
  namespace: string;
  propose: (p: Proposal) => void;
  onManifest: (text: string) => void;
}) {
  const { namespace, propose, onManifest } = props;
  const { values: v, bind } = useForm({ name: "app", text: "" });
  const { busy, error, start } = useTask();
  const submit = (e: Event) => {
    e.preventDefault();
    void start(async () => {
      const request = { Compose: v.text, Name: v.name };
      const conversion = await write<JobConvertAnswer>(query("v1/jobs/convert", { namespace }), request);
      propose({ source: conversion.JobHCL, origin: "converted", conversion });
    });
  };
  return (
    <div class="deploy-layout">
      <Panel title="Compose">
        <form class="entries inset" onSubmit={submit}>
          <TextField
            label="Application name"
            hint="Unless the file sets a name."
            problem={nameProblem(v.name)}
            {...bind("name")}
          />
          <TextField
            label="Contents of compose.yml"
            rows={18}
            placeholder={example}
            value={v.text}
            set={(text) => (isManifest(text) ? onManifest(text) : bind("text").set(text))}
          />
          <ErrorLine error={error} />
          <div class="buttons">
            <button class="btn primary" disabled={busy || !v.text.trim() || Boolean(nameProblem(v.name))}>
              Convert and plan
            </button>
          </div>
        </form>
      </Panel>
      <Panel title="What happens">
        <p class="hint">
          The file becomes one job, which you can edit before you run it. The next step lists everything that works
          differently than in Compose.
        </p>
        <p class="hint">
          If the project needs other files, such as an env_file or mounted configuration, run{" "}
          <code class="mono">drover apply -f .</code> in its directory instead.
        </p>
      </Panel>
    </div>
  );
}

export function ConversionNotes({ conversion: c, from }: { conversion: JobConvertAnswer; from: string }) {
  if (!c.Notes && !c.AgentConfig) return null;
  return (
    <Panel title={`Differences from ${from}`}>
      <ul class="conversion">
        {c.Notes?.map((n) => (
          <li key={n.At + n.Text}>
            <b class="mono">{n.At}</b>
            <span class="dim">{n.Text}</span>
            {n.Commands && <pre class="output">{n.Commands.join("\n")}</pre>}
          </li>
        ))}
        {c.AgentConfig && (
          <li>
            <b>Nodes that run {c.Jobs ? "these jobs" : "this job"} require this agent configuration</b>
            <pre class="output">{c.AgentConfig}</pre>
          </li>
        )}
      </ul>
    </Panel>
  );
}
