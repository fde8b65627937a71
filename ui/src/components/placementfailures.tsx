// Why allocations have no place: every reason, and the node that comes nearest.
import type { GroupExplanation } from "../types";
import { count } from "../format";

export function Reasons({ groups }: { groups: GroupExplanation[] }) {
  return (
    <>
      {groups.filter((g) => g.Unplaced > 0).map((g) => (
        <table key={g.TaskGroup}>
          <colgroup><col /><col style={{ width: "96px" }} /></colgroup>
          <thead>
            <tr>
              <th scope="col">Group {g.TaskGroup}: {g.Unplaced} of {g.Wanted} wait</th>
              <th scope="col" class="num">Nodes</th>
            </tr>
          </thead>
          <tbody>
            {(g.Reasons ?? []).map((r) => (
              <tr key={r.Detail}>
                <td title={r.Detail}>{r.Detail}</td>
                <td class="num">{count(r.Nodes)} of {count(g.NodesEvaluated)}</td>
              </tr>
            ))}
            {[...(g.Waits ?? []), ...(g.Suggestions ?? []).map((s) => `${s.Change}: ${s.Nodes} would fit`)].map((w) => (
              <tr key={w}><td colSpan={2} title={w}>{w}</td></tr>
            ))}
          </tbody>
        </table>
      ))}
    </>
  );
}
