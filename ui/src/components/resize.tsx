// A resize of an allocation that its node has not applied.
import type { AllocView, TaskSize } from "../types";
import { capitalize, formatCount } from "../format";
import { Panel, Summary } from "./common";

/** Reports whether an allocation is being resized and why that fails, like the fields of an AllocListItem. */
export function resizeStatus(a: AllocView): { Resizing: boolean; ResizeError?: string } {
  const Resizing = a.DesiredStatus === "run" && Boolean(a.Size?.Held?.length);
  const errors = Object.values(a.TaskStates ?? {}).map((t) => t.ResizeError);
  return { Resizing, ResizeError: Resizing ? errors.find(Boolean) : undefined };
}

const formatSize = (s: TaskSize) =>
  `${formatCount(s.MemoryMB)} MiB${s.MemoryMaxMB ? ` (at most ${formatCount(s.MemoryMaxMB)} MiB)` : ""} ` +
  `and ${formatCount(s.CPU)} MHz`;

/** Lists the tasks that do not have their new size yet. */
export function Resize({ alloc: a }: { alloc: AllocView }) {
  if (!resizeStatus(a).Resizing) return null;
  const size = a.Size!;
  const pending = (size.Tasks ?? []).filter((s) => (a.TaskStates?.[s.Task]?.SizeIndex ?? 0) < (size.Index ?? 0));
  if (pending.length === 0) return null;
  return (
    <Panel title="Resize">
      {pending.map((s) => {
        const error = a.TaskStates?.[s.Task]?.ResizeError;
        return (
          <Summary key={s.Task} state={error ? "blocked" : "pending"}>
            <b>
              Task {s.Task} {error ? "cannot be" : "is being"} resized to {formatSize(s)}.
            </b>{" "}
            {error
              ? `${capitalize(error)}. Raise the resources in the job file, or restart the allocation to apply the new size.`
              : `${a.NodeName} has not reported the new limits yet.`}
          </Summary>
        );
      })}
    </Panel>
  );
}
