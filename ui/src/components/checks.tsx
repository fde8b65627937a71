// How the checks of an allocation's services stand, with what they last heard.
import { query } from "../api";
import { useView } from "../live";
import type { AllocView, CheckStatus } from "../types";
import { Ago, Panel } from "./common";
import { Mark, type State } from "./icons";

const states: Record<string, State> = { passing: "running", pending: "pending", warning: "lost", critical: "failed" };

export function Checks({ alloc: a }: { alloc: AllocView }) {
  const runs = a.ClientStatus === "running";
  const { data } = useView<Record<string, CheckStatus>>(runs ? query(`v1/client/allocation/${a.ID}/checks`, {}) : null, 5_000);
  const checks = Object.values(data ?? {});
  if (checks.length === 0) return null;
  return (
    <Panel title="Checks">
      <ul class="checks">
        {checks.map((c) => (
          <li key={c.ID}>
            <Mark state={states[c.Status] ?? "unknown"} />
            <span><b>{c.Check}</b> of {c.Service}</span>
            <span class="dim">{c.Status} <Ago at={c.Since} before="for " /></span>
            {c.Status !== "passing" && c.Output && <pre class="out" tabIndex={0} aria-label="Its output">{c.Output}</pre>}
          </li>
        ))}
      </ul>
    </Panel>
  );
}
