// The fields that describe one container, of a new job or an existing one.
import type { ComponentChildren } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import { Panel } from "../components/common";
import { CheckField, SelectField, TextField, useCan, type useForm } from "../manage/form";
import { envProblem, type EnvRow, problemsOf, type Values } from "./values";

interface Props {
  form: ReturnType<typeof useForm<Values>>;
  old: Values;
  tried: boolean; // the user has submitted the form, so problems are shown
  namespace: string;
  name?: ComponentChildren; // the field for a new job's name
  tls?: string; // the current mode of the job's route
  limited?: boolean; // the job has no file that the generator can edit
}

const tlsModes: [string, string][] = [
  ["auto", "Order a certificate (auto)"],
  ["manual", "Use the nodes' certificates (manual)"],
  ["off", "Off"],
];

/** An input element would remove the line breaks of a value. */
const rowsFor = (value = "") => (value.includes("\n") ? 4 : undefined);

/** The host names and the environment of an existing job are changed in its application's settings. */
const isNew = (p: Props) => p.old.image === "";

function field(p: Props, key: keyof ReturnType<typeof problemsOf>) {
  return { ...p.form.bind(key), problem: p.tried && problemsOf(p.form.values, p.old)[key] };
}

/** Moves the focus to the first invalid field of a submitted form. */
export function focusInvalid(e: Event) {
  const form = e.currentTarget as HTMLElement;
  requestAnimationFrame(() => form.querySelector<HTMLElement>('[aria-invalid="true"]')?.focus());
}

export function ContainerFields(p: Props) {
  return (
    <>
      <Panel title="Container">
        <div class="entries inset">
          <TextField
            label="Image"
            placeholder="nginx:1.29"
            hint="From a registry, or imported."
            {...field(p, "image")}
          />
          {p.name}
          <div class="pair">
            <TextField label="Replicas" {...field(p, "count")} />
            <TextField label="Memory" {...field(p, "memory")} />
            <TextField label="CPU in MHz" {...field(p, "cpu")} />
          </div>
          {!p.limited && (
            <>
              <TextField
                label="Command"
                hint="Optional. Replaces the image's CMD."
                rows={rowsFor(p.old.command)}
                {...field(p, "command")}
              />
              <TextField
                label="Run before deploying"
                hint="Optional, such as a migration. If it fails, nothing is replaced."
                rows={rowsFor(p.old.before)}
                {...p.form.bind("before")}
              />
            </>
          )}
        </div>
      </Panel>
      {!p.limited && <Network {...p} />}
      {isNew(p) && <Environment {...p} />}
      {!p.limited && <Volume {...p} />}
    </>
  );
}

function Network(p: Props) {
  const { values: v, bind } = p.form;
  const current = tlsModes.find(([mode]) => mode === p.tls)?.[1].toLowerCase();
  return (
    <Panel title="Network" note="optional">
      <div class="entries inset">
        <div class="pair">
          <TextField
            label="Port"
            placeholder={p.old.publish ? "dynamic" : "80"}
            hint="Where the container listens. Private to the cluster, unless you add a host name or publish it."
            {...field(p, "port")}
          />
          <TextField label="Check path" hint="Such as /health. Empty means a TCP check." {...field(p, "check")} />
        </div>
        {isNew(p) && (
          <TextField
            label="Host name"
            placeholder="shop.example.com"
            hint="Point its DNS record at any node. Separate several names with commas."
            {...field(p, "hosts")}
          />
        )}
        {v.hosts.trim() && (
          <SelectField
            label="HTTPS"
            options={[["", current ? `Currently: ${current}` : "Order a certificate for a public name"], ...tlsModes]}
            hint="An order goes to the cluster's ACME CA, by default Let's Encrypt, and accepts its terms."
            {...bind("tls")}
          />
        )}
        {v.port !== "" && (
          <CheckField
            label="Publish on the node"
            hint="Anyone who can reach the node can connect, even if it runs ufw. A host name works without this."
            {...bind("publish")}
          />
        )}
      </div>
    </Panel>
  );
}

function Volume(p: Props) {
  return (
    <Panel title="Volume" note="optional">
      <div class="entries inset">
        <div class="pair">
          <TextField
            label="Mount path"
            placeholder="/data"
            hint={p.old.mount ? undefined : "Files there outlast the container, and get a daily snapshot."}
            {...field(p, "mount")}
          />
          <TextField label="Capacity" placeholder="No limit" {...field(p, "capacity")} />
        </div>
        {p.form.values.mount && (
          <CheckField
            label="Keep a replica on another node"
            hint="The job fails over if its node is lost, but stops while its node cannot reach the leader."
            {...p.form.bind("replica")}
          />
        )}
      </div>
    </Panel>
  );
}

function Environment(p: Props) {
  const { value: rows, set } = p.form.bind("env");
  const add = (secret: boolean) => set([...rows, { id: (rows.at(-1)?.id ?? 0) + 1, name: "", value: "", secret }]);
  const change = (row: EnvRow, to: Partial<EnvRow>) => set(rows.map((r) => (r === row ? { ...r, ...to } : r)));
  const mayStoreSecrets = useCan("variables", p.namespace);

  const box = useRef<HTMLDivElement>(null);
  const count = useRef(rows.length);
  useLayoutEffect(() => {
    if (rows.length > count.current) box.current!.children[rows.length - 1]!.querySelector("input")!.focus();
    count.current = rows.length;
  }, [rows.length]);

  return (
    <Panel title="Environment" note="optional">
      <div class="entries inset" ref={box}>
        {rows.map((r) => (
          <div class="env-row" key={r.id}>
            <TextField
              label={r.secret ? "Secret name" : "Name"}
              value={r.name}
              set={(name) => change(r, { name: name.trim() })}
              problem={p.tried && envProblem(r, p.form.values)}
            />
            <TextField
              label={r.secret ? "Secret value" : "Value"}
              secret={r.secret}
              hint={r.secret ? "Stored encrypted, and not in the job file." : undefined}
              value={r.value}
              set={(value) => change(r, { value })}
            />
            <button type="button" class="btn" onClick={() => set(rows.filter((other) => other !== r))}>
              Remove<span class="sr"> {r.name}</span>
            </button>
          </div>
        ))}
        <div class="buttons">
          <button type="button" class="btn" onClick={() => add(false)}>
            Add value
          </button>
          {mayStoreSecrets && (
            <button type="button" class="btn" onClick={() => add(true)}>
              Add a secret
            </button>
          )}
        </div>
      </div>
    </Panel>
  );
}
