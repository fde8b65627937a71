// The health, counts and problems of all regions.
import { Ago, Panel } from "../components/common";
import { Status, StatusIcon } from "../components/icons";
import { problemIcon, problemKey, Title } from "../components/problem";
import { type Column, Table } from "../components/table";
import { formatCount, pluralize, withCheckDisplayNames } from "../format";
import { rootProblems } from "../overview";
import { regionURL } from "../region";
import type { Overview, Problem } from "../types";
import { coverage, Gaps, type Part, useOverviews, Waiting } from "./parts";

const maxProblems = 10; // per region

const problemsOf = (p: Part<Overview>) => rootProblems(p.Data?.Problems ?? []);
const problemCount = (p: Part<Overview>) => problemsOf(p).length + Math.max(0, p.Data?.More ?? 0);
const isStarting = (p: Part<Overview>) => p.Data && p.Data.Allocs.Running < p.Data.Allocs.Wanted;
const ratio = (n: number, total: number) => `${formatCount(n)} of ${formatCount(total)}`;

function Health({ part }: { part: Part<Overview> }) {
  if (!part.Data) return <Status state="unknown">Unavailable</Status>;
  if (part.NoLeader) return <Status state="failed">No leader</Status>;
  if (problemCount(part) > 0) return <Status state="failed">{pluralize(problemCount(part), "problem")}</Status>;
  return isStarting(part) ? <Status state="pending">Starting</Status> : <Status state="running">Healthy</Status>;
}

const count = (title: string, text: (o: Overview) => string): Column<Part<Overview>> => ({
  title,
  class: "wide num",
  cell: (p) => p.Data && text(p.Data),
});

const columns: Column<Part<Overview>>[] = [
  {
    title: "Region",
    cell: (p) => (
      <a class="name" href={regionURL(p.Region)}>
        {p.Region}
      </a>
    ),
  },
  { title: "Health", cell: (p) => <Health part={p} /> },
  count("Jobs", (o) => formatCount(o.Jobs)),
  count("Ready allocations", (o) => ratio(o.Allocs.Running, o.Allocs.Wanted)),
  count("Ready nodes", (o) => ratio(o.Nodes.Ready, o.Nodes.Total)),
  count("Warnings", (o) => formatCount(o.Warnings?.length ?? 0)),
];

function headline(parts: Part<Overview>[]): string {
  const problems = parts.reduce((sum, p) => sum + problemCount(p), 0);
  const unavailable = parts.filter((p) => !p.Data || p.NoLeader).length;
  if (problems > 0) return pluralize(problems, "problem") + coverage(parts);
  if (unavailable > 0) return `${pluralize(unavailable, "region is", "regions are")} unavailable`;
  return parts.some(isStarting) ? "Starting" : "All regions are healthy";
}

export function CombinedOverview() {
  const { data: parts, error } = useOverviews();
  if (!parts) return <Waiting error={error} />;

  return (
    <>
      <Gaps parts={parts} />
      <div class="title headline">
        <h1>{headline(parts)}</h1>
      </div>
      <div class="stack">
        <section class="panel" aria-label="Regions">
          <Table columns={columns} rows={parts} id={(p) => p.Region} />
        </section>
        {parts.map((p) => problemCount(p) > 0 && <RegionProblems key={p.Region} part={p} />)}
      </div>
    </>
  );
}

function RegionProblems({ part }: { part: Part<Overview> }) {
  const shown = problemsOf(part).slice(0, maxProblems);
  const hidden = problemCount(part) - shown.length;
  const base = regionURL(part.Region);

  return (
    <Panel title={`Problems in ${part.Region}`} end={<a href={base}>Details and fixes</a>}>
      <ul>
        {shown.map((p) => (
          <ProblemSummary key={problemKey(p)} problem={p} base={base} />
        ))}
        {hidden > 0 && <li class="summary">{pluralize(hidden, "more problem")} not shown.</li>}
      </ul>
    </Panel>
  );
}

function ProblemSummary({ problem: p, base }: { problem: Problem; base: string }) {
  return (
    <li class="problem">
      <StatusIcon state={problemIcon(p)} />
      <h2>
        <Title problem={p} base={base} apps={[]} />
      </h2>
      {p.Since ? <Ago at={p.Since} prefix="for " /> : <span />}
      <p class="cause">{withCheckDisplayNames(p.Why)}</p>
    </li>
  );
}
