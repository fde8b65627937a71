// The first steps, which the overview of a cluster without jobs offers.
import { AddNode } from "../manage/addnode";
import { useCan, useTargetNamespace } from "../manage/form";

export function Welcome() {
  const mayDeploy = useCan("submit-job", useTargetNamespace());
  return (
    <section class="panel empty" aria-label="Get started">
      <b>Nothing runs here yet</b>
      {mayDeploy
        ? "Go from an image, a Compose file or manifests to a running site, with HTTPS, secrets and a volume."
        : "Jobs appear here once someone deploys them."}
      <div class="buttons">
        {mayDeploy && (
          <a class="btn primary" href="deploy">
            Deploy something
          </a>
        )}
        <AddNode />
      </div>
    </section>
  );
}
