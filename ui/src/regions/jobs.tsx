// The jobs of all regions. Each row links to the job's page in its region.
import { filterString, query } from "../api";
import { Summary } from "../components/common";
import { jobColumns, jobID } from "../components/jobtable";
import { type Column, Table } from "../components/table";
import { formatCount, pluralize } from "../format";
import { regionURL } from "../region";
import { getParam, setParam } from "../router";
import type { JobListItem, Overview } from "../types";
import { coverage, Gaps, type Part, useOverviews, useParts, Waiting } from "./parts";

type Row = JobListItem & { Region: string };

const maxJobs = 200; // per region

const isUnhealthy = (job: Row) => ["error", "warning"].includes(job.JobSummary.Condition?.Severity ?? "");
const totalOf = (p: Part<JobListItem[]>) => Math.max(p.Total ?? 0, p.Data?.length ?? 0);

/** Returns the usual columns of jobs and a Region column. Each cell uses the problems and links of its row's region. */
function columns(overviews: Part<Overview>[], showNamespace: boolean): Column<Row>[] {
  const inRegion = (job: Row) =>
    jobColumns(overviews.find((p) => p.Region === job.Region)?.Data, showNamespace, regionURL(job.Region));

  const all = jobColumns(undefined, showNamespace).map(
    (c, i): Column<Row> => ({
      ...c,
      cell: (job) => inRegion(job)[i]!.cell(job),
      tooltip: (job) => inRegion(job)[i]!.tooltip?.(job) ?? "",
    }),
  );
  all.splice(1, 0, { title: "Region", width: "96px", tooltip: (job) => job.Region, cell: (job) => job.Region });
  return all;
}

export function CombinedJobs() {
  const search = getParam("search");
  const text = filterString(search);
  const filter = `ParentID == ""${search && ` and (ID contains ${text} or Name contains ${text})`}`;
  const { data: parts, error } = useParts<JobListItem[]>(
    query("v1/jobs", { stale: true, namespace: "*", sort: "Standing", per_page: maxJobs, filter }),
  );
  const total = parts?.reduce((sum, p) => sum + totalOf(p), 0) ?? 0;

  return (
    <>
      <Gaps parts={parts ?? []} />
      <div class="title">
        <h1>Jobs</h1>
        {parts && <p>{`${pluralize(total, "job")}${coverage(parts)}, unhealthy first`}</p>}
      </div>
      <div class="toolbar">
        <input
          class="field"
          type="search"
          placeholder="Name, then Enter"
          aria-label="Search jobs by name"
          key={search}
          defaultValue={search}
          onChange={(e) => setParam("search", e.currentTarget.value)}
        />
      </div>
      {parts ? <JobList parts={parts} /> : <Waiting error={error} />}
    </>
  );
}

function JobList({ parts }: { parts: Part<JobListItem[]>[] }) {
  const { data: overviews = [] } = useOverviews();
  const rows = parts.flatMap((p) => (p.Data ?? []).map((job): Row => ({ ...job, Region: p.Region })));
  rows.sort((a, b) => Number(isUnhealthy(b)) - Number(isUnhealthy(a)) || jobID(a).localeCompare(jobID(b)));
  const showNamespace = new Set(rows.map((job) => job.Namespace)).size > 1;
  const truncated = parts.filter((p) => p.Data && totalOf(p) > p.Data.length);

  return (
    <section class="panel" aria-label="Jobs">
      {rows.length > 0 ? (
        <Table columns={columns(overviews, showNamespace)} rows={rows} id={(job) => `${job.Region}/${jobID(job)}`} />
      ) : (
        <p class="empty">No jobs found{coverage(parts)}.</p>
      )}
      {truncated.map((p) => (
        <Summary key={p.Region} state="unknown">
          Only {formatCount(p.Data!.length)} of the {formatCount(totalOf(p))} jobs in {p.Region} are listed.{" "}
          <a href={query(`${regionURL(p.Region)}jobs`, { search: getParam("search") })}>
            <u>View all</u>
          </a>
        </Summary>
      ))}
    </section>
  );
}
