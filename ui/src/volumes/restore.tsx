// Restores a snapshot. The cluster stops the volume's jobs for that, and starts them again.
import { useState } from "preact/hooks";
import { request } from "../api";
import { formatDate, shellQuote } from "../format";
import { DialogForm, flags, useCan } from "../manage/form";
import type { VolumeSnapshot, VolumeView } from "../types";
import { namespaceOf, volumePath } from "./common";

export function Restore({ volume: v, snapshot: s }: { volume: VolumeView; snapshot: VolumeSnapshot }) {
  // If the dialog names no jobs, it stops none.
  const [jobs] = useState(() => [...new Map(v.Allocations?.map((a) => [`${a.Namespace}/${a.JobID}`, a])).values()]);
  const inUse = jobs.length > 0;
  const mayStop = useCan("submit-job", jobs[0]?.Namespace ?? namespaceOf(v));
  const names = jobs.map((j) => j.JobID).join(", ");
  const node = s.NodeIDs?.length === 1 ? s.NodeIDs[0] : undefined; // another node may have one of the same name

  const run = async () => {
    await request(volumePath(v.Name, namespaceOf(v), "/restore"), {
      method: "PUT",
      headers: { "Content-Type": "application/json" },
      body: JSON.stringify({ Name: s.Name, NodeID: node, StopJobs: inUse || undefined }),
      signal: new AbortController().signal, // copying the data has no time limit
    });
  };

  const options = flags({ namespace: namespaceOf(v) !== "default" && namespaceOf(v) }) + (inUse ? " --stop-jobs" : "");
  return (
    <DialogForm
      submit={inUse ? "Stop, restore and start" : "Restore"}
      danger
      ready={!inUse || mayStop}
      command={`drover volume restore${options} ${shellQuote(v.Name)} ${shellQuote(s.Name)}`}
      run={run}
    >
      <p>
        The volume and its replicas lose all changes since {formatDate(s.Time)}. The current contents are kept as a new
        snapshot, so you can undo this.{" "}
        {inUse
          ? "Pool volumes that are written together with this one are restored too, and their jobs stop as well."
          : "Other volumes keep their contents. A job with several pool volumes waits until you restore each."}
      </p>
      {inUse && (
        <p class="failed">
          {mayStop
            ? `The volume is in use. The cluster stops ${names} until the restore has ended. You can close this tab.`
            : `The volume is in use, and your token cannot stop jobs. Have ${names} stopped first.`}
        </p>
      )}
    </DialogForm>
  );
}
