// The form that dispatches a parameterized job.
import { useState } from "preact/hooks";
import { write } from "../api";
import { Action } from "../components/dialog";
import { jobPath, namespaceFlag } from "./address";
import { formatBytes, shellQuote } from "../format";
import { jobURL, navigate } from "../router";
import type { DispatchAnswer, JobView } from "../types";

const maxPayload = 16 * 1024;

export function Dispatch({ job, primary }: { job: JobView; primary?: boolean }) {
  const config = job.ParameterizedJob!;
  const required = config.MetaRequired ?? [];
  const names = [...required, ...(config.MetaOptional ?? [])];
  const [meta, setMeta] = useState(new Map<string, string>());
  const [text, setText] = useState("");
  const [file, setFile] = useState<File>();
  const payload = file ?? new Blob([text]);
  const entries = [...meta].filter(([, value]) => value);
  const flags = entries.map(([name, value]) => ` --meta ${shellQuote(`${name}=${value}`)}`).join("");
  const input = payload.size > 0 ? ` ${shellQuote(file?.name ?? "input.txt")}` : "";
  const complete = required.every((name) => meta.get(name)) && (config.Payload !== "required" || payload.size > 0);
  const dispatch = async () => {
    const bytes = new Uint8Array(await payload.arrayBuffer());
    const run = await write<DispatchAnswer>(jobPath(job, "/dispatch"), {
      Meta: Object.fromEntries(entries),
      Payload: btoa(String.fromCharCode(...bytes)),
    });
    navigate(jobURL(run.DispatchedJobID, run.Namespace));
  };
  return (
    <Action
      label="Dispatch"
      primary={primary}
      capability="dispatch-job"
      namespace={job.Namespace}
      title={`Dispatch ${job.Name}`}
      ready={complete && payload.size <= maxPayload}
      command={`drover job dispatch${namespaceFlag(job.Namespace)}${flags} ${shellQuote(job.ID)}${input}`}
      onOpen={() => setFile(undefined)}
      run={dispatch}
    >
      <p>This starts a run of the job, and opens its page.</p>
      {names.map((name) => (
        <label class="form-row" key={name}>
          <span>
            {name}
            {!required.includes(name) && <small> optional</small>}
          </span>
          <input
            class="field"
            type="text"
            required={required.includes(name)}
            value={meta.get(name) ?? ""}
            placeholder={job.Meta?.[name]}
            onInput={(e) => setMeta(new Map(meta).set(name, e.currentTarget.value))}
          />
        </label>
      ))}
      {config.Payload !== "forbidden" && (
        <>
          <label class="form-row">
            <span>Payload{config.Payload !== "required" && <small> optional</small>}</span>
            <textarea
              class="field"
              rows={4}
              disabled={Boolean(file)}
              value={text}
              onInput={(e) => setText(e.currentTarget.value)}
            />
          </label>
          <label class="form-row">
            <span>Or a file</span>
            <input type="file" onChange={(e) => setFile(e.currentTarget.files?.[0])} />
          </label>
        </>
      )}
      {payload.size > maxPayload && (
        <p role="alert" class="failed">
          The payload is larger than the limit of {formatBytes(maxPayload)}. Pass a URL or a path instead.
        </p>
      )}
    </Action>
  );
}
