// Lists the allocations of a job that are still using an old value of a variable.
import { query } from "../api";
import { useQuery } from "../live";
import { allocURL } from "../router";
import type { AllocListItem, JobView } from "../types";
import { pluralize } from "../format";
import { Panel } from "./common";

const maxRows = 20;

export function StaleVariables({ job }: { job: JobView }) {
  const hasTemplates = job.TaskGroups?.some((g) => g.Tasks?.some((t) => t.Templates?.length));
  const path = query(`v1/job/${encodeURIComponent(job.ID)}/allocations`, {
    namespace: job.Namespace,
    stale: true,
    filter: "StaleVariables is not empty",
    sort: "Name",
    per_page: maxRows,
  });
  const { data: stale, total = 0 } = useQuery<AllocListItem[]>(hasTemplates ? path : null);
  if (!stale?.length) return null;
  return (
    <Panel
      title="Stale variables"
      note={`in ${pluralize(total, "allocation")}`}
      end={total > maxRows ? `first ${maxRows}` : undefined}
    >
      <table>
        <thead>
          <tr>
            <th scope="col">Allocation</th>
            <th scope="col">Variables</th>
          </tr>
        </thead>
        <tbody>
          {stale.map((a) => (
            <tr key={a.ID}>
              <td title={a.Name}>
                <a class="name" href={allocURL(a.ID)}>{`${a.TaskGroup}[${a.Index}]`}</a>
              </td>
              <td class="mono" title={a.StaleVariables?.join(", ")}>
                {a.StaleVariables?.join(", ")}
              </td>
            </tr>
          ))}
        </tbody>
      </table>
    </Panel>
  );
}
