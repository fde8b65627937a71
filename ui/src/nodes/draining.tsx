// How a drain goes on.
import { now } from "../live";
import { Panel } from "../components/common";
import type { AllocListItem, Drain, NodeView } from "../types";
import { counted, date, span } from "../format";
import { Stuck, usePlan } from "./actions";

const ended = (a: AllocListItem) => ["complete", "failed", "lost"].includes(a.ClientStatus);

export function Draining({ node, how, allocs }: { node: NodeView; how: Drain; allocs: AllocListItem[] }) {
  const { plan } = usePlan(node);
  const left = allocs.filter((a) => !ended(a) && !(how.IgnoreSystemJobs && a.JobType === "system")).length;
  const gone = allocs.filter((a) => ended(a) && a.DesiredStatus !== "run" && a.ModifyTime >= how.StartedAt).length;
  const until = how.ForceDeadline / 1e6 - now.value;
  return (
    <Panel title="It is being emptied" note={how.Meta?.["message"]}>
      <div class="room">
        <div>
          <span>{left > 0 ? `${counted(left, "allocation is", "allocations are")} left` : "Nothing is left"}</span>
          <span class="dim">{gone} of {gone + left} gone</span>
          <span class="bar" role="progressbar" aria-label="Gone" aria-valuemin={0} aria-valuemax={gone + left} aria-valuenow={gone}>
            <i style={{ width: `${(100 * gone) / Math.max(1, gone + left)}%` }} />
          </span>
        </div>
        <p class="dim" title={how.ForceDeadline ? date(how.ForceDeadline) : undefined}>
          {!how.ForceDeadline ? "There is no deadline." :
            until > 0 ? `What is left in ${span(until)} is stopped.` : "The deadline has passed: what is left stops now."}
        </p>
        <Stuck steps={(plan?.Allocs ?? []).filter((s) => s.Does === "no room")} />
      </div>
    </Panel>
  );
}
