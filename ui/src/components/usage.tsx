// What an allocation or a node has used, in charts.
import "./usage.css";
import { useState } from "preact/hooks";
import { query } from "../api";
import { useView } from "../live";
import type { UsageHistory, UsagePoint } from "../types";
import { bytes, size, speed } from "../format";
import { Panel } from "./common";

const spans = { "1h": "1 hour", "24h": "1 day", "72h": "3 days" };

/** What it asks for, or has to give: mhz, which it may use more of, and mib, which it may not. */
export function Usage({ path, node, mhz, mib }: { path: string; node?: string; mhz: number; mib: number }) {
  const [span, setSpan] = useState("1h");
  const [task, setTask] = useState("");
  const { data, error } = useView<{ History?: UsageHistory }>(query(path, { since: span, node_id: node }), span === "1h" ? 10_000 : 60_000);
  const h = data?.History;
  const tasks = Object.keys(h?.Series ?? {}).sort();
  const points = h ? sum(tasks.filter((t) => !task || t === task).map((t) => h.Series![t]!)) : [];
  const core = h?.MHz || 0;
  const cpu = (thousandths: number) => (core ? speed(Math.round((thousandths * core) / 1000)) : `${(thousandths / 10).toFixed(0)} %`);
  const some = (of: (p: UsagePoint) => number) => points.some((p) => of(p) > 0);
  const rate = (n: number) => `${bytes(Math.round(n))}/s`;
  const end = (
    <span class="do">
      {tasks.length > 1 && (
        <select class="field" aria-label="Task whose usage is shown" value={task} onChange={(e) => setTask(e.currentTarget.value)}>
          <option value="">all tasks</option>
          {tasks.map((t) => <option key={t}>{t}</option>)}
        </select>
      )}
      <select class="field" aria-label="How far back" value={span} onChange={(e) => setSpan(e.currentTarget.value)}>
        {Object.entries(spans).map(([s, words]) => <option key={s} value={s}>{words}</option>)}
      </select>
    </span>
  );
  const common = { points, step: h?.Step ?? 10 };
  return (
    <Panel title="Usage" end={end}>
      {points.length === 0 ? (
        <p class="empty">{error ? `${error.message}. ${error.next}` : data ? "Nothing is measured yet: there is a value every 10 seconds." : "Reading…"}</p>
      ) : (
        <div class="charts">
          <Chart {...common} title="CPU" of={(p) => p.CPU} top={(p) => p.CPUMax} text={cpu} limit={core && !task ? (mhz * 1000) / core : 0}
            word={node ? "of" : "asks for"} />
          <Chart {...common} title="Memory" of={(p) => p.Memory} top={(p) => p.MemoryMax} text={(kib) => size(kib / 1024)}
            limit={task ? 0 : mib * 1024} />
          {some(net) && <Chart {...common} title="Network, in and out" of={net} text={rate} />}
          {some(disk) && (
            <Chart {...common} title="Disk, read and written" of={disk} text={rate} />
          )}
        </div>
      )}
    </Panel>
  );
}

/** What several tasks use together, step by step. */
function sum(series: UsagePoint[][]): UsagePoint[] {
  if (series.length < 2) return series[0] ?? [];
  const at = new Map<number, UsagePoint>();
  for (const p of series.flat()) {
    const all = at.get(p.Time);
    if (!all) at.set(p.Time, { ...p });
    else for (const key of Object.keys(p) as (keyof UsagePoint)[]) if (key !== "Time") all[key] = (all[key] ?? 0) + (p[key] ?? 0);
  }
  return [...at.values()].sort((a, b) => a.Time - b.Time);
}

const net = (p: UsagePoint) => (p.NetIn ?? 0) + (p.NetOut ?? 0);
const disk = (p: UsagePoint) => (p.DiskRead ?? 0) + (p.DiskWritten ?? 0);

const width = 600;
const height = 100;

/** One value over time. The highest of each step is a shade behind the mean, a limit a dashed line. */
function Chart(p: {
  title: string; points: UsagePoint[]; step: number; limit?: number; word?: string;
  of: (p: UsagePoint) => number; top?: (p: UsagePoint) => number; text: (v: number) => string;
}) {
  const [hover, setHover] = useState<UsagePoint>();
  const value = (x: UsagePoint) => p.of(x) || 0;
  const top = (x: UsagePoint) => Math.max(value(x), p.top?.(x) ?? 0);
  const from = p.points[0]!.Time;
  const last = p.points.at(-1)!;
  const long = Math.max(last.Time - from, p.step);
  const used = Math.max(...p.points.map(top), 1);
  // A limit very far above what is used would press the line flat: then it is only named.
  const near = p.limit && p.limit < 20 * used ? p.limit : 0;
  const high = Math.max(used, near) * 1.08;
  const x = (t: number) => (((t - from) / long) * width).toFixed(1);
  const y = (v: number) => (height - (v / high) * height).toFixed(1);
  const runs = pieces(p.points, 2.5 * p.step);
  const line = (of: (x: UsagePoint) => number) => runs.map((r) => "M" + r.map((q) => `${x(q.Time)} ${y(of(q))}`).join("L")).join("");
  const area = (of: (x: UsagePoint) => number) =>
    runs.map((r) => `M${x(r[0]!.Time)} ${height}L${r.map((q) => `${x(q.Time)} ${y(of(q))}`).join("L")}L${x(r.at(-1)!.Time)} ${height}z`).join("");
  const move = (e: PointerEvent) => {
    const box = (e.currentTarget as Element).getBoundingClientRect();
    const at = from + ((e.clientX - box.left) / box.width) * long;
    setHover(p.points.reduce((a, b) => (Math.abs(a.Time - at) < Math.abs(b.Time - at) ? a : b)));
  };
  const shown = hover ?? last;
  const label = `${p.title}: ${p.text(value(last))} now, at most ${p.text(used)}${p.limit ? `, ${p.word ?? "of"} ${p.text(p.limit)}` : ""}`;
  return (
    <figure class="chart">
      <figcaption>
        <b>{p.title}</b> <span>{p.text(value(shown))}{p.limit ? <span class="dim"> {p.word ?? "of"} {p.text(p.limit)}</span> : ""}</span>
      </figcaption>
      <svg viewBox={`0 0 ${width} ${height}`} preserveAspectRatio="none" role="img" aria-label={label} onPointerMove={move}
        onPointerLeave={() => setHover(undefined)}>
        <path class="top" d={area(top)} />
        <path class="used" d={area(value)} />
        <path class="line" d={line(value)} />
        {near > 0 && <path class="limit" d={`M0 ${y(near)}H${width}`} />}
        {hover && <path class="at" d={`M${x(hover.Time)} 0V${height}`} />}
      </svg>
      <p><span>{clock(from, long)}</span><span>{hover ? clock(hover.Time, long) : clock(last.Time, long)}</span></p>
    </figure>
  );
}

/** Parts without a gap. A single point is drawn as a short line. */
function pieces(points: UsagePoint[], gap: number): UsagePoint[][] {
  const out: UsagePoint[][] = [];
  for (const p of points) {
    const run = out.at(-1);
    if (run && p.Time - run.at(-1)!.Time <= gap) run.push(p);
    else out.push([p]);
  }
  return out.map((r) => (r.length === 1 ? [r[0]!, { ...r[0]!, Time: r[0]!.Time + gap / 2.5 }] : r));
}

const clock = (s: number, long: number) =>
  new Date(s * 1000).toLocaleString("en-GB", long > 86_400 ? { weekday: "short", hour: "2-digit", minute: "2-digit" } : { timeStyle: "short" });
