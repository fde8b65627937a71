// The dialogs that create a volume and change the settings of a pool volume.
import { query, write } from "../api";
import { shellQuote } from "../format";
import { DialogForm, exactSize, flags, isWhole, parseMiB, SelectField, TextField, useForm } from "../manage/form";
import { navigate } from "../router";
import type { SnapshotSchedule, VolumeView } from "../types";
import { namespaceOf, volumePath, volumeURL } from "./common";

const hour = 3600e9;
const schedules: Record<string, { label: string; snapshots: Partial<SnapshotSchedule>[]; flag: string }> = {
  none: { label: "None", snapshots: [], flag: "none" },
  hourly: { label: "Every hour, keep 24", snapshots: [{ Every: hour, Keep: 24 }], flag: "every=1h,keep=24" },
  daily: { label: "Every day, keep 7", snapshots: [{ Every: 24 * hour, Keep: 7 }], flag: "every=24h,keep=7" },
};
const scheduleOptions = Object.entries(schedules).map(([key, s]): [string, string] => [key, s.label]);

const replicasProblem = (text: string) => !isWhole(text, 0, 8) && "Enter a number from 0 to 8.";
const replicasHint = "Asynchronous copies on other nodes.";
const namespaceOption = (namespace: string) => namespace !== "default" && namespace;

const kinds: Record<string, string> = {
  pool: "A file system on a node, with snapshots. It grows as it fills, and moves with its job.",
  nfs: "An export of an NFS server, which all nodes can mount.",
};

export function CreateVolume({ namespace }: { namespace: string }) {
  const initial = { name: "", type: "pool", capacity: "", replicas: "0", schedule: "daily", source: "" };
  const { values: v, bind } = useForm(initial);
  const [name, capacity, schedule] = [v.name.trim(), parseMiB(v.capacity), schedules[v.schedule]!];
  const pool = v.type === "pool";
  const source = v.type === "nfs" && v.source.trim();
  const capacityProblem = v.capacity.trim() !== "" && capacity < 16 && "Enter at least 16MiB.";
  const flag = v.schedule !== initial.schedule && schedule.flag;
  const run = async () => {
    // Without a policy, the cluster applies its defaults, and also accepts a node that has no storage pool.
    const snapshots = v.schedule === "none" ? { NoSchedule: true } : { Snapshots: schedule.snapshots };
    const Policy = flag || +v.replicas > 0 ? { Replicas: +v.replicas, ...snapshots } : undefined;
    const settings = pool ? { CapacityMaxMB: capacity, Policy } : source ? { Type: "nfs", Source: source } : {};
    await write(query("v1/volumes", { namespace }), { Name: name, ...settings });
    navigate(volumeURL({ Name: name, Namespace: namespace }));
  };
  const options = flags({
    namespace: namespaceOption(namespace),
    ...(pool && {
      capacity: capacity > 0 && exactSize(capacity),
      replicas: +v.replicas > 0 && v.replicas,
      snapshot: flag,
    }),
    ...(source && { type: "nfs", source }),
  });
  return (
    <DialogForm
      submit="Create"
      ready={name !== "" && source !== "" && (!pool || (!capacityProblem && !replicasProblem(v.replicas)))}
      command={`drover volume create ${name ? shellQuote(name) : "…"}${options}`}
      run={run}
    >
      <TextField label="Name" placeholder="data" hint={`In namespace ${namespace}.`} {...bind("name")} />
      <SelectField
        label="Type"
        options={[
          ["pool", "Volume"],
          ["nfs", "NFS share"],
        ]}
        hint={kinds[v.type]}
        {...bind("type")}
      />
      {v.type === "nfs" && <TextField label="Source" placeholder="nas.example.com:/export/data" {...bind("source")} />}
      {pool && (
        <div class="pair">
          <TextField label="Capacity" placeholder="No limit" problem={capacityProblem} {...bind("capacity")} />
          <TextField label="Replicas" hint={replicasHint} problem={replicasProblem(v.replicas)} {...bind("replicas")} />
          <SelectField label="Snapshots" options={scheduleOptions} {...bind("schedule")} />
        </div>
      )}
    </DialogForm>
  );
}

export function VolumeSettings({ volume }: { volume: VolumeView }) {
  const { CapacityMB, Grows, Policy } = volume.Pool!;
  const had = Policy.Replicas ?? 0;
  const initial = { capacity: Grows ? "" : exactSize(CapacityMB), replicas: `${had}`, schedule: "" };
  const { values: v, bind } = useForm(initial);
  const [capacity, schedule] = [parseMiB(v.capacity), schedules[v.schedule]];
  const setsCapacity = Grows ? v.capacity.trim() !== "" : capacity !== CapacityMB;
  const shrinks = setsCapacity && capacity < CapacityMB;
  const changes = {
    ...(setsCapacity && { CapacityMB: capacity }),
    ...(+v.replicas !== had && { Replicas: +v.replicas }),
    ...(schedule && { Snapshots: schedule.snapshots }),
  };
  const options = flags({
    namespace: namespaceOption(namespaceOf(volume)),
    capacity: setsCapacity && !shrinks && exactSize(capacity),
    replicas: +v.replicas !== had && v.replicas,
    snapshot: schedule?.flag,
  });
  return (
    <DialogForm
      submit="Save"
      ready={!shrinks && !replicasProblem(v.replicas) && Object.keys(changes).length > 0}
      command={`drover volume update ${shellQuote(volume.Name)}${options}`}
      run={async () => void (await write(volumePath(volume.Name, namespaceOf(volume), "/update"), changes))}
    >
      <div class="pair">
        <TextField
          label="Capacity"
          placeholder={Grows ? "No limit" : undefined}
          problem={shrinks && `A volume cannot shrink. Enter at least ${exactSize(CapacityMB)}.`}
          {...bind("capacity")}
        />
        <TextField label="Replicas" hint={replicasHint} problem={replicasProblem(v.replicas)} {...bind("replicas")} />
        <SelectField label="Snapshots" options={[["", "As they are"], ...scheduleOptions]} {...bind("schedule")} />
      </div>
      {+v.replicas < had && (
        <p class="failed">
          The replicas that are removed lose their data.
          {+v.replicas === 0 && ` If node ${volume.NodeName} then fails, all data of the volume is lost.`}
        </p>
      )}
      {schedule && volume.Schedules && (
        <p>This replaces the current schedules. Their snapshots remain until you delete them or the pool is full.</p>
      )}
      <p>If a job's volume block states one of these settings, its next run applies that again.</p>
    </DialogForm>
  );
}
