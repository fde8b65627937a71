// The progress of a node drain.
import { now } from "../live";
import { Panel } from "../components/common";
import type { AllocListItem, Drain, NodeView } from "../types";
import { pluralize, formatDate, formatDuration } from "../format";
import { Leftovers, Unplaceable, useDrainPlan } from "./actions";

const isTerminal = (a: AllocListItem) => ["complete", "failed", "lost"].includes(a.ClientStatus);

export function Draining({ node, strategy, allocs }: { node: NodeView; strategy: Drain; allocs: AllocListItem[] }) {
  const { plan } = useDrainPlan(node);
  const remaining = allocs.filter(
    (a) => !isTerminal(a) && !(strategy.IgnoreSystemJobs && a.JobType === "system"),
  ).length;
  const drained = allocs.filter(
    (a) => isTerminal(a) && a.DesiredStatus !== "run" && a.ModifyTime >= strategy.StartedAt,
  ).length;
  const timeLeft = strategy.ForceDeadline / 1e6 - now.value;
  return (
    <Panel title="Draining" note={strategy.Meta?.["message"]}>
      <div class="meters">
        <div>
          <span>{remaining > 0 ? `${pluralize(remaining, "allocation")} remaining` : "No allocations remaining"}</span>
          <span class="dim">
            {drained} of {drained + remaining} drained
          </span>
          <span
            class="bar"
            role="progressbar"
            aria-label="Drain progress"
            aria-valuemin={0}
            aria-valuemax={drained + remaining}
            aria-valuenow={drained}
          >
            <i style={{ width: `${(100 * drained) / Math.max(1, drained + remaining)}%` }} />
          </span>
        </div>
        <p class="dim" title={strategy.ForceDeadline ? formatDate(strategy.ForceDeadline) : undefined}>
          {!strategy.ForceDeadline
            ? "No deadline."
            : timeLeft > 0
              ? `Remaining allocations will be stopped in ${formatDuration(timeLeft)}.`
              : "The deadline has passed. Remaining allocations are being stopped."}
        </p>
        <Unplaceable steps={(plan?.Allocs ?? []).filter((s) => s.Does === "no room")} />
        <Leftovers items={plan?.Left ?? []} />
      </div>
    </Panel>
  );
}

/** Shows why a node that takes no allocations is still needed, as after a drain. */
export function StillNeeded({ node }: { node: NodeView }) {
  const { plan } = useDrainPlan(node);
  if (!plan?.Remaining?.length) return null;
  return (
    <Panel title="Still needed">
      <div class="meters">
        <Leftovers items={plan.Remaining} />
      </div>
    </Panel>
  );
}
