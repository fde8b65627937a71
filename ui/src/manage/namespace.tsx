// The dialogs that change a namespace and its quota.
import { ApiError, filterString, query, read, request, write } from "../api";
import { Action } from "../components/dialog";
import { pluralize, shellQuote } from "../format";
import { namespace as selected, selectNamespace } from "../overview";
import { navigate } from "../router";
import type { NamespaceView, QuotaResources, QuotaView } from "../types";
import { CheckField, DialogForm, flags, isWhole, TextField, useForm } from "./form";

export const namespaceURL = (name: string) => `namespaces/${encodeURIComponent(name)}`;
export const namespacePath = (name: string) => `v1/namespace/${encodeURIComponent(name)}`;
const quotaPath = (name: string) => `v1/quota/${encodeURIComponent(name)}`;

export const isRestricted = (n?: NamespaceView) => Boolean(n?.Capabilities?.DisableHostAccess);

/** The settings that `drover namespace apply --restricted` applies. */
const restrictions = {
  EnabledTaskDrivers: ["docker"],
  EnabledNetworkModes: ["bridge", "none"],
  StaticPorts: [],
  MaxPriority: 50,
  DisableHostAccess: true,
};
const restrictedLimits = {
  CPU: 4000,
  MemoryMB: 4096,
  DiskMB: 10240,
  Allocations: 20,
  Storage: { VariablesMB: 10, HostVolumesMB: 10240 },
};

/** Changes settings of a namespace. A write replaces all of them, so it starts from the current ones. */
async function update(name: string, changes: (current: NamespaceView) => object) {
  const n = (await read<NamespaceView>(namespacePath(name))).data!;
  const { Jobs: _, Warnings: __, ...settings } = n;
  await write(namespacePath(name), { ...settings, ...changes(n) });
}

async function exists(list: string, name: string): Promise<boolean> {
  return Boolean((await read<unknown[]>(query(list, { filter: `Name == ${filterString(name)}` }))).data?.length);
}

/** Returns the capabilities of a namespace that becomes restricted. Like the CLI, it keeps what is already limited. */
function restrict(old: NamespaceView["Capabilities"]) {
  const { StaticPorts, MaxPriority } = restrictions;
  return {
    ...old,
    ...restrictions,
    StaticPorts: old?.StaticPorts ?? StaticPorts,
    MaxPriority: old?.MaxPriority || MaxPriority,
  };
}

const splitList = (text: string) => text.split(/[\s,]+/).filter(Boolean);

/** Creates a namespace, or edits the current one. */
export function NamespaceForm({ current }: { current?: NamespaceView }) {
  const { values: v, bind } = useForm({
    name: current?.Name ?? "",
    description: current?.Description ?? "",
    restricted: isRestricted(current),
    hosts: current?.Ingress?.Hosts?.join(", ") ?? "",
    ports: current?.Ingress?.Ports?.join(", ") ?? "",
  });
  const [name, hosts, ports] = [v.name.trim(), splitList(v.hosts), splitList(v.ports)];
  const validPorts = ports.every((p) => isWhole(p, 1, 65535));
  const restricts = v.restricted && !isRestricted(current);
  const lifts = !v.restricted && isRestricted(current);
  const changes = (old?: NamespaceView) => ({
    Description: v.description,
    Ingress: hosts.length + ports.length > 0 ? { Hosts: hosts, Ports: ports.map(Number) } : undefined,
    ...(restricts && { Capabilities: restrict(old?.Capabilities), Quota: old?.Quota || name }),
    ...(lifts && { Capabilities: undefined }),
  });
  const run = async () => {
    if (!current && (await exists("v1/namespaces", name))) {
      throw new ApiError("conflict", `namespace ${name} already exists`, "Choose another name.");
    }
    if (restricts && !current?.Quota && !(await exists("v1/quotas", name))) {
      await write(quotaPath(name), { Name: name, Limits: [{ RegionLimit: restrictedLimits }] });
    }
    if (current) return update(name, changes);
    await write(namespacePath(name), { Name: name, ...changes() });
    navigate(namespaceURL(name));
  };
  const options = flags({
    description: v.description,
    restricted: restricts,
    "ingress-hosts": hosts.join(),
    "ingress-ports": ports.join(),
  });
  return (
    <DialogForm
      submit={current ? "Save" : "Create"}
      ready={name !== "" && validPorts}
      command={`drover namespace apply${lifts ? " namespace.hcl" : `${options} ${name ? shellQuote(name) : "…"}`}`}
      run={run}
    >
      {!current && <TextField label="Name" placeholder="shop" {...bind("name")} />}
      <TextField label="Description" {...bind("description")} />
      <CheckField
        label="Restricted"
        hint="For a team that must not have access to the nodes: only containers, no host access, and a quota."
        {...bind("restricted")}
      />
      {lifts && (
        <p class="failed">
          This removes all limits on drivers, networks, ports, priority and host access. Anyone who can submit jobs to{" "}
          {name} can then run programs as root on the nodes.
        </p>
      )}
      <div class="pair">
        <TextField
          label="Host names"
          placeholder="*.shop.example.com"
          hint="Reserved for this namespace's routes."
          {...bind("hosts")}
        />
        <TextField
          label="Ingress ports"
          placeholder="5432"
          problem={!validPorts && "Enter ports from 1 to 65535."}
          {...bind("ports")}
        />
      </div>
    </DialogForm>
  );
}

const limitLabels = {
  Allocations: "Allocations",
  CPU: "CPU in MHz",
  MemoryMB: "Memory in MiB",
  DiskMB: "Ephemeral disk in MiB",
  HostVolumesMB: "Volumes in MiB",
  VariablesMB: "Variables in MiB",
};
type Limit = keyof typeof limitLabels;
const limits = Object.keys(limitLabels) as Limit[];

/** Sets the limits of a namespace's quota. A namespace without one gets the quota that has its name. */
export function QuotaForm({ namespace: n, quota }: { namespace: NamespaceView; quota?: QuotaView }) {
  const old: Partial<QuotaResources> = quota?.Limits?.[0]?.RegionLimit ?? {};
  const stored: Partial<Record<Limit, number>> = { ...old, ...old.Storage };
  // The API uses 0 for no limit, and -1 to allow nothing.
  const initial = limits.map((l) => [l, stored[l] ? `${Math.max(0, stored[l])}` : ""]);
  const { values: v, bind } = useForm(Object.fromEntries(initial) as Record<Limit, string>);
  const valid = (l: Limit) => v[l] === "" || isWhole(v[l]);
  const name = n.Quota || n.Name;
  const others = (quota?.Namespaces ?? []).filter((other) => other !== n.Name);
  const run = async () => {
    const entries = limits.map((l) => [l, v[l] === "" ? 0 : +v[l] || -1]);
    const { HostVolumesMB, VariablesMB, ...rest } = Object.fromEntries(entries);
    const RegionLimit = { ...old, ...rest, Storage: { HostVolumesMB, VariablesMB } };
    const Limits = [{ ...quota?.Limits?.[0], RegionLimit }];
    await write(quotaPath(name), { Name: name, Description: quota?.Description, Limits });
    if (!n.Quota) await update(n.Name, () => ({ Quota: name }));
  };
  return (
    <DialogForm submit="Save" ready={limits.every(valid)} command="drover quota apply quota.hcl" run={run}>
      <div class="pair">
        {limits.map((l) => (
          <TextField
            key={l}
            label={limitLabels[l]}
            placeholder="no limit"
            problem={!valid(l) && "Enter a whole number."}
            {...bind(l)}
          />
        ))}
      </div>
      <p>
        Lowering a limit stops nothing, but allocations that no longer fit cannot be placed.
        {others.length > 0 && ` The quota also applies to ${others.join(", ")}.`}
      </p>
    </DialogForm>
  );
}

export function RemoveQuota({ namespace: n, quota }: { namespace: NamespaceView; quota?: QuotaView }) {
  const last = quota?.Namespaces?.length === 1;
  const deletion = last ? ` && drover quota delete ${shellQuote(quota.Name)}` : "";
  return (
    <Action
      label="Remove quota"
      title={`Remove the quota of ${n.Name}?`}
      command={`drover namespace apply --quota '' ${shellQuote(n.Name)}${deletion}`}
      run={async () => {
        await update(n.Name, () => ({ Quota: "" }));
        if (last) await request(quotaPath(quota.Name), { method: "DELETE" });
      }}
    >
      The jobs of {n.Name} can then reserve all resources of the cluster.
      {last && ` No other namespace uses the quota ${quota.Name}, so it is deleted with its limits.`}
    </Action>
  );
}

export function DeleteNamespace({ namespace: n }: { namespace: NamespaceView }) {
  return (
    <Action
      label="Delete"
      danger
      title={`Delete namespace ${n.Name}?`}
      ready={n.Jobs === 0}
      command={`drover namespace delete ${shellQuote(n.Name)}`}
      run={async () => {
        await request(namespacePath(n.Name), { method: "DELETE" });
        if (selected.value === n.Name) selectNamespace("*");
        navigate("namespaces");
      }}
    >
      <p>
        Its restrictions and host names are lost. Tokens, roles and invitations lose policies such as developer@{n.Name}
        , and those that have no other policy are deleted.
      </p>
      {n.Jobs > 0 && <p class="failed">The namespace has {pluralize(n.Jobs, "job")}. Stop and purge them first.</p>}
    </Action>
  );
}
