// Lists the allocations of a job that are still using an old value of a variable.
import { allocURL } from "../router";
import type { AllocListItem } from "../types";
import { pluralize } from "../format";
import { Panel } from "./common";

const maxRows = 20;

export function StaleVariables({ allocs }: { allocs: AllocListItem[] }) {
  const stale = allocs.filter((a) => a.StaleVariables?.length).sort((a, b) => a.Name.localeCompare(b.Name));
  if (stale.length === 0) return null;
  return (
    <Panel
      title="Stale variables"
      note={`in ${pluralize(stale.length, "allocation")}`}
      end={stale.length > maxRows ? `first ${maxRows}` : undefined}
    >
      <table>
        <thead>
          <tr>
            <th scope="col">Allocation</th>
            <th scope="col">Variables</th>
          </tr>
        </thead>
        <tbody>
          {stale.slice(0, maxRows).map((a) => (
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
