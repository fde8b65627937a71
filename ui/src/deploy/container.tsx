// The form that describes one container.
import { useState } from "preact/hooks";
import { ApiError, filterString, query, read, write } from "../api";
import { Panel } from "../components/common";
import { useQuery } from "../live";
import { CheckField, ErrorLine, isWhole, parseMiB, TextField, useCan, useForm, useTask } from "../manage/form";
import { getParam } from "../router";
import type { JobListItem, VariableMetadata } from "../types";
import { generate, type Request, useGenerated } from "./generate";
import type { Proposal } from "./proposal";

interface EnvRow {
  id: number;
  name: string;
  value: string;
  secret: boolean;
}

const label = "[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?";
const hostPattern = new RegExp(`^${label}(\\.${label})*$`);

export const nameProblem = (name: string) =>
  !/^[a-z0-9]([a-z0-9-]{0,48}[a-z0-9])?$/.test(name) && "Use up to 50 lowercase letters, digits and hyphens.";

const nameTakenAdvice = "Choose another name, or change that job on its page.";

/** The path of the variable that holds a job's secrets. */
const secretPath = (job: string) => `nomad/jobs/${job}`;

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

function countProblem(count: string, hasVolume: boolean) {
  if (!isWhole(count, 1, 10000)) return "Enter a number from 1 to 10000.";
  return hasVolume && +count > 1 && "A volume has one writer, so the count must be 1.";
}

function envProblem(row: EnvRow, rows: EnvRow[]) {
  if (!/^[A-Za-z_]\w*$/.test(row.name)) return "Use letters, digits and underscores.";
  return rows.find((r) => r.name === row.name) !== row && "This name is already used.";
}

/** Returns a function that stores a job's secrets. It never replaces a variable that it did not create. */
async function prepareSecrets(job: string, namespace: string, rows: EnvRow[]) {
  const path = secretPath(job);
  const { data } = await read<VariableMetadata[]>(query("v1/vars", { namespace, prefix: path }));
  if (data?.some((v) => v.Path === path)) {
    throw new ApiError(
      "conflict",
      `the variable ${path} already exists`,
      "Choose another name, or delete the variable.",
    );
  }
  const Items = Object.fromEntries(rows.map((r) => [r.name, r.value]));
  const stored = new Set<string>();
  return async (target: string) => {
    if (!stored.has(target)) await write(query(`v1/var/${path}`, { namespace: target, cas: 0 }), { Items });
    stored.add(target);
  };
}

export function ContainerForm({ namespace, propose }: { namespace: string; propose: (p: Proposal) => void }) {
  const { values: v, bind } = useForm({
    image: getParam("image"),
    name: "",
    count: "1",
    port: "",
    publish: false,
    host: "",
    https: true,
    memory: "256MiB",
    mount: "",
    capacity: "1GiB",
    replica: false,
  });
  const [env, setEnv] = useState<EnvRow[]>([]);
  const [tried, setTried] = useState(false);
  const { busy, error, start } = useTask();
  const [image, host, mount] = [v.image.trim(), v.host.trim().toLowerCase(), v.mount.trim()];
  const name = v.name.trim() || nameFromImage(image);
  const problems = {
    image: !/^\S+$/.test(image) && "Enter an image, such as nginx:1.29.",
    name: nameProblem(name),
    count: countProblem(v.count, mount !== ""),
    port: (v.port !== "" || host !== "") && !isWhole(v.port, 1, 65535) && "Enter a port from 1 to 65535.",
    host: host !== "" && !hostPattern.test(host) && "Enter only a name, such as shop.example.com.",
    memory: parseMiB(v.memory) < 10 && "Enter a size, such as 256MiB.",
    mount: mount !== "" && !/^\/./.test(mount) && "Enter an absolute path, such as /data.",
    capacity: mount !== "" && parseMiB(v.capacity) < 16 && "Enter at least 16MiB.",
  };
  const field = (key: keyof typeof problems) => ({ ...bind(key), problem: tried && problems[key] });
  const secrets = env.filter((r) => r.secret);
  const invalid = Object.values(problems).some(Boolean) || env.some((r) => envProblem(r, env));
  const request: Request = {
    Name: name,
    Namespace: namespace,
    Settings: {
      Image: image,
      Count: +v.count,
      MemoryMB: parseMiB(v.memory),
      Env: Object.fromEntries(env.filter((r) => !r.secret).map((r) => [r.name, r.value])),
      Secrets: secrets.map((r) => r.name),
      ...(v.port !== "" && { Port: +v.port, Publish: v.publish }),
      ...(host !== "" && { Hosts: [host], TLS: v.https ? "auto" : "off" }),
      ...(mount !== "" && { Volume: mount, VolumeMB: parseMiB(v.capacity), VolumeReplicas: +v.replica }),
    },
  };
  const preview = useGenerated(invalid ? undefined : request);
  const filter = `ID == ${filterString(name)}`;
  const sameName = query("v1/jobs", { namespace, prefix: name, filter });
  const { data: same } = useQuery<JobListItem[]>(problems.name ? null : sameName);
  const submit = (e: Event) => {
    e.preventDefault();
    setTried(true);
    if (invalid) {
      const form = e.currentTarget as HTMLElement;
      requestAnimationFrame(() => form.querySelector<HTMLElement>('[aria-invalid="true"]')?.focus());
      return;
    }
    void start(async () => {
      // The form describes a whole job, so it would drop the volumes and settings of an existing one.
      if ((await read<JobListItem[]>(sameName)).data?.length) {
        throw new ApiError("conflict", `the job ${name} already exists`, nameTakenAdvice);
      }
      const source = (await generate(request)).Submission!.Source;
      if (secrets.length === 0) return propose({ source });
      const text = `Run first stores ${secrets.map((r) => r.name).join(", ")} in the variable ${secretPath(name)}.`;
      propose({ source, secrets: { text, store: await prepareSecrets(name, namespace, secrets) } });
    });
  };
  return (
    <div class="deploy-layout">
      <form class="stack" onSubmit={submit}>
        <Panel title="Container">
          <div class="entries inset">
            <TextField
              label="Image"
              placeholder="nginx:1.29"
              hint="From a registry, or imported."
              {...field("image")}
            />
            <div class="pair">
              <TextField
                label="Job name"
                placeholder={nameFromImage(image)}
                hint={same?.length ? `The job ${name} exists. ${nameTakenAdvice}` : undefined}
                {...field("name")}
              />
              <TextField label="Count" {...field("count")} />
              <TextField label="Memory" {...field("memory")} />
            </div>
            <div class="pair">
              <TextField
                label="Port"
                placeholder="80"
                hint="Where the container listens. Private to the cluster, unless you add a host name or publish it."
                {...field("port")}
              />
              <TextField
                label="Host name"
                placeholder="shop.example.com"
                hint="Optional. Point its DNS record at any node."
                {...field("host")}
              />
            </div>
            {v.port !== "" && (
              <CheckField
                label="Publish on the node"
                hint="Anyone who can reach the node can connect, even if it runs ufw. A host name works without this."
                {...bind("publish")}
              />
            )}
            {host && (
              <CheckField
                label="Serve HTTPS"
                hint="Orders a certificate from the cluster's ACME CA, by default Let's Encrypt, and accepts its terms."
                {...bind("https")}
              />
            )}
          </div>
        </Panel>
        <Environment rows={env} set={setEnv} tried={tried} namespace={namespace} />
        <Panel title="Volume" note="optional">
          <div class="entries inset">
            <div class="pair">
              <TextField
                label="Mount path"
                placeholder="/data"
                hint="Files there outlast the container, and get a daily snapshot."
                {...field("mount")}
              />
              <TextField label="Capacity" {...field("capacity")} />
            </div>
            {mount && (
              <CheckField
                label="Keep a replica on another node"
                hint="The job fails over if its node is lost, but stops while its node cannot reach the leader."
                {...bind("replica")}
              />
            )}
          </div>
        </Panel>
        <ErrorLine error={error} />
        <div class="buttons">
          <button class="btn primary" disabled={busy}>
            Review and plan
          </button>
        </div>
      </form>
      <Panel title="Job file" note="you can edit it in the next step">
        {invalid && <p class="hint">Complete the form to see its job file.</p>}
        {!invalid && preview.error && <p class="hint">{preview.error.message}</p>}
        {!invalid && preview.result && <pre class="output">{preview.result.Submission?.Source}</pre>}
      </Panel>
    </div>
  );
}

function Environment(p: { rows: EnvRow[]; set: (rows: EnvRow[]) => void; tried: boolean; namespace: string }) {
  const add = (secret: boolean) =>
    p.set([...p.rows, { id: (p.rows.at(-1)?.id ?? 0) + 1, name: "", value: "", secret }]);
  const change = (row: EnvRow, to: Partial<EnvRow>) => p.set(p.rows.map((r) => (r === row ? { ...r, ...to } : r)));
  const mayStoreSecrets = useCan("variables", p.namespace);
  return (
    <Panel title="Environment" note="optional">
      <div class="entries inset">
        {p.rows.map((r) => (
          <div class="env-row" key={r.id}>
            <TextField
              label={r.secret ? "Secret name" : "Name"}
              value={r.name}
              set={(name) => change(r, { name: name.trim() })}
              problem={p.tried && envProblem(r, p.rows)}
            />
            <TextField
              label={r.secret ? "Secret value" : "Value"}
              secret={r.secret}
              hint={r.secret ? "Stored encrypted, and not in the job file." : undefined}
              value={r.value}
              set={(value) => change(r, { value })}
            />
            <button type="button" class="btn" onClick={() => p.set(p.rows.filter((other) => other !== r))}>
              Remove<span class="sr"> {r.name}</span>
            </button>
          </div>
        ))}
        <div class="buttons">
          <button type="button" class="btn" onClick={() => add(false)}>
            Add a setting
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
