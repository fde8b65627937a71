// The allocations of a job that still have an old value of a variable.
import { toAlloc } from "../router";
import type { AllocListItem } from "../types";
import { counted } from "../format";
import { Panel } from "./common";

const mostRows = 20;

export function StaleVariables({ allocs }: { allocs: AllocListItem[] }) {
  const stale = allocs.filter((a) => a.StaleVariables?.length).sort((a, b) => a.Name.localeCompare(b.Name));
  if (stale.length === 0) return null;
  return (
    <Panel title="Stale variables" note={`in ${counted(stale.length, "allocation")}`}
      end={stale.length > mostRows ? `the first ${mostRows}` : undefined}>
      <table>
        <thead>
          <tr>
            <th scope="col">Allocation</th>
            <th scope="col">Has an old value of</th>
          </tr>
        </thead>
        <tbody>
          {stale.slice(0, mostRows).map((a) => (
            <tr key={a.ID}>
              <td title={a.Name}><a class="name" href={toAlloc(a.ID)}>{`${a.TaskGroup}[${a.Index}]`}</a></td>
              <td class="mono" title={a.StaleVariables?.join(", ")}>{a.StaleVariables?.join(", ")}</td>
            </tr>
          ))}
        </tbody>
      </table>
    </Panel>
  );
}
