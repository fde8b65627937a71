// Lists why allocations cannot be placed, and which changes would make them fit.
import type { GroupExplanation } from "../types";
import { formatCount } from "../format";

export function PlacementFailures({ groups }: { groups: GroupExplanation[] }) {
  return (
    <>
      {groups
        .filter((g) => g.Unplaced > 0)
        .map((g) => (
          <table key={g.TaskGroup}>
            <colgroup>
              <col />
              <col style={{ width: "96px" }} />
            </colgroup>
            <thead>
              <tr>
                <th scope="col">
                  Group {g.TaskGroup}: {g.Unplaced} of {g.Wanted} unplaced
                </th>
                <th scope="col" class="num">
                  Nodes
                </th>
              </tr>
            </thead>
            <tbody>
              {(g.Reasons ?? []).map((r) => (
                <tr key={r.Detail}>
                  <td title={r.Detail}>{r.Detail}</td>
                  <td class="num">
                    {formatCount(r.Nodes)} of {formatCount(g.NodesEvaluated)}
                  </td>
                </tr>
              ))}
              {[...(g.Waits ?? []), ...(g.Suggestions ?? []).map((s) => `${s.Change}: ${s.Nodes} would fit`)].map(
                (w) => (
                  <tr key={w}>
                    <td colSpan={2} title={w}>
                      {w}
                    </td>
                  </tr>
                ),
              )}
            </tbody>
          </table>
        ))}
    </>
  );
}
