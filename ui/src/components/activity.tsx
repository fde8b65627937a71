// How much happened lately: changes above a line, failures below, and what explains them.
import { query } from "../api";
import { useView } from "../live";
import { go } from "../router";
import type { Activity } from "../types";
import { clock, count } from "../format";
import "./activity.css";

const height = 44; // of the part above the line; below it is half of that
const apart = 14; // percent of the width between two marks

/** to: where a step leads, by its beginning and end in nanoseconds. */
export function ActivityChart({ of, to }: { of: Record<string, string>; to?: (from: number, until: number) => string }) {
  const { data } = useView<Activity>(query("v1/events/activity", { stale: true, ...of }), 30_000);
  if (!data) return <div class="activity" />;
  const steps = data.Changes ?? [];
  const most = Math.max(8, ...steps);
  const begin = data.Now - data.Step * steps.length;
  const sum = (of: number[] | null | undefined) => (of ?? []).reduce((a, b) => a + b, 0);
  // Few very high steps must not flatten the others.
  const tall = (n: number, room: number) => (n === 0 ? 0 : Math.max(2, room * Math.sqrt(n / most)));
  return (
    <div class="activity">
      <span class="sr">{count(sum(data.Changes))} changes, {count(sum(data.Failures))} of them failures</span>
      <ul aria-hidden="true">
        {marksOf(data, begin).map((m) => <li key={m.text} class={m.bad ? "bad" : ""} style={{ left: `${m.at}%` }}>{m.text}</li>)}
      </ul>
      <svg viewBox={`0 0 ${steps.length * 10} ${height * 1.5 + 2}`} preserveAspectRatio="none" aria-hidden="true">
        {steps.map((n, i) => {
          const up = tall(n, height);
          const down = tall(data.Failures?.[i] ?? 0, height / 2);
          const bars = (
            <>
              <title>{`${clock(begin + i * data.Step)}: ${count(n)} changes, ${count(data.Failures?.[i] ?? 0)} failures`}</title>
              <rect class="all" x={i * 10} width="10" y="0" height={height * 1.5 + 2} />
              <rect class="up" x={i * 10 + 1} width="8" y={height - up} height={up} />
              <rect class="down" x={i * 10 + 1} width="8" y={height + 2} height={down} />
            </>
          );
          const at = begin + i * data.Step;
          return <g key={i} class={to && n > 0 ? "to" : ""} onClick={() => to && n > 0 && go(to(at, at + data.Step))}>{bars}</g>;
        })}
      </svg>
      <p>
        <span>{clock(begin)}</span>
        <span>{data.Since ? `events are stored since ${clock(data.Since)}` : clock((begin + data.Now) / 2)}</span>
        <span>{clock(data.Now)}</span>
      </p>
    </div>
  );
}

/** The marks that have room, bad ones first. */
function marksOf(a: Activity, begin: number) {
  const out: { at: number; text: string; bad: boolean }[] = [];
  const span = a.Now - begin;
  const sorted = [...(a.Marks ?? [])].reverse().sort((x, y) => Number(y.Bad ?? false) - Number(x.Bad ?? false));
  for (const m of sorted) {
    const at = Math.min(100 - apart, (100 * (m.Time - begin)) / span);
    if (at >= 0 && out.every((o) => Math.abs(o.at - at) >= apart)) out.push({ at, text: m.Text, bad: m.Bad ?? false });
  }
  return out;
}
