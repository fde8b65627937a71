// Charts of the resource usage of an allocation or node.
import "./usage.css";
import { useState } from "preact/hooks";
import { query } from "../api";
import { useQuery } from "../live";
import type { UsageHistory, UsagePoint } from "../types";
import { formatBytes, formatMiB, formatMHz } from "../format";
import { Panel } from "./common";

const timeRanges = { "1h": "1 hour", "24h": "1 day", "72h": "3 days" };

/** Renders the charts. mhz and mib are an allocation's CPU reservation and memory limit, or a node's capacity. */
export function Usage({ path, node, mhz, mib }: { path: string; node?: string; mhz: number; mib: number }) {
  const [span, setSpan] = useState("1h");
  const [task, setTask] = useState("");
  const { data, error } = useQuery<{ History?: UsageHistory }>(
    query(path, { since: span, node_id: node }),
    span === "1h" ? 10_000 : 60_000,
  );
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
      <select class="field" aria-label="Time range" value={span} onChange={(e) => setSpan(e.currentTarget.value)}>
        {Object.entries(timeRanges).map(([s, label]) => (
          <option key={s} value={s}>
            {label}
          </option>
        ))}
      </select>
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
            limit={mhzPerCore && !task ? (mhz * 1000) / mhzPerCore : 0}
            suffix={node ? "" : " reserved"}
          />
          <Chart
            {...common}
            title="Memory"
            metric={(p) => p.Memory}
            top={(p) => p.MemoryMax}
            format={(kib) => formatMiB(kib / 1024)}
            limit={task ? 0 : mib * 1024}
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

/** Charts one metric over time: the mean as a line, the maximum as a shaded area, and the limit as a dashed line. */
function Chart(p: {
  title: string;
  points: UsagePoint[];
  step: number;
  limit?: number;
  suffix?: string;
  metric: (p: UsagePoint) => number;
  top?: (p: UsagePoint) => number;
  format: (v: number) => string;
}) {
  const [hover, setHover] = useState<UsagePoint>();
  const value = (x: UsagePoint) => p.metric(x) || 0;
  const top = (x: UsagePoint) => Math.max(value(x), p.top?.(x) ?? 0);
  const from = p.points[0]!.Time;
  const last = p.points.at(-1)!;
  const duration = Math.max(last.Time - from, p.step);
  const peak = Math.max(...p.points.map(top), 1);
  // A limit far above the usage would flatten the line, so it appears only in the caption.
  const drawnLimit = p.limit && p.limit < 20 * peak ? p.limit : 0;
  const yMax = Math.max(peak, drawnLimit) * 1.08;
  const x = (t: number) => (((t - from) / duration) * width).toFixed(1);
  const y = (v: number) => (height - (v / yMax) * height).toFixed(1);
  const segments = splitAtGaps(p.points, 2.5 * p.step);
  const line = (metric: (x: UsagePoint) => number) =>
    segments.map((r) => "M" + r.map((q) => `${x(q.Time)} ${y(metric(q))}`).join("L")).join("");
  const area = (metric: (x: UsagePoint) => number) =>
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
  const ofLimit = p.limit ? ` of ${p.format(p.limit)}${p.suffix ?? ""}` : "";
  const label = `${p.title}: ${p.format(value(last))} now, peak ${p.format(peak)}${ofLimit}`;
  return (
    <figure class="chart">
      <figcaption>
        <b>{p.title}</b>{" "}
        <span>
          {p.format(value(shown))}
          <span class="dim">{ofLimit}</span>
        </span>
      </figcaption>
      <svg
        viewBox={`0 0 ${width} ${height}`}
        preserveAspectRatio="none"
        role="img"
        aria-label={label}
        onPointerMove={onPointerMove}
        onPointerLeave={() => setHover(undefined)}
      >
        <path class="top" d={area(top)} />
        <path class="used" d={area(value)} />
        <path class="line" d={line(value)} />
        {drawnLimit > 0 && <path class="limit" d={`M0 ${y(drawnLimit)}H${width}`} />}
        {hover && <path class="at" d={`M${x(hover.Time)} 0V${height}`} />}
      </svg>
      <p>
        <span>{formatAxisTime(from, duration)}</span>
        <span>{hover ? formatAxisTime(hover.Time, duration) : formatAxisTime(last.Time, duration)}</span>
      </p>
    </figure>
  );
}

/** Splits points into contiguous segments. A single point is extended to a short line. */
function splitAtGaps(points: UsagePoint[], gap: number): UsagePoint[][] {
  const out: UsagePoint[][] = [];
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
    duration > 86_400 ? { weekday: "short", hour: "2-digit", minute: "2-digit" } : { timeStyle: "short" },
  );
