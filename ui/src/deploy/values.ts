// The values of the container form, and the generator's settings for a change of them.
import { shellQuote } from "../format";
import { exactSize, isWhole, parseMiB } from "../manage/form";
import type { JobSettings, Task, TaskGroup } from "../types";
import { splitWords } from "./words";

export interface EnvRow {
  id: number;
  name: string;
  value: string;
  secret: boolean;
}

/** The values of a new job. */
export const defaults = {
  image: "",
  count: "1",
  memory: "256MiB",
  cpu: "100",
  command: "",
  before: "",
  port: "",
  check: "",
  publish: false,
  hosts: "",
  tls: "", // the generator chooses
  mount: "",
  capacity: "",
  replica: false,
  env: [] as EnvRow[],
};

export type Values = typeof defaults;

/** Returns the service that the form shows: the one named after the job, or the only one. */
export function serviceOf(job: string, g: TaskGroup, t: Task) {
  const all = [...(g.Services ?? []), ...(t.Services ?? [])];
  return all.length === 1 ? all[0] : all.find((s) => s.Name === job);
}

export function valuesOf(job: string, g: TaskGroup, t: Task): Values {
  const service = serviceOf(job, g, t);
  const published = (g.Networks ?? [])
    .flatMap((n) => [...(n.ReservedPorts ?? []), ...(n.DynamicPorts ?? [])])
    .find((p) => p.Label === service?.PortLabel);
  const port = published ? Math.max(published.To ?? 0, 0) || published.Value : Number(service?.PortLabel);
  const mount = t.VolumeMounts?.[0];
  const volume = mount && g.Volumes?.[mount.Volume];
  const words = [t.Config?.command ?? [], t.Config?.args ?? []].flat();

  return {
    image: String(t.Config?.image).replace(/(:[^:/@]+)@.*/, "$1"),
    count: String(g.Count),
    memory: exactSize(t.Resources?.MemoryMB ?? 0),
    cpu: String(t.Resources?.CPU || ""),
    command: words.map((w) => shellQuote(String(w))).join(" "),
    before: t.BeforeDeploy?.Command ?? "",
    port: String(port || ""),
    check: service?.Checks?.[0]?.Path ?? "",
    publish: published !== undefined,
    hosts: service?.Ingress?.Hosts?.join(", ") ?? "",
    tls: "",
    mount: mount?.Destination ?? "",
    capacity: volume ? (volume.CapacityMB ? exactSize(volume.CapacityMB) : "") : defaults.capacity,
    replica: Boolean(volume?.Replicas),
    env: [], // changed under Settings
  };
}

const label = "[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?";
const hostPattern = new RegExp(`^(\\*\\.)?${label}(\\.${label})*$`, "i");
const hostsOf = (v: Values) => v.hosts.split(/[\s,]+/).filter(Boolean);
const without = (all: string[], others: string[]) => all.filter((x) => !others.includes(x));

function mountProblem(mount: string, old: string) {
  if (old) return "To move or detach a volume, edit the job file.";
  return mount !== "" && !/^\/./.test(mount) && "Enter an absolute path, such as /data.";
}

/** Returns what is wrong with each text field. A value that the job already has is valid. */
export function problemsOf(v: Values, old: Values) {
  const changed = (key: keyof Values) => v[key] !== old[key];
  const minCount = old.image ? 0 : 1;
  const needsPort = changed("port") || (!old.publish && (changed("hosts") || changed("check")));
  const addsVolume = !old.mount && v.mount.trim() !== "";
  const badHost = without(hostsOf(v), hostsOf(old)).some((host) => !hostPattern.test(host));

  return {
    image: !/^\S+$/.test(v.image.trim()) && "Enter an image, such as nginx:1.29.",
    count:
      (changed("count") && !isWhole(v.count, minCount, 10000) && `Enter a number from ${minCount} to 10000.`) ||
      (addsVolume && +v.count > 1 && "A volume has one writer, so the count must be 1."),
    memory: changed("memory") && parseMiB(v.memory) < 10 && "Enter a size, such as 256MiB.",
    cpu: changed("cpu") && !isWhole(v.cpu, 1) && "Enter a number, such as 100.",
    command: !splitWords(v.command) && "Close the quote, or remove the final backslash.",
    port: needsPort && !isWhole(v.port, 1, 65535) && "Enter a port from 1 to 65535.",
    check: changed("check") && !/^(\/|$)/.test(v.check) && "Enter a path, such as /health.",
    hosts: badHost && "Enter only a name, such as shop.example.com.",
    mount: changed("mount") && mountProblem(v.mount.trim(), old.mount),
    capacity: v.mount !== "" && changed("capacity") && parseMiB(v.capacity) < 16 && "Enter at least 16MiB.",
  };
}

export function envProblem(row: EnvRow, v: Values) {
  if (v.env.find((r) => r.name === row.name) !== row) return "This name is already used.";
  const pattern = row.secret ? /^[A-Za-z_]\w*$/ : /^[\w.:-]+$/;
  return !pattern.test(row.name) && "Use letters, digits and underscores.";
}

export const isValid = (v: Values, old: Values) =>
  !Object.values(problemsOf(v, old)).some(Boolean) && !v.env.some((r) => envProblem(r, v));

/** Returns settings for only the values that differ, so that the generator keeps everything else. */
export function settingsOf(v: Values, old: Values): Partial<JobSettings> {
  const ifChanged = <T>(key: keyof Values, value: T) => (v[key] === old[key] ? undefined : value);
  const changesVolume = (["mount", "capacity", "replica"] as const).some((key) => v[key] !== old[key]);
  const volume = {
    Volume: v.mount.trim(),
    VolumeMB: ifChanged("capacity", parseMiB(v.capacity)),
    VolumeReplicas: ifChanged("replica", +v.replica),
  };

  return {
    Image: ifChanged("image", v.image.trim()),
    Count: ifChanged("count", +v.count),
    MemoryMB: ifChanged("memory", parseMiB(v.memory)),
    CPU: ifChanged("cpu", +v.cpu),
    Command: ifChanged("command", splitWords(v.command)),
    Before: ifChanged("before", v.before.trim()),
    Port: ifChanged("port", +v.port),
    CheckPath: ifChanged("check", v.check.trim()),
    Publish: v.port ? ifChanged("publish", v.publish) : undefined,
    Hosts: without(hostsOf(v), hostsOf(old)).map((host) => host.toLowerCase()),
    TLS: hostsOf(v).length > 0 ? v.tls : "",
    Env: Object.fromEntries(v.env.filter((r) => !r.secret).map((r) => [r.name, r.value])),
    Secrets: v.env.filter((r) => r.secret).map((r) => r.name),
    ...(changesVolume && volume.Volume !== "" && volume),
  };
}
