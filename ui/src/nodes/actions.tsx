// What can be done to a node, each with its consequence and its command.
import { useEffect, useState } from "preact/hooks";
import { Failure, write } from "../api";
import { Action } from "../components/dialog";
import { counted } from "../format";
import type { DrainAnswer, DrainPlan, DrainStep } from "../types";

interface Named {
  ID: string;
  Name: string;
}

export function Eligibility({ node: n, open }: { node: Named; open: boolean }) {
  const set = (Eligibility: string) => () => write(`v1/node/${n.ID}/eligibility`, { Eligibility });
  return open ? (
    <Action label="Pause" needs="node:write" title={`Give ${n.Name} no new work?`} command={`drover node eligibility --disable ${n.Name}`}
      run={set("ineligible")}>
      What runs there goes on running. New allocations go to other nodes.
    </Action>
  ) : (
    <Action label="Resume" needs="node:write" title={`Give ${n.Name} work again?`} command={`drover node eligibility --enable ${n.Name}`}
      run={set("eligible")}>
      It gets new allocations from now on.
    </Action>
  );
}

const minute = 60e9;

/** When what is left on a drained node is stopped. */
const deadlines = [
  { words: "after 10 minutes", flag: "--deadline 10m", span: 10 * minute },
  { words: "after an hour", flag: "--deadline 1h", span: 60 * minute },
  { words: "after 6 hours", flag: "--deadline 6h", span: 360 * minute },
  { words: "never: wait for it", flag: "--no-deadline", span: 0 },
  { words: "at once: services are down until they run elsewhere", flag: "--force", span: -1 },
];

export function Drain({ node: n }: { node: Named }) {
  const [chosen, choose] = useState(1);
  const { flag, span } = deadlines[chosen]!;
  return (
    <Action label="Drain" needs="node:write" title={`Move everything away from ${n.Name}?`} command={`drover node drain ${flag} ${n.Name}`}
      run={() => write(`v1/node/${n.ID}/drain`, { DrainSpec: { Deadline: span } })}>
      <Preview node={n} />
      <label class="deadline">
        What is left is stopped
        <select class="field" value={chosen} onChange={(e) => choose(Number(e.currentTarget.value))}>
          {deadlines.map((d, i) => <option key={d.flag} value={i}>{d.words}</option>)}
        </select>
      </label>
    </Action>
  );
}

export function CancelDrain({ node: n }: { node: Named }) {
  return (
    <Action label="Cancel the drain" needs="node:write" title={`Let ${n.Name} keep what is left?`} command={`drover node drain --disable ${n.Name}`}
      run={() => write(`v1/node/${n.ID}/drain`, { MarkEligible: true })}>
      What has moved stays where it is. The node takes new allocations again.
    </Action>
  );
}

export function Lost({ node: n, answers, allocs }: { node: Named; answers: boolean; allocs: number }) {
  return (
    <Action label="Declare lost" needs="node:write" title={`Is ${n.Name} gone for good?`} command={`drover node lost ${n.Name}`}
      run={() => write(`v1/node/${n.ID}/lost`)}>
      {answers && <b>It still answers: draining it loses nothing.</b>}
      {counted(allocs, "allocation is", "allocations are")} replaced on other nodes at once, even if they still run here.
      Should the node return, it stops them.
    </Action>
  );
}

/** What a drain would do now, asked again every few seconds while it is on screen. */
export function usePlan(node: Named): { plan?: DrainPlan; error?: Failure } {
  const [answer, set] = useState<{ plan?: DrainPlan; error?: Failure }>({});
  useEffect(() => {
    let timer = 0;
    let mine = true;
    const ask = async () => {
      try {
        const { Plan } = await write<DrainAnswer>(`v1/node/${node.ID}/drain`, { DrainSpec: {}, DryRun: true });
        if (mine) set({ plan: Plan });
      } catch (e) {
        if (mine) set({ error: e instanceof Failure ? e : new Failure("bug", String(e)) });
      }
      if (mine) timer = window.setTimeout(ask, 5_000);
    };
    void ask();
    return () => ((mine = false), clearTimeout(timer));
  }, [node.ID]);
  return answer;
}

/** What moves where, and what cannot. */
function Preview({ node }: { node: Named }) {
  const { plan, error } = usePlan(node);
  if (error) return <p class="failed">{error.message}. {error.next}</p>;
  if (!plan) return <p>Looking for other places…</p>;
  const steps = plan.Allocs ?? [];
  const of = (does: string) => steps.filter((s) => s.Does === does);
  const moves = of("moves");
  const nodes = new Set(moves.map((s) => s.ToID)).size;
  return (
    <>
      <p>
        {steps.length === 0 ? "Nothing runs there. It takes no new allocations." :
          moves.length > 0 ? `${counted(moves.length, "allocation moves", "allocations move")} to ${counted(nodes, "other node")}.` :
          "No allocation moves."}
        {of("ends").length > 0 && ` ${counted(of("ends").length, "batch allocation runs", "batch allocations run")} to the end.`}
        {of("stops").length > 0 && ` ${counted(of("stops").length, "system allocation stops", "system allocations stop")} last.`}
      </p>
      <Stuck steps={of("no room")} />
      {moves.length > 0 && (
        <ul class="moves" tabIndex={0} aria-label="What moves where">
          {moves.map((s) => <li key={s.AllocID}><span>{s.Name}</span><span>→ {s.ToName}</span></li>)}
        </ul>
      )}
    </>
  );
}

/** Allocations that no other node can take. */
export function Stuck({ steps }: { steps: DrainStep[] }) {
  if (steps.length === 0) return null;
  const names = steps.slice(0, 3).map((s) => s.Name).join(", ") + (steps.length > 3 ? `, ${steps.length - 3} more` : "");
  return (
    <p class="stuck">
      <b>{counted(steps.length, "allocation has", "allocations have")} no place elsewhere:</b> {names}. {steps[0]!.Why}
    </p>
  );
}
