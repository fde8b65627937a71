// The notice that every page shows while a restored cluster is passive.
import { useOverview } from "../overview";
import { StatusIcon } from "./icons";

export function PassiveNotice() {
  if (!useOverview().data?.Cluster.Passive) return null;
  return (
    <div class="banner notice" role="status">
      <StatusIcon state="blocked" />
      <p>
        <b>This restored cluster is passive.</b> It contacts no former node, and its backups, alerts and periodic jobs
        are paused. Unless this is a rehearsal, run <code>drover backup resume</code>.
      </p>
    </div>
  );
}
