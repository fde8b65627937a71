// The latest upgrade of the agents, and the notice that the overview shows while it is in progress.
import { formatCount, pluralize } from "../format";
import { useQuery } from "../live";
import { missingPermission, useSelf } from "../auth";
import type { Upgrade } from "../types";
import { StatusIcon } from "./icons";

/** Returns the latest upgrade, if there is one and the user may read it. It causes no events, so it is polled. */
export function useUpgrade(interval: number): Upgrade | undefined {
  const { data: self } = useSelf();
  const mayRead = self !== undefined && missingPermission(self, "operator:read") === "";
  return useQuery<Upgrade>(mayRead ? "v1/upgrade?stale=true" : null, interval, interval).data;
}

export const isActive = (u: Upgrade) => u.Status === "preparing" || u.Status === "running";

/** Returns a sentence with the status, such as "The upgrade to 0.5.1 has failed." */
export function describeStatus(u: Upgrade): string {
  const subject = u.Rollback ? "The rollback" : u.Version ? `The upgrade to ${u.Version}` : "The upgrade";
  return `${subject} ${u.Status === "failed" ? "has failed" : isActive(u) ? "is in progress" : `is ${u.Status}`}.`;
}

export function describeProgress(u: Upgrade): string {
  const nodes = (u.Nodes ?? []).filter((n) => n.Status !== "removed");
  return `${formatCount(nodes.filter((n) => n.Status === "done").length)} of ${pluralize(nodes.length, "node")} done`;
}

export function UpgradeNotice() {
  const u = useUpgrade(10_000);
  if (!u || !isActive(u)) return null;
  return (
    <div class="banner notice" role="status">
      <StatusIcon state="pending" />
      <p>
        <b>{describeStatus(u)}</b> {describeProgress(u)}. Agents restart, and tasks keep running.
      </p>
      <a class="btn" href="servers">
        Show progress
      </a>
    </div>
  );
}
