// Rebalancing: the preview of the moves, and their progress.
import { useRef, useState } from "preact/hooks";
import { type ApiError, query, read } from "../api";
import { missingPermission } from "../auth";
import { namespace } from "../overview";
import { Action } from "../components/dialog";
import { inProgress, RestartProgress, startRestart, useRestarts } from "../components/restarts";
import type { ACLSelf, RebalanceMove, RebalancePlan } from "../types";
import { capitalize, formatCount, pluralize } from "../format";

/** A plan, and the part of it that the user may execute. */
interface Preview {
  plan: RebalancePlan;
  permitted: RebalanceMove[];
  denials: string[]; // the missing permissions
}

async function fetchPreview(selected: string): Promise<Preview> {
  const plan = (await read<RebalancePlan>(query("v1/rebalance", { namespace: selected }))).data!;
  const denied = new Map<string, string>();
  for (const ns of new Set(plan.Moves?.map((m) => m.Namespace))) {
    const { data: self } = await read<ACLSelf>(query("v1/acl/token/self", { namespace: ns, stale: true }));
    const missing = missingPermission(self, "alloc-lifecycle", ns);
    if (missing) denied.set(ns, missing);
  }
  const permitted = (plan.Moves ?? []).filter((m) => !denied.has(m.Namespace));
  return { plan, permitted, denials: [...denied.values()] };
}

/** Previews a rebalancing of the selected namespace. Any user can open the preview. */
export function Rebalance() {
  const [{ preview, error }, setResult] = useState<{ preview?: Preview; error?: ApiError }>({});
  const latest = useRef<Promise<Preview>>(undefined);
  const selected = namespace.value;
  const running = useRestarts(selected).some((r) => r.Rebalance && inProgress(r));
  const start = () =>
    startRestart(query("v1/rebalance", { namespace: selected }), {
      AllocIDs: preview!.permitted.map((m) => m.AllocID),
    });
  const load = () => {
    setResult({});
    const request = (latest.current = fetchPreview(selected));
    request.then(
      (preview) => request === latest.current && setResult({ preview }),
      (error) => request === latest.current && setResult({ error }),
    );
  };
  return (
    <Action
      label="Rebalance"
      title={selected === "*" ? "Rebalance all namespaces?" : `Rebalance namespace ${selected}?`}
      command={`drover rebalance${selected === "*" ? "" : ` --namespace ${selected}`}`}
      ready={!running && Boolean(preview?.permitted.length)}
      onOpen={load}
      run={start}
    >
      {running ? (
        <p>A rebalancing is already in progress.</p>
      ) : error ? (
        <p role="alert" class="failed">
          {capitalize(error.message)}. {error.next}
        </p>
      ) : preview ? (
        <PlanDetails {...preview} />
      ) : (
        <p>Planning…</p>
      )}
    </Action>
  );
}

const qualified = (name: string, ns: string) => (ns === "default" ? name : `${name} (${ns})`);

function PlanDetails({ plan, permitted, denials }: Preview) {
  const moves = plan.Moves ?? [];
  const skipped = plan.Skipped ?? [];
  const denied = permitted.length > 0 ? `${formatCount(moves.length - permitted.length)} of these` : "these";
  return (
    <>
      {moves.length > 0 ? (
        <>
          <p>
            <b>{pluralize(moves.length, "allocation")} would be better placed on another node.</b>
            {plan.Truncated && " More may follow; rebalance again after these."}
          </p>
          <ul class="moves explained" tabIndex={0} aria-label="Planned moves">
            {moves.map((m) => (
              <li key={m.AllocID}>
                <span>{qualified(m.Name, m.Namespace)}</span>
                <span>
                  {m.FromName} → {m.ToName}
                </span>
                <small>{m.Reason}</small>
              </li>
            ))}
          </ul>
        </>
      ) : (
        <p>
          <b>No allocation would be better placed on another node.</b>
          {plan.BinPacked && " Bin packing does not even out the load of nodes; the spread algorithm does."}
        </p>
      )}
      {skipped.length > 0 && (
        <>
          <p>{pluralize(skipped.length, "group stays", "groups stay")} in place:</p>
          <ul class="moves explained" tabIndex={0} aria-label="Groups that stay">
            {skipped.map((s, i) => (
              <li key={i}>
                <span>{qualified(`${s.JobID}.${s.TaskGroup}`, s.Namespace)}</span>
                <small>{s.Reason}</small>
              </li>
            ))}
          </ul>
        </>
      )}
      {denials.length > 0 && (
        <p class="unplaceable">
          <b>You cannot make {denied} moves.</b> Moving {denials[0]}.
        </p>
      )}
      {permitted.length > 0 && <p>Each move stays within its group's disruption budget.</p>}
    </>
  );
}

/** Shows the rebalancings of the selected namespace. */
export const RebalanceProgress = () => <RestartProgress namespace={namespace.value} />;
