// A bar chart of recent events: changes above the axis, failures below it, and labels for notable events.
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { query } from "../api";
import { useQuery } from "../live";
import { navigate } from "../router";
import type { Activity } from "../types";
import { formatTime, formatCount } from "../format";
import "./activity.css";

const height = 44; // of the area above the axis; the area below is half as high
const characterWidth = 7.5; // an upper estimate for the labels, in pixels

/** Renders the chart. The optional to returns the URL for a bar from its start and end in nanoseconds. */
export function ActivityChart({
  params,
  barURL,
}: {
  params: Record<string, string>;
  barURL?: (from: number, until: number) => string;
}) {
  const { data } = useQuery<Activity>(query("v1/events/activity", { stale: true, ...params }), 30_000);
  const labels = useRef<HTMLUListElement>(null);
  const [width, setWidth] = useState(0);
  useLayoutEffect(() => {
    const element = labels.current;
    if (!element) return;
    const observer = new ResizeObserver(() => setWidth(element.clientWidth));
    observer.observe(element);
    return () => observer.disconnect();
  }, [Boolean(data)]);
  if (!data) return <div class="activity" />;
  const buckets = data.Changes ?? [];
  const peak = Math.max(8, ...buckets);
  const failurePeak = Math.max(4, ...(data.Failures ?? []));
  const start = data.Now - data.Step * buckets.length;
  const sum = (values: number[] | null | undefined) => (values ?? []).reduce((a, b) => a + b, 0);
  const barHeight = (share: number, maxHeight: number) => (share === 0 ? 0 : Math.max(2, maxHeight * share));
  return (
    <div class="activity">
      <span class="sr">
        {formatCount(sum(data.Changes))} changes, including {formatCount(sum(data.Failures))} failures
      </span>
      <ul ref={labels} aria-hidden="true">
        {visibleLabels(data, start, width).map((m) => (
          <li key={m.text} class={m.bad ? "bad" : ""} style={{ left: `${m.at}%` }}>
            {m.text}
          </li>
        ))}
      </ul>
      <ol aria-hidden="true">
        <li>{formatCount(peak)}</li>
        <li>0</li>
        <li>{formatCount(failurePeak)}</li>
      </ol>
      <svg viewBox={`0 0 ${buckets.length * 10} ${height * 1.5 + 2}`} preserveAspectRatio="none" aria-hidden="true">
        <rect class="axis" x="0" y={height + 0.5} width={buckets.length * 10} height="1" />
        {buckets.map((n, i) => {
          const up = barHeight(n / peak, height);
          const failures = data.Failures?.[i] ?? 0;
          const time = formatTime(start + i * data.Step);
          const down = barHeight(failures / failurePeak, height / 2);
          const bars = (
            <>
              <title>{`${time}: ${formatCount(n)} changes, ${formatCount(failures)} failures`}</title>
              <rect class="all" x={i * 10} width="10" y="0" height={height * 1.5 + 2} />
              <rect class="up" x={i * 10 + 1} width="8" y={height - up} height={up} />
              <rect class="down" x={i * 10 + 1} width="8" y={height + 2} height={down} />
            </>
          );
          const at = start + i * data.Step;
          return (
            <g
              key={i}
              class={barURL && n > 0 ? "clickable" : ""}
              onClick={() => barURL && n > 0 && navigate(barURL(at, at + data.Step))}
            >
              {bars}
            </g>
          );
        })}
      </svg>
      <p>
        <span>{formatTime(start)}</span>
        <span>{data.Since ? `history starts at ${formatTime(data.Since)}` : formatTime((start + data.Now) / 2)}</span>
        <span>{formatTime(data.Now)}</span>
      </p>
    </div>
  );
}

/** Returns the labels that fit without overlapping, preferring failures. */
function visibleLabels(a: Activity, start: number, width: number) {
  const out: { at: number; size: number; text: string; bad: boolean }[] = [];
  const span = a.Now - start;
  const sorted = [...(a.Marks ?? [])].reverse().sort((x, y) => Number(y.Bad ?? false) - Number(x.Bad ?? false));
  for (const m of sorted) {
    const size = (100 * (m.Text.length + 2) * characterWidth) / width; // like at, in percent of the width
    const at = Math.min(100 - size, (100 * (m.Time - start)) / span);
    if (at >= 0 && out.every((o) => at >= o.at + o.size || at + size <= o.at))
      out.push({ at, size, text: m.Text, bad: m.Bad ?? false });
  }
  return out;
}
