// Charts of the resource usage of an allocation or node.
import "./usage.css";
import { useState } from "preact/hooks";
import { query } from "../api";
import { useQuery } from "../live";
import type { AllocResources, UsageHistory, UsagePoint } from "../types";
import { formatBytes, formatMHz } from "../format";
import { Panel } from "./common";

const timeRanges = { "1h": "1 hour", "24h": "1 day", "72h": "3 days" };

export const TimeRange = ({ value, set }: { value: string; set: (span: string) => void }) => (
  <select class="field" aria-label="Time range" value={value} onChange={(e) => set(e.currentTarget.value)}>
    {Object.entries(timeRanges).map(([s, label]) => (
      <option key={s} value={s}>
        {label}
      </option>
    ))}
  </select>
);

export const formatKiB = (kib: number) => formatBytes(Math.round(kib) * 1024);

/**
 * Renders the charts. mhz and mib are an allocation's CPU reservation and memory limit, or a node's capacity, and tasks
 * has those of each task.
 */
export function Usage(p: {
  path: string;
  node?: string;
  mhz: number;
  mib: number;
  tasks?: Record<string, AllocResources>;
}) {
  const { path, node } = p;
  const [span, setSpan] = useState("1h");
  const [task, setTask] = useState("");
  const { data, error } = useQuery<{ History?: UsageHistory }>(
    query(path, { since: span, node_id: node }),
    span === "1h" ? 10_000 : 60_000,
  );
  const own = p.tasks?.[task];
  const mhz = task ? (own?.CPU ?? 0) : p.mhz;
  const mib = task ? own?.MemoryMaxMB || own?.MemoryMB || 0 : p.mib;
  const h = data?.History;
  const tasks = Object.keys(h?.Series ?? {}).sort();
  const points = h ? sum(tasks.filter((t) => !task || t === task).map((t) => h.Series![t]!)) : [];
  const mhzPerCore = h?.MHz || 0;
  const cpu = (thousandths: number) =>
    mhzPerCore ? formatMHz(Math.round((thousandths * mhzPerCore) / 1000)) : `${(thousandths / 10).toFixed(0)} %`;
  const hasData = (metric: (p: UsagePoint) => number) => points.some((p) => metric(p) > 0);
  const rate = (n: number) => `${formatBytes(Math.round(n))}/s`;
  const end = (
    <span class="buttons">
      {tasks.length > 1 && (
        <select
          class="field"
          aria-label="Filter usage by task"
          value={task}
          onChange={(e) => setTask(e.currentTarget.value)}
        >
          <option value="">All tasks</option>
          {tasks.map((t) => (
            <option key={t}>{t}</option>
          ))}
        </select>
      )}
      <TimeRange value={span} set={setSpan} />
    </span>
  );
  const common = { points, step: h?.Step ?? 10 };
  return (
    <Panel title="Resource usage" end={end}>
      {points.length === 0 ? (
        <p class="empty">
          {error
            ? `${error.message}. ${error.next}`
            : data
              ? "No data yet. Usage is sampled every 10 seconds."
              : "Loading…"}
        </p>
      ) : (
        <div class="charts">
          <Chart
            {...common}
            title="CPU"
            metric={(p) => p.CPU}
            top={(p) => p.CPUMax}
            format={cpu}
            limit={() => (mhzPerCore ? (mhz * 1000) / mhzPerCore : 0)}
            suffix={node ? "" : " reserved"}
          />
          <Chart
            {...common}
            title="Memory"
            metric={(p) => p.Memory}
            top={(p) => p.MemoryMax}
            format={formatKiB}
            limit={() => mib * 1024}
          />
          {hasData(net) && <Chart {...common} title="Network I/O" metric={net} format={rate} />}
          {hasData(disk) && <Chart {...common} title="Disk I/O" metric={disk} format={rate} />}
        </div>
      )}
    </Panel>
  );
}

/** Adds up the usage of several tasks at each timestamp. */
function sum(series: UsagePoint[][]): UsagePoint[] {
  if (series.length < 2) return series[0] ?? [];
  const at = new Map<number, UsagePoint>();
  for (const p of series.flat()) {
    const all = at.get(p.Time);
    if (!all) at.set(p.Time, { ...p });
    else
      for (const key of Object.keys(p) as (keyof UsagePoint)[])
        if (key !== "Time") all[key] = (all[key] ?? 0) + (p[key] ?? 0);
  }
  return [...at.values()].sort((a, b) => a.Time - b.Time);
}

const net = (p: UsagePoint) => (p.NetIn ?? 0) + (p.NetOut ?? 0);
const disk = (p: UsagePoint) => (p.DiskRead ?? 0) + (p.DiskWritten ?? 0);

const width = 600;
const height = 100;

/**
 * Charts one metric over time: the mean as a line, the maximum as a shaded area, and the limit as a dashed line. A
 * metric that is not a finite number leaves a gap.
 */
export function Chart<P extends { Time: number }>(p: {
  title: string;
  points: P[];
  step: number;
  limit?: (p: P) => number;
  failures?: boolean;
  suffix?: string;
  metric: (p: P) => number;
  top?: (p: P) => number;
  format: (v: number) => string;
}) {
  const [hover, setHover] = useState<P>();
  const known = (x: P) => Number.isFinite(p.metric(x));
  const value = (x: P) => (known(x) ? p.metric(x) : 0);
  const text = (x: P) => (known(x) ? p.format(value(x)) : "–");
  const top = (x: P) => Math.max(value(x), p.top?.(x) ?? 0);
  const from = p.points[0]!.Time;
  const last = p.points.at(-1)!;
  const duration = Math.max(last.Time - from, p.step);
  const peak = Math.max(...p.points.map(top));
  // The scale ends at the limit, so that the height shows how much of it is used. CPU usage can exceed its reservation.
  const limit = p.limit ? Math.max(...p.points.map(p.limit)) : 0;
  const yMax = limit > 0 && peak <= limit ? limit : roundUp(peak, limit);
  const x = (t: number) => (Math.min(1, (t - from) / duration) * width).toFixed(1);
  const y = (v: number) => (height - (v / yMax) * height).toFixed(1);
  const segments = splitAtGaps(p.points.filter(known), 2.5 * p.step);
  const line = (metric: (x: P) => number) =>
    segments.map((r) => "M" + r.map((q) => `${x(q.Time)} ${y(metric(q))}`).join("L")).join("");
  const area = (metric: (x: P) => number) =>
    segments
      .map(
        (r) =>
          `M${x(r[0]!.Time)} ${height}L${r.map((q) => `${x(q.Time)} ${y(metric(q))}`).join("L")}L${x(r.at(-1)!.Time)} ${height}z`,
      )
      .join("");
  const onPointerMove = (e: PointerEvent) => {
    const box = (e.currentTarget as Element).getBoundingClientRect();
    const at = from + ((e.clientX - box.left) / box.width) * duration;
    setHover(p.points.reduce((a, b) => (Math.abs(a.Time - at) < Math.abs(b.Time - at) ? a : b)));
  };
  const shown = hover ?? last;
  const ofLimit = limit ? ` of ${p.format(p.limit!(shown))}${p.suffix ?? ""}` : "";
  const label = `${p.title}: ${text(last)} now, peak ${p.format(peak)}${ofLimit}`;
  return (
    <figure class={p.failures && peak > 0 ? "chart failures" : "chart"}>
      <figcaption>
        <b>{p.title}</b>{" "}
        <span>
          {hover && <span class="dim">{formatAxisTime(hover.Time, duration)} </span>}
          {text(shown)}
          <span class="dim">{ofLimit}</span>
        </span>
      </figcaption>
      <ol class="y-axis" aria-hidden="true">
        {[yMax, yMax / 2, 0].map((v) => (
          <li key={v}>{v === 0 ? "0" : p.format(v)}</li>
        ))}
      </ol>
      <svg
        viewBox={`0 0 ${width} ${height}`}
        preserveAspectRatio="none"
        role="img"
        aria-label={label}
        onPointerMove={onPointerMove}
        onPointerLeave={() => setHover(undefined)}
      >
        <path class="grid" d={`M0 0H${width}M0 ${height / 2}H${width}`} />
        <path class="top" d={area(top)} />
        <path class="used" d={area(value)} />
        <path class="line" d={line(value)} />
        {limit > 0 && <path class="limit" d={line(p.limit!)} />}
        {hover && <path class="at" d={`M${x(hover.Time)} 0V${height}`} />}
      </svg>
      <p aria-hidden="true">
        {[0, 0.5, 1].map((at) => (
          <span key={at}>{formatAxisTime(from + at * duration, duration)}</span>
        ))}
      </p>
    </figure>
  );
}

/** Returns the end of a scale for values up to peak: a multiple of the limit, or without one a power of two. */
const roundUp = (peak: number, limit: number) =>
  limit > 0 ? Math.ceil(peak / limit) * limit : 2 ** Math.ceil(Math.log2(peak || 2));

/** Splits points into contiguous segments. A single point is extended to a short line. */
function splitAtGaps<P extends { Time: number }>(points: P[], gap: number): P[][] {
  const out: P[][] = [];
  for (const p of points) {
    const run = out.at(-1);
    if (run && p.Time - run.at(-1)!.Time <= gap) run.push(p);
    else out.push([p]);
  }
  return out.map((r) => (r.length === 1 ? [r[0]!, { ...r[0]!, Time: r[0]!.Time + gap / 2.5 }] : r));
}

const formatAxisTime = (s: number, duration: number) =>
  new Date(s * 1000).toLocaleString(
    "en-GB",
    duration > 43_200
      ? { weekday: "short", hour: "2-digit", minute: "2-digit" }
      : { timeStyle: duration < 600 ? "medium" : "short" },
  );
