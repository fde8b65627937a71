// The panels that show the ingress's traffic.
import { useState } from "preact/hooks";
import { Panel, Summary } from "../components/common";
import { type Column, Table } from "../components/table";
import { formatCount, formatDuration, pluralize } from "../format";
import { CheckField } from "../manage/form";
import { histogram, type LoggedRequest, type NodeLog, summarize } from "./statistics";
import type { Traffic } from "./traffic";

const round = (n: number) => (n >= 100 ? formatCount(Math.round(n)) : `${+n.toPrecision(2)}`);
export const formatRate = (rate: number) => (rate >= 1 || rate === 0 ? `${round(rate)}/s` : `${round(rate * 60)}/min`);
export const formatShare = (share: number) => `${round(100 * share)}%`;
export const formatLatency = (ms: number) => (ms < 0.1 ? "<0.1 ms" : ms < 1000 ? `${round(ms)} ms` : `${round(ms / 1000)} s`);

export function TrafficSummary({ traffic }: { traffic: Traffic }) {
  const s = summarize(traffic.logs);
  const figures: [string, string, string?][] = [
    ["Requests", formatRate(s.rate)],
    ["Errors (5xx)", formatShare(s.errors), s.errors > 0 ? "failed" : ""],
    ["Median latency", formatLatency(s.median)],
    ["95th percentile", formatLatency(s.p95)],
  ];
  return (
    <>
      {s.count > 0 && (
        <>
          <dl class="traffic-figures">
            {figures.map(([name, value, tone]) => (
              <div key={name}>
                <dt>{name}</dt>
                <dd class={tone}>{value}</dd>
              </div>
            ))}
          </dl>
          <Chart logs={traffic.logs} />
        </>
      )}
      {s.count === 0 && traffic.logs.length > 0 && <p class="hint">No requests in the last 5 minutes.</p>}
      {traffic.failures.length > 0 && (
        <Summary state="blocked">
          The requests of {pluralize(traffic.failures.length, "node")} are missing. {traffic.failures[0]}.
        </Summary>
      )}
    </>
  );
}

const parts = 60;

function Chart({ logs }: { logs: NodeLog[] }) {
  const { bars, step } = histogram(logs, parts);
  const top = Math.max(1, ...bars.map((b) => b.all));
  const peak = formatRate((1000 * top) / step);
  const bar = (i: number, count: number, tone = "") =>
    count > 0 && <rect class={tone} x={i + 0.1} width={0.8} y={top - count} height={count} />;
  return (
    <div class="traffic-chart">
      <p>
        <span>{peak}</span>
        <span>0</span>
      </p>
      <svg
        viewBox={`0 0 ${parts} ${top}`}
        preserveAspectRatio="none"
        role="img"
        aria-label={`Requests, at most ${peak}`}
      >
        {bars.map((b, i) => [bar(i, b.all), bar(i, b.errors, "failed")])}
      </svg>
      <p>
        <span>{formatDuration(Math.max(1000, step * parts))} ago</span>
        <span>now</span>
      </p>
    </div>
  );
}

const timeOf = (r: LoggedRequest) => new Date(r.at).toLocaleTimeString([], { hourCycle: "h23" });
const maxURI = 200;

const requestColumns: Column<LoggedRequest>[] = [
  { title: "Time", class: "wide", width: "92px", cell: timeOf },
  { title: "Status", width: "68px", cell: (r) => (r.status >= 500 ? <b class="failed">{r.status}</b> : r.status) },
  {
    title: "Request",
    tooltip: (r) => r.uri,
    cell: (r) => (
      <>
        <span class="mono">
          {r.method} {r.host}
          {r.uri.length > maxURI ? `${r.uri.slice(0, maxURI)}…` : r.uri}
        </span>
        {r.error && <small>{r.error}</small>}
      </>
    ),
  },
  { title: "Client", class: "wide", width: "130px", cell: (r) => r.client },
  { title: "Node", class: "wide", width: "100px", cell: (r) => r.node },
  { title: "Latency", class: "num", width: "92px", cell: (r) => formatLatency(r.ms) },
];

const maxRequests = 15;

export function LatestRequests({ traffic }: { traffic: Traffic }) {
  const [onlyErrors, setOnlyErrors] = useState(false);
  const all = traffic.logs.flatMap((l) => l.requests);
  if (all.length === 0) return null;
  const rows = all
    .filter((r) => !onlyErrors || r.status >= 500)
    .sort((a, b) => b.at - a.at)
    .slice(0, maxRequests);
  return (
    <Panel title="Latest requests" end={<CheckField label="Errors only" value={onlyErrors} set={setOnlyErrors} />}>
      <div class="wrapped">
        {rows.length > 0 ? (
          <Table columns={requestColumns} rows={rows} id={(r) => `${rows.indexOf(r)}`} />
        ) : (
          <p class="empty">No errors.</p>
        )}
      </div>
    </Panel>
  );
}
