// The button that opens the Deploy page.
import { missingPermission, useSelf } from "../auth";
import { useTargetNamespace } from "../overview";

export function DeployButton() {
  const namespace = useTargetNamespace();
  const denied = missingPermission(useSelf(namespace).data, "submit-job", namespace);
  return denied ? (
    <button type="button" class="btn actions" disabled title={`Deploying ${denied}`}>
      Deploy
    </button>
  ) : (
    <a class="btn primary actions" href="deploy">
      Deploy
    </a>
  );
}
