// Charts of a job's resource usage and ingress requests.
import { useRef, useState } from "preact/hooks";
import { query } from "../api";
import { Panel, Summary } from "../components/common";
import { Chart, formatKiB, TimeRange } from "../components/usage";
import { capitalize, formatList, formatMHz, pluralize } from "../format";
import { formatLatency, formatRate } from "../ingress/trafficpanels";
import { useQuery } from "../live";
import type { JobUsage, JobView } from "../types";

export function JobCharts({ job }: { job: JobView }) {
  const [span, setSpan] = useState("1h");
  const interval = span === "1h" ? 10_000 : 60_000; // also the minimum, because each read involves many nodes
  const path = query(`v1/job/${encodeURIComponent(job.ID)}/usage`, { namespace: job.Namespace, since: span, stale: true });
  const { data: latest, error } = useQuery<JobUsage>(path, interval, interval);
  const shown = useRef(latest); // stays on screen while another range loads
  if (latest || error) shown.current = latest;
  const data = shown.current;
  const sampled = span === "1h" ? "every 10 seconds" : "every 5 minutes for this range";
  return (
    <Panel title="Usage" note="all allocations" end={<TimeRange value={span} set={setSpan} />}>
      {data?.Resources ? (
        <Resources usage={data} />
      ) : (
        !error && <p class="hint">{data ? `No usage in this period. It is recorded ${sampled}.` : "Loading…"}</p>
      )}
      {data?.Services && <Requests usage={data} />}
      {data && <MissingNodes usage={data} />}
      {error && <Summary state="blocked">{capitalize(error.message)}.</Summary>}
    </Panel>
  );
}

function Resources({ usage }: { usage: JobUsage }) {
  const common = { points: usage.Resources!, step: usage.Step, suffix: " reserved" };
  const mhz = (n: number) => formatMHz(Math.round(n));
  return (
    <div class="charts">
      <Chart {...common} title="CPU" metric={(p) => p.CPU} limit={(p) => p.ReservedCPU} format={mhz} />
      <Chart {...common} title="Memory" metric={(p) => p.Memory} limit={(p) => p.ReservedMemory} format={formatKiB} />
    </div>
  );
}

function Requests({ usage }: { usage: JobUsage }) {
  const points = usage.Requests ?? [];
  const services = formatList(usage.Services!);
  if (!points.some((p) => p.Rate > 0)) return <p class="hint">No ingress requests to {services} in this period.</p>;
  const common = { points, step: usage.Step };
  return (
    <>
      <p class="hint">Ingress requests to {services}</p>
      <div class="charts thirds">
        <Chart {...common} title="Requests" metric={(p) => p.Rate} format={formatRate} />
        <Chart {...common} title="Errors (5xx)" metric={(p) => p.Errors} format={formatRate} failures />
        <Chart {...common} title="Mean latency" metric={(p) => (1000 * p.Waited) / p.Rate} format={formatLatency} />
      </div>
    </>
  );
}

function MissingNodes({ usage }: { usage: JobUsage }) {
  const nodes = Object.entries(usage.Missing ?? {}).map(([name, reason]) => `${name} (${reason})`);
  if (usage.Skipped) nodes.unshift(`${pluralize(usage.Skipped, "node")} beyond the first 100`);
  return nodes.length > 0 ? <Summary state="blocked">These figures omit {formatList(nodes)}.</Summary> : null;
}
