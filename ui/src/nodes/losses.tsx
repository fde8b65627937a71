// What is lost when a node is declared lost or removed.
import { formatCount, formatList } from "../format";
import { useQuery } from "../live";
import type { RemovalPlan } from "../types";

/** Names the volumes whose data exists only on a node. */
export function VolumesAtStake({ node, permanent }: { node: string; permanent: boolean }) {
  // The plan probes the node, so it is repeated rarely.
  const { data: plan, error } = useQuery<RemovalPlan>(`v1/node/${node}/removal`, 60_000, 30_000);
  if (!plan)
    return <p>{error ? `Cannot list the node's volumes: ${error.message}.` : "Checking the node's volumes…"}</p>;
  const names = (plan.Volumes ?? []).filter((v) => !v.Replica).map((v) => v.Name);
  const replicated = (plan.Volumes ?? []).filter((v) => v.Replica).map((v) => v.Name);
  const failover = replicated.length > 0 && ` A failover of ${formatList(replicated, 10)} loses the latest writes.`;
  if (plan.HiddenVolumes) names.push(`${formatCount(plan.HiddenVolumes)} in other namespaces`);
  if (names.length === 0) return <p>No volume has its only copy on this node.{failover}</p>;
  return (
    <p class="loss">
      Volumes that have their only copy on this node {permanent ? "are lost" : "are unavailable until it returns"}:{" "}
      {formatList(names, 10)}.{failover}
    </p>
  );
}
