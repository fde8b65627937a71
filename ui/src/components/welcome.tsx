// The first steps, which the first page offers while there are no applications.
import { AddNode } from "../manage/addnode";
import { useCan } from "../manage/form";
import { useTargetNamespace } from "../overview";

export function Welcome() {
  const mayDeploy = useCan("submit-job", useTargetNamespace());
  return (
    <section class="panel empty" aria-label="Get started">
      <b>{mayDeploy ? "Deploy your first application" : "Nothing runs here yet"}</b>
      {mayDeploy
        ? "Go from an image, a Compose file, manifests or a job file to a running site, with HTTPS, secrets and a volume."
        : "Applications appear here once someone deploys them."}
      <div class="buttons">
        {mayDeploy && (
          <a class="btn primary" href="deploy">
            Deploy
          </a>
        )}
        <AddNode />
      </div>
    </section>
  );
}
