// Actions on a node.
import { useEffect, useRef, useState } from "preact/hooks";
import { ApiError, write } from "../api";
import { Action } from "../components/dialog";
import { formatList, pluralize, shellQuote } from "../format";
import type { AllocListItem, DrainAnswer, DrainLeftover, DrainMove, DrainPlan, DrainStep } from "../types";
import { VolumesAtStake } from "./losses";

interface NodeRef {
  ID: string;
  Name: string;
}

export function Eligibility({ node: n, eligible }: { node: NodeRef; eligible: boolean }) {
  const set = (Eligibility: string) => () => write(`v1/node/${n.ID}/eligibility`, { Eligibility });
  return eligible ? (
    <Action
      label="Mark ineligible"
      capability="node:write"
      title={`Mark ${n.Name} ineligible for scheduling?`}
      command={`drover node eligibility --disable ${shellQuote(n.Name)}`}
      run={set("ineligible")}
    >
      Existing allocations keep running. New allocations are placed on other nodes.
    </Action>
  ) : (
    <Action
      label="Mark eligible"
      capability="node:write"
      title={`Mark ${n.Name} eligible for scheduling?`}
      command={`drover node eligibility --enable ${shellQuote(n.Name)}`}
      run={set("eligible")}
    >
      New allocations can be placed on this node again.
    </Action>
  );
}

const minute = 60e9;

/** The drain deadlines to choose from. Allocations that remain at the deadline are stopped. */
const deadlines = [
  { label: "after 10 minutes", flag: "--deadline 10m", duration: 10 * minute },
  { label: "after 1 hour", flag: "--deadline 1h", duration: 60 * minute },
  { label: "after 6 hours", flag: "--deadline 6h", duration: 360 * minute },
  { label: "never (no deadline)", flag: "--no-deadline", duration: 0 },
  { label: "immediately (services are down until rescheduled)", flag: "--force", duration: -1 },
];

function drainRequest(Deadline: number, allowMoves: boolean) {
  return allowMoves ? { DrainSpec: { Deadline }, AllowMoves: true } : { DrainSpec: { Deadline } };
}

export function Drain({ node: n }: { node: NodeRef }) {
  const [selected, setSelected] = useState(1);
  const { flag, duration } = deadlines[selected]!;
  const showsMoves = useRef(false); // the user consents only to what the dialog shows
  return (
    <Action
      label="Drain"
      capability="node:write"
      title={`Drain ${n.Name}?`}
      command={`drover node drain ${flag} ${shellQuote(n.Name)}`}
      run={() => write(`v1/node/${n.ID}/drain`, drainRequest(duration, showsMoves.current))}
    >
      <DrainPreview node={n} showsMoves={showsMoves} />
      <label class="deadline">
        Stop remaining allocations
        <select class="field" value={selected} onChange={(e) => setSelected(Number(e.currentTarget.value))}>
          {deadlines.map((d, i) => (
            <option key={d.flag} value={i}>
              {d.label}
            </option>
          ))}
        </select>
      </label>
    </Action>
  );
}

export function CancelDrain({ node: n }: { node: NodeRef }) {
  return (
    <Action
      label="Stop drain"
      capability="node:write"
      title={`Stop draining ${n.Name}?`}
      command={`drover node drain --disable ${shellQuote(n.Name)}`}
      run={() => write(`v1/node/${n.ID}/drain`, { MarkEligible: true })}
    >
      Migrated allocations stay on their new nodes. This node becomes eligible for scheduling again.
    </Action>
  );
}

export function DeclareLost(p: { node: NodeRef; reachable: boolean; allocs: AllocListItem[] }) {
  const { node: n, reachable, allocs } = p;
  const jobs = formatList([...new Set(allocs.map((a) => a.JobID))]);
  return (
    <Action
      label="Declare lost"
      capability="node:write"
      title={`Declare ${n.Name} lost?`}
      command={`drover node lost ${shellQuote(n.Name)}`}
      run={() => write(`v1/node/${n.ID}/lost`)}
    >
      {reachable && <b>This node is still reachable. Draining it is safer.</b>}
      <p class="loss">
        This immediately replaces {pluralize(allocs.length, "allocation")}
        {jobs && ` of ${jobs}`} on other nodes, even if the originals are still running. What they hold in memory or
        wrote outside of volumes is lost.
      </p>
      <VolumesAtStake node={n.ID} permanent={false} />
      <p>If the node reconnects, it stops the originals.</p>
    </Action>
  );
}

/** Returns a dry run of draining the node, refreshed every few seconds while the component is mounted. */
export function useDrainPlan(node: NodeRef): { plan?: DrainPlan; error?: ApiError } {
  const [result, setResult] = useState<{ plan?: DrainPlan; error?: ApiError }>({});
  useEffect(() => {
    let timer = 0;
    let active = true;
    const poll = async () => {
      try {
        const { Plan } = await write<DrainAnswer>(`v1/node/${node.ID}/drain`, { DrainSpec: {}, DryRun: true });
        if (active) setResult({ plan: Plan });
      } catch (e) {
        if (active) setResult({ error: e instanceof ApiError ? e : new ApiError("bug", String(e)) });
      }
      if (active) timer = window.setTimeout(poll, 5_000);
    };
    void poll();
    return () => {
      active = false;
      clearTimeout(timer);
    };
  }, [node.ID]);
  return result;
}

/** Shows which allocations a drain would migrate, and which cannot be placed elsewhere. */
function DrainPreview({ node, showsMoves }: { node: NodeRef; showsMoves: { current: boolean } }) {
  const { plan, error } = useDrainPlan(node);
  showsMoves.current = (plan?.Moves ?? []).length > 0;
  if (error)
    return (
      <p class="failed">
        {error.message}. {error.next}
      </p>
    );
  if (!plan) return <p>Planning the drain…</p>;
  const steps = plan.Allocs ?? [];
  // "moves", "ends", "stops" and "no room" are enum values of the API.
  const stepsWith = (action: string) => steps.filter((s) => s.Does === action);
  const moves = stepsWith("moves");
  const nodes = new Set(moves.map((s) => s.ToID)).size;
  return (
    <>
      <p>
        {steps.length === 0
          ? "The node has no allocations. It will be marked ineligible."
          : moves.length > 0
            ? `${pluralize(moves.length, "allocation")} will migrate to ${pluralize(nodes, "other node")}.`
            : "No allocations will migrate."}
        {stepsWith("ends").length > 0 &&
          ` ${pluralize(stepsWith("ends").length, "batch allocation")} will run to completion.`}
        {stepsWith("stops").length > 0 &&
          ` ${pluralize(stepsWith("stops").length, "system allocation")} will stop last.`}
      </p>
      {moves.length > 0 && (
        <p class="loss">
          Migrated allocations restart. They lose what they wrote outside of volumes, unless their ephemeral disk is set
          to migrate.
        </p>
      )}
      <MovedAddresses items={plan.Moves ?? []} />
      <Unplaceable steps={stepsWith("no room")} />
      <Leftovers items={plan.Left ?? []} />
      {moves.length > 0 && (
        <ul class="moves" tabIndex={0} aria-label="Planned migrations">
          {moves.map((s) => (
            <li key={s.AllocID}>
              <span>{s.Name}</span>
              <span>→ {s.ToName}</span>
            </li>
          ))}
        </ul>
      )}
    </>
  );
}

/** Lists the Compose services that leave their published ports or the data of their image behind. */
function MovedAddresses({ items }: { items: DrainMove[] }) {
  return (
    <>
      {items.map((m, i) => (
        <p class="loss" key={i}>
          <b>{m.TaskGroup ? `Service ${m.TaskGroup} of ${m.JobID}` : "A hidden service"} leaves the node.</b>
          {m.Addresses?.length
            ? ` It stops answering at ${formatList(m.Addresses)}.`
            : m.HostNetwork && " It stops answering at the node's addresses."}
          {m.ImageVolumes && " It loses the data in its image's VOLUME."}
        </p>
      ))}
    </>
  );
}

/** Lists the allocations that cannot be placed on another node. */
export function Unplaceable({ steps }: { steps: DrainStep[] }) {
  if (steps.length === 0) return null;
  const names =
    steps
      .slice(0, 3)
      .map((s) => s.Name)
      .join(", ") + (steps.length > 3 ? `, ${steps.length - 3} more` : "");
  return (
    <p class="unplaceable">
      <b>{pluralize(steps.length, "allocation")} cannot be placed on another node:</b> {names}. {steps[0]!.Why}
    </p>
  );
}

/** Lists the services that a drain leaves down, and the volumes whose only copy it leaves on the node. */
export function Leftovers({ items }: { items: DrainLeftover[] }) {
  return (
    <>
      {items.map((x, i) => (
        <p class="loss" key={i}>
          <b>{x.Kind === "service" ? `Job ${x.Name} cannot run elsewhere.` : `Volume ${x.Name} stays on the node.`}</b>{" "}
          {x.Why} {x.Remedy}
        </p>
      ))}
    </>
  );
}
